//! Queue, batch and memory limits, with etcd's values where etcd has an equivalent.
//!
//! A real member uses the defaults unless a flag overrides them. The simulator picks small random values, so that a
//! one-minute run reaches multi-chunk snapshots, multi-step compactions, and full outboxes and inboxes.

use std::time::Duration;

/// Maximum total size of a member's pending client proposals, in bytes. Further proposals are rejected immediately.
pub const PROPOSALS_BYTES_MAX: usize = 64 << 20;

/// Maximum size of a response that is buffered for gzip compression, in bytes. Larger ones are sent uncompressed.
pub const GZIP_BYTES_MAX: usize = 4 << 20;

/// Maximum total size of partly decompressed requests, in bytes. A few bytes on the wire can inflate to a MiB.
pub const INFLATED_BYTES_MAX: usize = 64 << 20;

/// Maximum size of the log kept for lagging peers, in bytes. More may be kept for the receiver of a snapshot.
pub const LOG_BYTES_MAX: usize = 128 << 20;

/// Bytes of an outgoing snapshot kept for resending. This exceeds what can be in flight when a connection breaks.
pub const SNAPSHOT_KEPT_BYTES_MAX: usize = 4 << 20;

/// Maximum total size of the membership changes queued at the leader, in bytes.
pub const CHANGES_BYTES_MAX: usize = 1 << 20;

/// Maximum number of lease requests in flight to the leader. Further requests wait.
pub const RELAYED_MAX: usize = 4096;

/// Maximum encoded size of all users and roles, in bytes.
pub const POLICY_BYTES_MAX: usize = 16 << 20;

/// Maximum length of the name of a user or role, in bytes.
pub const AUTH_NAME_BYTES_MAX: usize = 1024;

/// Maximum number of registered simple tokens, and of signed tokens whose verification is cached.
pub const TOKENS_MAX: usize = 16_384;

/// Number of recently used simple tokens that a member still accepts after their eviction. It holds up to twice as many.
pub const EVICTED_TOKENS_KEPT: usize = 8192;

/// Maximum length of a signed token, in bytes.
pub const TOKEN_BYTES_MAX: usize = 8 << 10;

/// Maximum number of passwords that wait to be hashed or verified. Further requests are rejected immediately.
pub const PASSWORDS_QUEUED_MAX: usize = 256;

/// Maximum number of `Lock` and `Campaign` calls in progress on a client listener.
pub const CONTENDERS_MAX: usize = 65_536;

/// Capacity of the lessor's request queue.
pub const LEASES_ASKED_MAX: usize = 4096;

/// Maximum number of keep-alive requests from one stream that are handled as a batch.
pub const PILE_MAX: usize = 64;

/// Maximum number of batched keep-alive requests across all streams, not counting the first of each batch.
pub const PILED_MAX: usize = LEASES_ASKED_MAX / 4;

/// Maximum size of the record checksums kept from the last compaction for `HashKV`: enough for 349,000 changes.
pub const FORGOTTEN_BYTES_MAX: usize = 8 << 20;

/// Maximum size of a response that is built in memory: any but that of a range in key order, which is streamed.
pub const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Bytes of records, events and responses after which the applier hands over what it has, before it continues.
pub const APPLIED_BYTES_MAX: usize = 16 << 20;

/// Bytes of events that are kept of one request. Watchers read a larger revision from the store.
pub const EVENTS_BYTES_MAX: usize = 16 << 20;

/// Bytes of events after which one scan of the key history stops.
pub const SCAN_BYTES_MAX: usize = 8 << 20;

/// Maximum number of values in a JSON request, unless [`JSON_VALUES_PER_OP`] allows more. Each costs memory and CPU.
pub const JSON_VALUES_MAX: usize = 100_000;

/// JSON values allowed per operation in `--max-txn-ops`: enough for a comparison and two full range requests.
pub const JSON_VALUES_PER_OP: usize = 64;

/// Maximum bytes that the JSON gateway converts inline on a runtime thread. Reader threads convert anything larger.
pub const JSON_INLINE_BYTES_MAX: usize = 32 << 10;

/// Time that a stopping member waits for client calls in flight. It counts toward the 9 s shutdown timeout.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// File descriptors withheld from clients. The WAL and the store open files at run time, and a failure is fatal.
///
/// # Source
/// etcd `embed/config.go`, `reservedInternalFDNum`.
pub const RESERVED_DESCRIPTORS: u64 = 150;

