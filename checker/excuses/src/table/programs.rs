//! The excuses of failed calls and stops in the `mettle` crate.

excuses! {
    /// A node's current process has had an I/O error or a full disk, or its files are damaged. In an engine, a true `buggify!`
    /// counts too. A cluster with an intact quorum must still serve some calls.
    NODE_DISK: "node_disk", Any, During, ["no_error", "no_hang"],
    test "sim/mettle/tests/it/engine_checks.rs" an_error_needs_an_explanation_in_its_own_process;

    /// One of several nodes was wiped, and may be unable to rejoin. A cluster with an intact quorum must still serve some calls.
    WIPED_NODE: "wiped_node", Any, FromThenOn, ["no_error", "no_hang"],
    test "sim/mettle/tests/it/cluster_checks.rs" a_wiped_node_excuses_no_outage;

    /// A cluster is starting, has a fault, or [recovers](../checks.md#what-a-fault-explains) from a fault, an exit or
    /// a change of leader.
    RECOVERING_CLUSTER: "recovering_cluster", Any, During, ["no_error", "no_hang"],
    test "sim/mettle/tests/it/cluster_checks.rs" an_election_may_take_seconds;

    /// A client has not found the leader yet, and tries each follower once.
    LEADER_SEARCH: "leader_search", Any, During, ["no_error"],
    test "sim/mettle/tests/it/cluster_checks.rs" leader_search_ends_once_the_client_has_found_it;

    /// After a fault, a client may meet one stale connection to each node, and try each follower once.
    STALE_CONNECTION: "stale_connection", Any, During, ["no_error", "no_hang"],
    test "sim/mettle/tests/it/cluster_checks.rs" a_steady_cluster_must_reply;

    /// An engine is paused, or its disk is slow, full or failing. Only that time is deducted, and each poll of the call is a use.
    DELAYED_CALL: "delayed_call", Own, During, ["no_hang"],
    test "sim/mettle/tests/it/engine_checks.rs" a_call_is_overdue;

    /// Threads were [held](../faults.md#held-threads). A time limit does not count the time for which any was, and
    /// no more than that.
    HELD_THREAD: "held_thread", Any, During, ["no_error", "no_hang"],
    test "sim/mettle/cli/tests/traced/holds.rs" a_hold_excuses_only_its_own_delay;

    /// Another fault delays the node's graceful stop, or hinders a peer or a client to which it may hand over.
    DELAYED_STOP: "delayed_stop", Own, During, ["no_hang"],
    test "sim/mettle/tests/api/stops.rs" a_stop_must_end_in_time;
}
