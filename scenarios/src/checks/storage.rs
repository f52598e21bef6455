//! Checks of the WAL, the state machine, and the path of a write between members.

checks! {
    /// A WAL record marks only earlier, fsynced writes as durable, never its own.
    SYNC_BEFORE_DURABLE: "wal.synced", Durability, "a log calls durable only what was synced";
    /// Recovery reads exactly what the WAL on disk holds.
    RECOVERY_WHOLE: "wal.recovery", LostWrite, "recovery reads what survived";
    /// Every committed entry is still on the disks at the end of a run. A loss is reported as `raft.commit_durable`.
    LAST_LOOK: "wal.committed_survive", LostWrite, "last look at the disks";
    /// A member records its new incarnation durably before it takes part in Raft.
    START_DURABLE: "wal.incarnation_durable", Durability, "a start is durable before the member takes part";
    /// An idle WAL appends a record that proves its last write durable.
    IDLE_SEALED: "wal.sealed", Protocol, "an idle log seals its end";
    /// The removal of a WAL segment is durable before the next is removed, so a crash leaves no gap.
    REMOVED_IN_TURN: "wal.removal_order", Protocol, "segments are removed one by one";
    /// The WAL does not grow without limit.
    LOGS_CUT: "wal.truncated", Leak, "logs are cut";
    /// A member applies only committed entries.
    APPLIED_COMMITTED: "state.applied_committed", Protocol, "applied never ahead of committed";
    /// A member applies only entries that are durable on its own disk.
    APPLIED_DURABLE: "state.applied_durable", Durability, "applied never ahead of durable";
    /// A member applies each entry once, in order and without gaps.
    APPLIED_IN_ORDER: "state.applied_in_order", Protocol, "applied one by one";
    /// Members have the same revision after the same entry.
    APPLIED_EQUAL: "state.revisions_equal", StateDivergence, "applied revisions equal";
    /// Keys, leases and membership are equal after the same entry, on all members and across restarts and snapshots.
    STATES_EQUAL: "state.digests_equal", StateDivergence, "states equal after the same entry";
    /// The members, leases, alarms, users and roles in etcd's database are those that the log and the acknowledged calls imply.
    DATABASE_FOLLOWS_LOG: "database.follows_log", StateDivergence, "a database follows the log";
    /// Two of etcd's databases differ in those only by what the entries between their consistent indexes change.
    DATABASES_EQUAL: "database.equal", StateDivergence, "databases equal after the same entry";
    /// The consistent index and term in etcd's database are those of a committed entry.
    DATABASE_INDEX: "database.index", StateDivergence, "a database has applied a committed entry";
    /// Members with the same revision and compact revision have the same key-value hash.
    HASHES_EQUAL: "state.hashes_equal", StateDivergence, "hashes equal at equal revision";
    /// A member whose state was altered beneath its checksums replaces it, without an operator.
    ALTERED_REPLACED: "state.altered_replaced", StateDivergence, "an altered state is replaced";
    /// A starting member uses only those bytes of its state file that are durable.
    STATE_DURABLE: "state.opened_durable", Durability, "the state is opened as it is durable";
    /// After a power loss at any moment, the state file holds the state that the member had at an applied index, and no less than was flushed.
    COPY_STATE: "recovery.state", Durability, "a power loss would leave a state that the member had";
    /// After a power loss at any moment, the WAL holds exactly the hard state and entries that Raft stored, up to a batch in flight.
    COPY_WAL: "recovery.wal", Durability, "a power loss would leave the log that was stored";
    /// After a power loss at any moment, the WAL continues the state file, and applying and compacting lead to the same state again.
    COPY_RESUMES: "recovery.resumes", Durability, "a member would resume after a power loss";
    /// A member does not count itself as stalled while it applies entries.
    PROGRESS_SEEN: "state.no_false_stall", Unavailability, "a state machine that advances does not hang";
    /// An idle member holds no message, proposal, entry or watcher of finished work.
    NOTHING_LEFT: "state.no_leaks", Leak, "nothing is left over at rest";
    /// Compaction and defragmentation free at least half of the space of the overwritten values.
    SPACE_RECLAIMED: "state.space_reclaimed", Leak, "compaction frees space";
    /// A member whose disk is busy but makes progress reports that it is healthy.
    BUSY_DISK: "disk.busy_is_healthy", Response, "a busy disk is not taken for one that hangs";
    /// A member whose disk is stalled does not report that it is healthy.
    STALLED_DISK: "disk.stalled_is_unhealthy", Response, "a member whose disk hangs does not say that it serves";
    /// A member does not take another I/O error for a full disk.
    FULL_DISK: "disk.full_only_if_full", Response, "only a full disk is taken for full";
    /// A snapshot transfer survives a short connection failure.
    SNAPSHOT_RESUMES: "peer.snapshot_resumes", Response, "a snapshot outlives its connection";
    /// No member treats a peer as silent, corrupt or foreign without a fault that can cause that.
    NO_FALSE_ALARM: "peer.no_false_alarm", Protocol, "members find no fault with each other before the first fault";
    /// A leadership transfer does not make a member count its peers as newly connected.
    PEERS_CONNECTED: "peer.stays_connected", Unavailability, "peers stay connected while no stream breaks";
    /// A forwarded write does not stay pending after the connection to the leader is reset.
    FORWARD_RETRIED: "write.retried_after_reset", Unavailability, "a write outlives the connection to the leader";
    /// A write that backpressure delayed does not stay pending.
    BACKPRESSURE_RELEASED: "write.survives_backpressure", Unavailability, "a write that was held back is answered";
    /// A request that arrives between two terms of the same leader does not stay pending.
    SAME_LEADER_AGAIN: "write.survives_reelection", Unavailability, "what began between two terms of a leader is answered";
}
