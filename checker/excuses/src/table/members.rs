//! The excuses of the checks that follow the members during a simulation.

excuses! {
    /// The member's disk was full, or it had a NOSPACE alarm, since it last found space.
    FULL_DISK: "full_disk", Own, During, ["disk.full_only_if_full"],
    test "sim/etcd/observe/src/check/full_disk.rs" only_a_disk_that_was_full_has_space_again;

    /// The member's disk has a fault, which may delay the flush of the entries that it applies meanwhile.
    DELAYED_FLUSH: "delayed_flush", Own, During, ["wal.truncated"],
    test "sim/etcd/observe/src/check/log_length.rs" an_untruncated_log_is_excused_only_by_a_fault_of_its_own_disk;

    /// The member's disk loses or corrupts what it writes, until it is repaired.
    UNRELIABLE_DISK: "unreliable_disk", Own, During, [
        "raft.vote_durable", "raft.ack_durable", "raft.commit_durable", "raft.leader_completeness",
        "raft.leader_writes", "raft.restart_monotonic", "state.applied_durable", "wal.recovery", "wal.sealed",
    ],
    test "sim/etcd/observe/src/check/promises.rs" an_unreliable_disk_excuses_only_its_own_member_until_its_repair;

    /// A fault has damaged or replaced the member's files, until they are repaired. They no longer show what it knows.
    DAMAGED_FILES: "damaged_files", Own, During, [
        "raft.log_matching", "raft.vote_up_to_date", "raft.commit_own_term", "raft.config_durable",
        "raft.restart_monotonic", "wal.incarnation_durable", "recovery.wal",
    ],
    test "sim/etcd/observe/src/check/promises.rs" damage_excuses_a_new_wal_but_no_early_vote;

    /// The member is paused or throttled, or its clock drifts, so its timers are late.
    LATE_TIMERS: "late_timers", Own, During, ["raft.isolated_leader", "raft.keep_for_follower", "raft.leader_writes"],
    test "sim/etcd/observe/src/check/follower_retention.rs" only_the_leaders_own_pause_excuses_a_truncation;

    /// The leader's disk is slow. It still makes progress, and need not step down.
    SLOW_DISK: "slow_disk", Own, During, ["raft.leader_writes"],
    test "sim/etcd/observe/src/check/leader_disk.rs" only_the_leaders_own_slow_disk_excuses_its_lag;

    /// The member was stopped, displaced, added or removed since the entry was written. An arbiter may act on a report from
    /// before it joined.
    REJOINED_MEMBER: "rejoined_member", Own, During, ["arbiter.retains_log"],
    test "sim/etcd/observe/src/check/arbiter_duties.rs" an_arbiter_keeps_what_a_voter_lacks;

    /// A fault within the last 20 election timeouts. A peer notices a dead connection late, or reads what a process sent
    /// before its restart.
    PEER_ALARM: "peer_alarm", Any, During, [
        "peer stream silent", "message of an earlier incarnation refused", "peer with another disk refused",
    ],
    test "sim/etcd/observe/src/check/false_alarms.rs" an_alarm_needs_a_fault_of_its_kind;

    /// A link has flipped bits. A message or a stalled connection may show that much later.
    CORRUPT_LINK: "corrupt_link", Any, FromThenOn, ["command damaged between members", "peer stream silent"],
    test "sim/etcd/observe/src/check/false_alarms.rs" an_alarm_needs_a_fault_of_its_kind;

    /// A member's disk has had a fault, or the operator has replaced its files or the member. Any peer may meet it later.
    CHANGED_DISK: "changed_disk", Any, FromThenOn, [
        "peer with another disk refused", "peer asks to rejoin", "message of an earlier incarnation refused",
    ],
    test "sim/etcd/observe/src/check/false_alarms.rs" an_alarm_needs_a_fault_of_its_kind;
}
