//! How much a member takes, keeps and does at a time: etcd's figures where etcd has them.
//!
//! A real member has the usual figures, unless a flag says otherwise. The simulator draws small ones, so that a run
//! of a minute meets a snapshot of many chunks, a compaction of many steps, a full outbox and a full inbox.

use std::time::Duration;

/// Most bytes of the proposals of a member's clients that wait for their answers; more are refused at once.
pub const PROPOSALS_BYTES_MAX: usize = 64 << 20;

/// Most bytes of an answer that a call with gzip keeps, to compress it; a longer answer is not compressed.
pub const GZIP_BYTES_MAX: usize = 4 << 20;

/// Bytes of decompressed requests whose ends have not come. A few bytes on the wire can make a MiB.
pub const INFLATED_BYTES_MAX: usize = 64 << 20;

/// Most bytes of entries that the log keeps for other members. The receiver of a snapshot may have more kept.
pub const LOG_BYTES_MAX: usize = 128 << 20;

/// Of a snapshot on its way, the sender keeps more than can be lost with a connection: so many bytes.
pub const SNAPSHOT_KEPT_BYTES_MAX: usize = 4 << 20;

/// Most bytes of changes of members that wait for their turn at the leader.
pub const CHANGES_BYTES_MAX: usize = 1 << 20;

/// While so many questions about leases are on their way to the leader, the next ones wait.
pub const RELAYED_MAX: usize = 4096;

/// Most questions about leases in the lessor's queue.
pub const LEASES_ASKED_MAX: usize = 4096;

/// Most renewals of one stream that are answered together.
pub const PILE_MAX: usize = 64;

/// Most renewals of all streams that are answered together with an earlier one.
pub const PILED_MAX: usize = LEASES_ASKED_MAX / 4;

/// Most bytes of the checksums that are kept of the last compaction: enough for 349,000 changes.
pub const FORGOTTEN_BYTES_MAX: usize = 8 << 20;

/// Bytes of events after which one scan of history ends.
pub const SCAN_BYTES_MAX: usize = 8 << 20;

/// Most values in one JSON request, unless [`JSON_VALUES_PER_OP`] allows more. Each value costs memory and time.
pub const JSON_VALUES_MAX: usize = 100_000;

/// JSON values that a request may have for each of `--max-txn-ops`: enough for a comparison and two full ranges.
pub const JSON_VALUES_PER_OP: usize = 64;

/// Most bytes that the gateway converts in a row on a thread of the runtime. Reader threads convert the rest.
pub const JSON_INLINE_BYTES_MAX: usize = 32 << 10;

/// How long a stopping member waits for client calls in flight. The wait counts toward the 9 s limit of a stop.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Descriptors that clients do not get: log and state open files while the member runs, and it ends when they cannot.
///
/// # Source
/// etcd `embed/config.go`, `reservedInternalFDNum`.
pub const RESERVED_DESCRIPTORS: u64 = 150;

/// How much a member takes, keeps and does at a time.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Most bytes of entries in one append.
    ///
    /// # Source
    /// etcd `maxSizePerMsg`.
    pub append_bytes: usize,
    /// Most appends in flight to one follower.
    ///
    /// # Source
    /// etcd `maxInflightMsgs`.
    pub inflight_appends: usize,
    /// Events that wait for the event loop.
    pub inbox_events: usize,
    /// Bytes of clients' proposals that wait for the event loop, and as many of a leader's entries.
    pub inbox_bytes: usize,
    /// Events that the event loop takes in one turn.
    pub turn_events: usize,
    /// Proposals that wait for a leader.
    pub waiting_proposals: usize,
    /// Linearizable reads that wait for a read index, or until the index is applied.
    pub waiting_reads: usize,
    /// Bytes of entries that are not applied yet, after which a leader takes no more proposals, and a
    /// follower no more entries.
    pub unapplied_bytes: usize,
    /// Messages that wait for a peer, on each connection.
    pub outbox_messages: usize,
    /// Bytes of messages that wait for a peer, on each connection; a single message may be larger.
    pub outbox_bytes: usize,
    /// Connections of clients at once, on all addresses together. `mettled` takes no more than it has descriptors, but
    /// for those that log and state need.
    pub client_connections: usize,
    /// Seconds in which a client opens its connection, and sends the next piece of a request that is no stream. With 0 it
    /// may take for ever.
    pub slow_client_seconds: usize,
    /// Streams that a client has at once on one connection, and requests of JSON at once on one address.
    pub client_streams: u32,
    /// Bytes of the requests of reads that have no answer yet, those of all clients together. Each counts 1 KiB more.
    pub reads_bytes: usize,
    /// Bytes of answers to reads that clients have not taken yet, those of all clients together.
    pub answers_bytes: usize,
    /// Percent of the processors' time that the reading of pages takes, while clients write.
    pub pages_percent: usize,
    /// Bytes set aside on the disk for the time when it is full.
    pub ballast_bytes: usize,
    /// Entries that wait together are written as one batch of the log, up to so many bytes.
    pub wal_batch_bytes: usize,
    /// Bytes of the log that are gathered before they are written.
    pub wal_buffer_bytes: usize,
    /// Old segments of the log that are kept, so that new ones are written over them.
    pub wal_spare_segments: usize,
    /// Whether every sync of the log is read back from the medium before it counts.
    pub wal_reads_back: bool,
    /// The scrubber rests for so long between two passes over state and log.
    pub scrub_after: Duration,
    /// The log waits for a member that is away for so long.
    pub absence_max: Duration,
    /// Members are added and removed only where enough voters have been connected for so long.
    ///
    /// # Source
    /// etcd `HealthInterval`.
    pub healthy_after: Duration,
    /// The leader notes this often what leases have left, if that is more than this time.
    ///
    /// # Source
    /// etcd `defaultLeaseCheckpointInterval`.
    pub note_after: Duration,
    /// When members compare their states, though no entries come.
    pub checks: CorruptionChecks,
    /// The state's own limits.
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
            wal_reads_back: false,
            wal_batch_bytes: 512 << 10,
            wal_buffer_bytes: 1 << 20,
            wal_spare_segments: 8,
            scrub_after: Duration::from_mins(10),
            absence_max: Duration::from_mins(10),
            healthy_after: Duration::from_secs(5),
            note_after: Duration::from_mins(5),
            checks: CorruptionChecks::default(),
            store: StoreLimits::default(),
            watch: WatchLimits::default(),
        }
    }
}

