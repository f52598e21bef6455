//! The excuses of the checks that a simulation's clients and its operator make.

excuses! {
    /// A fault has destroyed this very write on the member's disk, or that disk loses what it writes, and no other disk held
    /// the write as committed.
    DAMAGED_COPY: "damaged_copy", Own, During, ["operator.last_copy"],
    test "sim/etcd/cluster/src/action/operator/maintenance/copies.rs" a_damaged_copy_explains_only_a_write_that_no_other_disk_had;

    /// The operator has restored, forced or emptied the member, and neither it nor the other cluster can notice the split.
    SPLIT_CLUSTER: "split_cluster", Own, FromThenOn, ["operator.one_cluster"],
    test "sim/etcd/cluster/src/action/operator/maintenance/one_cluster.rs" only_the_operator_may_split_a_cluster;

    /// An action may have left the member with another history or member list than the operator assumes, so the oracle
    /// cannot say whether it must serve. It must still log why it waits.
    UNPREDICTED: "unpredicted", Own, During, ["operator.serves"],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_a_doubtful_member_is_unpredicted;

    /// No quorum of voters has intact disks, as only an `unrestricted` plan or one with maintenance allows.
    NO_INTACT_QUORUM: "no_intact_quorum", Any, During, ["converge", "api.monitoring"],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_a_lost_quorum_excuses_an_outage;

    /// The member has another member's disk. It must refuse it, and stays down.
    FOREIGN_DISK: "foreign_disk", Own, FromThenOn, ["converge"],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_the_member_with_a_foreign_disk_may_stay_down;

    /// The operator is replacing the member's files, or otherwise maintaining it, so two responses may show different data.
    REPLACED_DATA: "replaced_data", Own, During, ["stream.slow_reader", "member.admin_result"],
    test "sim/etcd/cluster/src/excuse/tests.rs" an_impairment_excuses_nothing_after_its_end;

    /// The leader has a fault, and may notice late that it holds the only current copy.
    IMPAIRED_LEADER: "impaired_leader", Own, During, ["arbiter.single_copy"],
    test "sim/etcd/cluster/src/excuse/tests.rs" an_impairment_excuses_nothing_after_its_end;

    /// A clock drifts within two retention periods. If it is the leader's, all members compact early.
    EARLY_COMPACTION: "early_compaction", Any, During, ["compaction.retention"],
    test "sim/etcd/cluster/src/excuse/tests.rs" an_impairment_excuses_nothing_after_its_end;

    /// A downgrade is enabled, so the cluster may refuse its first user.
    DOWNGRADE: "downgrade", Any, During, ["auth.set_up"],
    test "sim/etcd/cluster/src/excuse/tests.rs" an_impairment_excuses_nothing_after_its_end;

    /// A member's clock was wrong, or its machine suspended, since the token was issued. The members may then disagree about
    /// its age.
    WRONG_CLOCK: "wrong_clock", Any, During, ["auth.token_kept", "auth.token_ends"],
    test "sim/etcd/cluster/src/excuse/tests.rs" only_a_fault_of_a_clock_excuses_the_age_of_a_token;

    /// A fault, an alarm or a recovery during a call of the access workload. Only the checks that depend on timing are suspended.
    DISTURBED_CALL: "disturbed_call", Any, During, ["timing of locks, tokens and streams"],
    test "sim/etcd/cluster/src/excuse/tests.rs" an_impairment_excuses_nothing_after_its_end;
}
