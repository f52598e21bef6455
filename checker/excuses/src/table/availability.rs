//! The causes of exemptions from the availability checks. Each exemption is one use.

excuses! {
    /// A fault, a directed test, an exit or the operator hinders the member, its links or its clients. The checks resume
    /// with the next [steady window](guarantees.md#checks-of-availability).
    HINDERED_MEMBER: "hindered_member", Own, During, ["service."],
    test "sim/etcd/cluster/src/verdict/availability.rs" an_exemption_covers_only_its_member_and_its_time;

    /// A member works only in part or at times, so a proxy or a library may stay with it. A dead or isolated one is no cause,
    /// except that an executable proxy gets its fixed request timeout of 5 s after any fault.
    INDIRECT_CLIENT: "indirect_client", Any, During, ["service."],
    test "sim/etcd/cluster/src/verdict/availability.rs" a_proxy_must_leave_a_dead_member;

    /// A watch stream is found broken just after its client has paused reading it, or has had a slow clock, and a fault
    /// occurred meanwhile. Only the end of that stream is excused.
    LATE_NOTICE: "late_notice", Own, During, ["service.stream"],
    test "sim/etcd/cluster/src/verdict/late_streams.rs" only_the_stream_that_was_not_read_may_end_late;

    /// Authentication may be on, and the member has no quorum. `mettled` then serves no serializable read, because it
    /// cannot confirm its policy.
    UNCONFIRMED_POLICY: "unconfirmed_policy", Own, During, ["service.local"],
    test "sim/etcd/cluster/src/verdict/unconfirmed_policy.rs" only_a_member_with_authentication_and_no_leader_may_refuse_a_read;

    /// A run whose election timeout is below ten round trips, against etcd's tuning guide.
    SLOW_NETWORK: "slow_network", Any, During, ["service."],
    test "sim/etcd/cluster/src/verdict/availability.rs" ten_round_trips_are_enough_for_an_election;
}