/// When members compare their states, though no entries come. By default they wait for entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CorruptionChecks {
    /// Once the member has caught up after its start.
    pub at_start: bool,
    /// So often, while the member leads.
    pub every: Option<Duration>,
    /// After compactions, for which a leader looks so often.
    pub after_compaction: Option<Duration>,
}

/// How much the state does at a time.
#[derive(Clone, Copy, Debug)]
pub struct StoreLimits {
    /// Most records that a compaction removes at a time; the index forgets about as many at a time. While
    /// 100,000 wait to be removed, a step takes two more for each record written since the step before.
    ///
    /// # Source
    /// etcd `--experimental-compaction-batch-limit`.
    pub compaction_step_records: usize,
    /// Most bytes of one chunk of a snapshot.
    pub snapshot_chunk_bytes: usize,
    /// Bytes of records kept in memory, so that what was written or read of late needs no file. Few, since a record
    /// that the system has cached is read as good as at once.
    pub values_bytes: usize,
    /// Bytes of records that are applied and not given to the storage yet, after which nothing is applied until the
    /// storage has taken them. It begins to take them at a sixteenth.
    pub unstored_bytes: usize,
    /// Bytes that redb keeps in memory of its file: few, since a start reads all of it, and few fit into the processor's
    /// cache.
    pub cache_bytes: usize,
    /// Bytes of the records of a full segment.
    pub segment_bytes: usize,
    /// A new state lies in redb, not in segments. A state that is there stays.
    pub is_redb: bool,
}

impl StoreLimits {
    /// Those of a real member.
    pub const USUAL: StoreLimits = StoreLimits {
        compaction_step_records: 1000,
        snapshot_chunk_bytes: 256 << 10,
        values_bytes: 16 << 20,
        unstored_bytes: 16 << 20,
        cache_bytes: 1 << 20,
        segment_bytes: 4 << 20,
        is_redb: false,
    };
}

impl Default for StoreLimits {
    /// Few records a step in tests, so that crashes fall between steps.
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

/// How much the hub does and keeps at a time.
#[derive(Clone, Copy, Debug)]
pub struct WatchLimits {
    /// A stream with so many responses waiting is given no more events.
    pub outbox_responses: usize,
    /// A stream with so many bytes waiting is given no more events.
    pub outbox_bytes: usize,
    /// With so many bytes waiting for all streams together, a stream is given one small response at a time, when its
    /// client has taken the last.
    pub waiting_bytes: usize,
    /// A response with more bytes of events is cut into fragments, for those who ask for it.
    pub fragment_bytes: usize,
    /// Bytes of events after which history goes on in another response, and of keys after which a streamed range does.
    pub response_bytes: usize,
    /// Most changes read for one watcher in one step.
    pub scan_changes: usize,
    /// Most watchers given a step in one [`Hub::turn`](crate::watch::Hub::turn).
    pub sync_watchers: usize,
    /// Bytes of the last events that are kept for watchers which missed only these.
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
