//! The excuses for actions that may give members different histories. Each period is one use.

excuses! {
    /// The operator has restored, forced or rolled back the member, which has not shown the quorum's history since. Its
    /// markers, and its own WAL and messages, are still checked.
    OUTSIDER: "outsider", Own, During, ["response of another history"],
    test "checker/src/context/tests.rs" an_outsider_is_excused_only_for_its_own_calls_in_its_period;

    /// Such an action has left no quorum unchanged, and no quorum has served since.
    BETWEEN_EPOCHS: "between_epochs", Any, During, ["response of another history"],
    test "sim/etcd/observe/src/rules/tests.rs" between_epochs_a_member_is_compared_only_with_its_own_disk;

    /// An outsider that may have the cluster's id has led, or an epoch has begun beside one. It may stop the quorum.
    COMPETING_CLUSTER: "competing_cluster", Any, During, ["service."],
    test "sim/etcd/observe/src/rules/tests.rs" only_an_outsider_with_the_cluster_id_is_a_competing_cluster;
}