/// A member's configurable queue, batch and memory limits.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum bytes of entries in one append message.
    ///
    /// # Source
    /// etcd `maxSizePerMsg`.
    pub append_bytes: usize,
    /// Maximum number of appends in flight to one follower.
    ///
    /// # Source
    /// etcd `maxInflightMsgs`.
    pub inflight_appends: usize,
    /// Capacity of the event loop's inbox, in events.
    pub inbox_events: usize,
    /// Maximum bytes of client proposals in the inbox. The same limit applies separately to the leader's entries.
    pub inbox_bytes: usize,
    /// Maximum number of events that the event loop handles in one batch.
    pub turn_events: usize,
    /// Maximum number of proposals waiting for a leader.
    pub waiting_proposals: usize,
    /// Maximum number of linearizable reads waiting for a read index, or for it to be applied.
    pub waiting_reads: usize,
    /// Bytes of unapplied entries above which a leader accepts no more proposals, and a follower no more entries.
    pub unapplied_bytes: usize,
    /// Maximum number of messages queued on each peer connection.
    pub outbox_messages: usize,
    /// Maximum bytes of messages queued on each peer connection. A single message may be larger.
    pub outbox_bytes: usize,
    /// Maximum number of client connections across all addresses. `mettled` also caps it at the descriptor limit, minus
    /// the descriptors reserved for storage.
    pub client_connections: usize,
    /// Timeout in seconds for a client to set up its connection, and to send each part of a unary request; 0 for none.
    pub slow_client_seconds: usize,
    /// Maximum number of concurrent streams per client connection, and of concurrent JSON requests per address.
    pub client_streams: u32,
    /// Maximum total size of the read requests in flight, in bytes. Each request is charged an extra 1 KiB.
    pub reads_bytes: usize,
    /// Maximum total size of the read responses that clients have not received yet, in bytes.
    pub answers_bytes: usize,
    /// Percentage of total CPU time that paginated range reads may use while clients are writing.
    pub pages_percent: usize,
    /// Size of the ballast file, which is released when the disk fills up, in bytes.
    pub ballast_bytes: usize,
    /// Maximum bytes of queued entries that are merged into one WAL batch.
    pub wal_batch_bytes: usize,
    /// Size of the WAL's write buffer, in bytes.
    pub wal_buffer_bytes: usize,
    /// Number of old WAL segments kept for reuse.
    pub wal_spare_segments: usize,
    /// Whether each WAL fsync is verified by reading the data back from the disk before it is acknowledged.
    pub wal_reads_back: bool,
    /// Whether a power loss leaves each sector old or new. Only then can an only voter tell rot from a torn write.
    pub has_atomic_sectors: bool,
    /// Whether a quorum of the initial members may found a cluster, or start a restored one, without the others.
    pub founds_with_quorum: bool,
    /// Whether revisions stay consecutive after a step that may have discarded writes, as in etcd.
    pub reuses_revisions: bool,
    /// Interval between two scrub passes over the store and the WAL.
    pub scrub_after: Duration,
    /// How long log entries are kept for an unreachable peer.
    pub absence_max: Duration,
    /// How long enough voters must have been connected before a member may be added or removed.
    ///
    /// # Source
    /// etcd `HealthInterval`.
    pub healthy_after: Duration,
    /// Interval between lease checkpoints. Only leases with more time remaining than this are checkpointed.
    ///
    /// # Source
    /// etcd `defaultLeaseCheckpointInterval`.
    pub note_after: Duration,
    /// When members compare their state digests even without write load.
    pub checks: CorruptionChecks,
    /// Whether this member, as the leader of three voters, lets a follower commit an entry that is durable on both.
    pub follower_commit: bool,
    /// Whether this member is a learner that is never promoted.
    pub is_read_replica: bool,
    /// Bytes of log that an arbiter keeps for a data member that lags, before it raises the NOSPACE alarm.
    pub arbiter_log_bytes: usize,
    /// The store's limits.
    pub store: StoreLimits,
    /// The watch hub's limits.
    pub watch: WatchLimits,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            append_bytes: 512 << 10,
            inflight_appends: 512,
            inbox_events: 4096,
            inbox_bytes: 64 << 20,
            turn_events: 64,
            waiting_proposals: 1024,
            waiting_reads: 65_536,
            unapplied_bytes: 64 << 20,
            outbox_messages: 1024,
            outbox_bytes: 32 << 20,
            client_connections: usize::MAX,
            slow_client_seconds: 30,
            client_streams: u32::MAX,
            reads_bytes: 128 << 20,
            answers_bytes: 256 << 20,
            pages_percent: 20,
            ballast_bytes: 16 << 20,
            wal_reads_back: true,
            has_atomic_sectors: true,
            founds_with_quorum: false,
            reuses_revisions: false,
            wal_batch_bytes: 512 << 10,
            wal_buffer_bytes: 1 << 20,
            wal_spare_segments: 8,
            scrub_after: Duration::from_mins(10),
            absence_max: Duration::from_mins(10),
            healthy_after: Duration::from_secs(5),
            note_after: Duration::from_mins(5),
            checks: CorruptionChecks::default(),
            follower_commit: true,
            is_read_replica: false,
            arbiter_log_bytes: 128 << 20,
            store: StoreLimits::default(),
            watch: WatchLimits::default(),
        }
    }
}

