//! The configurable limits. Each row defines a flag, its help text and its line in `docs/reference/limits.md`.
//!
//! For limits that the simulator randomizes, the minimum is the smallest value it tests. Defaults come from [`Limits`].

use std::ops::RangeInclusive;

use mettle_core::consensus::INFLIGHT_BYTES_MAX;
use mettle_core::limits::Limits;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const GIB: usize = 1 << 30;
/// The maximum value of limits that count items.
const COUNT_MAX: usize = 1_000_000;

const BEHIND: &str =
    "the stream's watchers fall behind, and catch up from history once the queue drains";

/// The definition of one limit flag.
#[derive(Debug)]
pub(super) struct Bound {
    /// The flag name without leading dashes. Names of byte limits end in `-bytes`.
    pub(super) flag: &'static str,
    /// The limited quantity, as a phrase that follows "Maximum" in the help text.
    pub(super) what: &'static str,
    /// The accepted range.
    pub(super) takes: RangeInclusive<usize>,
    /// Selects the field of [`Limits`] that the flag sets.
    pub(super) field: fn(&mut Limits) -> &mut usize,
    /// The behaviour when the limit is reached.
    pub(super) beyond: &'static str,
}

/// All limit flags, in the order of `--help` and the reference page.
pub(super) static BOUNDS: &[Bound] = &[
    Bound {
        flag: "bound-client-connections",
        what: "client connections, divided equally among the listen addresses",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.client_connections,
        beyond: "new connections wait",
    },
    Bound {
        flag: "bound-slow-client-seconds",
        what: "seconds for a client to complete its handshake and send its HTTP/2 preface or first headers, and to \
               send each 64 KiB of a non-streaming request; 0 disables the timeout",
        takes: 0..=3600,
        field: |limits| &mut limits.slow_client_seconds,
        beyond: "the connection is closed, or the request fails with `DeadlineExceeded`",
    },
    Bound {
        flag: "bound-reads-bytes",
        what: "bytes of pending read requests (ranges and read-only transactions), counting 1 KiB of overhead for each",
        takes: 1..=3 * GIB,
        field: |limits| &mut limits.reads_bytes,
        beyond: "`etcdserver: too many requests`; a request larger than the limit runs alone",
    },
    Bound {
        flag: "bound-pages-percent",
        what: "percentage of total CPU time spent on large range reads (responses of 64 KiB to 4 MiB) while clients \
               are writing; 100 disables the limit",
        takes: 1..=100,
        field: |limits| &mut limits.pages_percent,
        beyond: "large reads are throttled, each by at most 250 ms",
    },
    Bound {
        flag: "bound-answers-bytes",
        what: "bytes of responses not yet consumed by clients, excluding responses of up to 64 KiB",
        takes: 1..=3 * GIB,
        field: |limits| &mut limits.answers_bytes,
        beyond: "a request waits, then fails with `etcdserver: too many requests`; after a second, clients that read \
                 less than 1 MiB/s are disconnected; a response larger than the limit runs alone",
    },
    Bound {
        flag: "bound-waiting-proposals",
        what: "proposals waiting for a leader",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.waiting_proposals,
        beyond: "`etcdserver: too many requests`",
    },
    Bound {
        flag: "bound-waiting-reads",
        what: "linearizable reads waiting for a read index, or for that index to be applied",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.waiting_reads,
        beyond: "`etcdserver: too many requests`",
    },
    Bound {
        flag: "bound-inbox-bytes",
        what: "bytes of client proposals queued for the event loop; applies separately to entries from the leader",
        takes: 1..=GIB,
        field: |limits| &mut limits.inbox_bytes,
        beyond: "`etcdserver: too many requests`; a message from the leader is dropped, and the leader resends its \
                 entries",
    },
    Bound {
        flag: "bound-arbiter-log-bytes",
        what: "bytes of log that an arbiter keeps in memory for a data member that lags",
        takes: KIB..=GIB,
        field: |limits| &mut limits.arbiter_log_bytes,
        beyond: "the arbiter discards the entries that two data members hold. If that is not enough, it raises the \
                 NOSPACE alarm until the member has caught up",
    },
    Bound {
        flag: "bound-unapplied-bytes",
        what: "bytes of unapplied entries, including proposals from peers that are queued for the event loop",
        takes: 1..=GIB,
        field: |limits| &mut limits.unapplied_bytes,
        beyond: "a leader holds proposals back from its log; a follower stops accepting entries",
    },
    Bound {
        flag: "bound-inbox-events",
        what: "events queued for the event loop",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.inbox_events,
        beyond: "the sender waits",
    },
    Bound {
        flag: "bound-turn-events",
        what: "events handled per iteration of the event loop",
        takes: 1..=65_536,
        field: |limits| &mut limits.turn_events,
        beyond: "the rest are handled in the next iteration",
    },
    Bound {
        flag: "bound-append-bytes",
        what: "bytes of entries per Raft append message",
        takes: 1..=INFLIGHT_BYTES_MAX,
        field: |limits| &mut limits.append_bytes,
        beyond: "the rest are sent in the next message",
    },
    Bound {
        flag: "bound-inflight-appends",
        what: "unacknowledged append messages per follower; capped at half of `--bound-outbox-messages`",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.inflight_appends,
        beyond: "the leader waits for an acknowledgement before sending more",
    },
    Bound {
        flag: "bound-outbox-messages",
        what: "messages queued per peer connection",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.outbox_messages,
        beyond: "the message is dropped, and Raft resends it if needed",
    },
    Bound {
        flag: "bound-outbox-bytes",
        what: "bytes of messages queued per peer connection",
        takes: 1..=GIB,
        field: |limits| &mut limits.outbox_bytes,
        beyond: "the message is dropped; a message larger than the limit is queued alone",
    },
    Bound {
        flag: "bound-wal-batch-bytes",
        what: "bytes of entries per WAL batch",
        takes: 1..=GIB,
        field: |limits| &mut limits.wal_batch_bytes,
        beyond: "the rest go into the next batch; a batch always holds at least one message",
    },
    Bound {
        flag: "bound-wal-buffer-bytes",
        what: "bytes per WAL write",
        takes: 1..=GIB,
        field: |limits| &mut limits.wal_buffer_bytes,
        beyond: "the rest go into the next write",
    },
    Bound {
        flag: "bound-wal-spare-segments",
        what: "old WAL segments (16 MiB each) kept for reuse",
        takes: 0..=1024,
        field: |limits| &mut limits.wal_spare_segments,
        beyond: "further old segments are deleted",
    },
    Bound {
        flag: "bound-ballast-bytes",
        what: "bytes of disk space reserved as ballast",
        takes: 128 * KIB..=GIB,
        field: |limits| &mut limits.ballast_bytes,
        beyond: "when the disk fills up, the ballast is released so that the member keeps serving reads; writes are \
                 rejected",
    },
    Bound {
        flag: "bound-compaction-records",
        what: "compacted records removed from the index or the state file per compaction step",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.store.compaction_step_records,
        beyond: "the next step runs 10 ms later; with a backlog of 100,000, a step removes two more records for each \
                 new one",
    },
    Bound {
        flag: "bound-snapshot-chunk-bytes",
        what: "bytes per snapshot chunk",
        // A member that fetches a peer's state accepts messages of at most 4 MiB.
        takes: 64..=2 * MIB,
        field: |limits| &mut limits.store.snapshot_chunk_bytes,
        beyond: "the rest go into the next chunk",
    },
    Bound {
        flag: "bound-values-bytes",
        what: "bytes of records cached in memory",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.store.values_bytes,
        beyond: "older records are read from the state file",
    },
    Bound {
        flag: "bound-unstored-bytes",
        what: "bytes of records applied but not yet written to the state file",
        takes: 0..=GIB,
        field: |limits| &mut limits.store.unstored_bytes,
        beyond: "writes wait until the state file catches up",
    },
    Bound {
        flag: "bound-segment-bytes",
        what: "bytes of records per state file segment; also the approximate amount that garbage collection copies \
               per step",
        takes: KIB..=256 * MIB,
        field: |limits| &mut limits.store.segment_bytes,
        beyond: "the rest go into the next segment; the next garbage collection step runs 50 ms later",
    },
    Bound {
        flag: "bound-redb-cache-bytes",
        what: "bytes of redb's page cache, with `--state-redb`",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.store.cache_bytes,
        beyond: "evicted pages are read from the state file again",
    },
    Bound {
        flag: "bound-watch-stream-responses",
        what: "responses queued per watch stream",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.outbox_responses,
        beyond: BEHIND,
    },
    Bound {
        flag: "bound-watch-stream-bytes",
        what: "bytes queued per watch stream",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.outbox_bytes,
        beyond: BEHIND,
    },
    Bound {
        flag: "bound-watch-waiting-bytes",
        what: "bytes queued across all watch streams",
        takes: 1..=64 * GIB,
        field: |limits| &mut limits.watch.waiting_bytes,
        beyond: "each stream gets one small response at a time, after its client has consumed the previous one",
    },
    Bound {
        flag: "bound-watch-fragment-bytes",
        what: "bytes per watch response, for watchers that enable fragmentation",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.fragment_bytes,
        beyond: "the response is split into fragments",
    },
    Bound {
        flag: "bound-response-bytes",
        what: "bytes of historical events per watch response, and of keys per chunk of a streamed range",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.response_bytes,
        beyond: "the rest go into the next response",
    },
    Bound {
        flag: "bound-watch-scan-changes",
        what: "changes read per catch-up step for a lagging watcher",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.scan_changes,
        beyond: "the next step continues from there",
    },
    Bound {
        flag: "bound-watch-sync-watchers",
        what: "lagging watchers served per catch-up round",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.sync_watchers,
        beyond: "the others are served in the next round",
    },
    Bound {
        flag: "bound-watch-recent-bytes",
        what: "bytes of recent watch events cached in memory",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.watch.recent_bytes,
        beyond: "older events are read from the store",
    },
];