/// When members compare their state digests even without write load. By default they compare only under load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CorruptionChecks {
    /// Whether to check once after startup, when the member has caught up.
    pub at_start: bool,
    /// Interval between the leader's periodic checks.
    pub every: Option<Duration>,
    /// Interval at which the leader looks for a new compaction, and runs a check if it finds one.
    pub after_compaction: Option<Duration>,
}

/// The store's batch and memory limits.
#[derive(Clone, Copy, Debug)]
pub struct StoreLimits {
    /// Number of records that one compaction step removes; the index is pruned at a similar rate. With a backlog of
    /// 100,000 or more, a step also removes two records for each one written since the previous step.
    ///
    /// # Source
    /// etcd `--experimental-compaction-batch-limit`.
    pub compaction_step_records: usize,
    /// Maximum size of one snapshot chunk, in bytes.
    pub snapshot_chunk_bytes: usize,
    /// Size of the cache of recently written or read records, in bytes. It is small because reading from the page cache
    /// is almost as fast.
    pub values_bytes: usize,
    /// Applying pauses when more than this many bytes of records wait to be written to the backend. Writing starts at a
    /// sixteenth of this.
    pub unstored_bytes: usize,
    /// Size of redb's page cache, in bytes. It is small because startup reads the whole file, and a small cache fits in
    /// the CPU cache.
    pub cache_bytes: usize,
    /// Bytes of records at which a store segment is full.
    pub segment_bytes: usize,
    /// Whether a new store uses the redb backend instead of segments. An existing store keeps its backend.
    pub is_redb: bool,
    /// Whether this is an arbiter's store, which has the members and users but no keys or leases.
    pub is_keyless: bool,
}

impl StoreLimits {
    /// The production defaults.
    pub const USUAL: StoreLimits = StoreLimits {
        compaction_step_records: 1000,
        snapshot_chunk_bytes: 256 << 10,
        values_bytes: 16 << 20,
        unstored_bytes: 16 << 20,
        cache_bytes: 1 << 20,
        segment_bytes: 4 << 20,
        is_redb: false,
        is_keyless: false,
    };
}

impl Default for StoreLimits {
    /// Uses tiny limits in unit tests, so that operations take several steps and a crash can interrupt them.
    fn default() -> StoreLimits {
        if cfg!(test) {
            StoreLimits {
                compaction_step_records: 3,
                values_bytes: 2 << 10,
                unstored_bytes: 200,
                segment_bytes: 1 << 10,
                ..StoreLimits::USUAL
            }
        } else {
            StoreLimits::USUAL
        }
    }
}

/// The watch hub's batch and memory limits.
#[derive(Clone, Copy, Debug)]
pub struct WatchLimits {
    /// Number of queued responses at which a stream gets no more events.
    pub outbox_responses: usize,
    /// Bytes of queued responses at which a stream gets no more events.
    pub outbox_bytes: usize,
    /// When more than this many bytes are queued across all streams, each stream gets only one small response at a
    /// time, after its client has read the previous one.
    pub waiting_bytes: usize,
    /// Bytes of events above which a response is fragmented, for watchers that enable fragmentation.
    pub fragment_bytes: usize,
    /// Bytes after which a catch-up response or a streamed range continues in the next response.
    pub response_bytes: usize,
    /// Maximum number of changes read for one watcher in one catch-up step.
    pub scan_changes: usize,
    /// Maximum number of unsynced watchers served in one [`Hub::turn`](crate::watch::Hub::turn).
    pub sync_watchers: usize,
    /// Size of the buffer of recent events, from which slightly lagging watchers catch up, in bytes.
    pub recent_bytes: usize,
}

impl Default for WatchLimits {
    fn default() -> WatchLimits {
        WatchLimits {
            outbox_responses: 128,
            outbox_bytes: 1 << 20,
            waiting_bytes: 64 << 20,
            fragment_bytes: 2 << 20,
            response_bytes: 1 << 20,
            scan_changes: 1000,
            sync_watchers: 512,
            recent_bytes: 16 << 20,
        }
    }
}
