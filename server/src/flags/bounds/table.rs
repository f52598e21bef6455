//! The bounds that an operator can set. A row makes the flag, its help, and its line in `server/BOUNDS.md`.
//!
//! The least values are those that the simulator draws, where it draws the bound. The defaults are those of [`Limits`].

use std::ops::RangeInclusive;

use crate::consensus::INFLIGHT_BYTES_MAX;
use crate::limits::Limits;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const GIB: usize = 1 << 30;
/// The most that a count may be.
const COUNT_MAX: usize = 1_000_000;

const BEHIND: &str = "its watchers are behind, and read history when there is room";

/// One bound.
#[derive(Debug)]
pub(super) struct Bound {
    /// The flag, without dashes. It ends in `-bytes` if it counts bytes.
    pub(super) flag: &'static str,
    /// What is counted.
    pub(super) what: &'static str,
    /// The values with which a member works.
    pub(super) takes: RangeInclusive<usize>,
    /// Where the value goes.
    pub(super) field: fn(&mut Limits) -> &mut usize,
    /// What happens with more.
    pub(super) beyond: &'static str,
}

/// All bounds, in the order of the help and of the page.
pub(super) static BOUNDS: &[Bound] = &[
    Bound {
        flag: "bound-client-connections",
        what: "connections of clients; each address has an equal share",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.client_connections,
        beyond: "wait",
    },
    Bound {
        flag: "bound-slow-client-seconds",
        what: "seconds for a client's handshake with its preface or first head, and for each 64 KiB of a request that is no stream; 0 for any",
        takes: 0..=3600,
        field: |limits| &mut limits.slow_client_seconds,
        beyond: "the connection ends; the request is refused with `DeadlineExceeded`",
    },
    Bound {
        flag: "bound-reads-bytes",
        what: "bytes of the requests of reads (ranges, and transactions that only read) that have no answer yet; each counts 1 KiB more",
        takes: 1..=3 * GIB,
        field: |limits| &mut limits.reads_bytes,
        beyond: "`etcdserver: too many requests`; a request that is larger than all runs alone",
    },
    Bound {
        flag: "bound-pages-percent",
        what: "percent of all cores' time for reading pages (answers of 64 KiB to 4 MiB) while clients write; 100 sets no bound",
        takes: 1..=100,
        field: |limits| &mut limits.pages_percent,
        beyond: "pages leave in turns; none waits for more than 250 ms",
    },
    Bound {
        flag: "bound-answers-bytes",
        what: "bytes of answers to reads that clients have not taken; answers of up to 64 KiB do not count",
        takes: 1..=3 * GIB,
        field: |limits| &mut limits.answers_bytes,
        beyond: "a read waits, then `etcdserver: too many requests`; a read that is larger than all runs alone; a transaction that reads more than 2 GiB and more than the whole state is refused",
    },
    Bound {
        flag: "bound-waiting-proposals",
        what: "proposals that wait for a leader",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.waiting_proposals,
        beyond: "`etcdserver: too many requests`",
    },
    Bound {
        flag: "bound-waiting-reads",
        what: "linearizable reads that wait for a read index, or until it is applied",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.waiting_reads,
        beyond: "`etcdserver: too many requests`",
    },
    Bound {
        flag: "bound-inbox-bytes",
        what: "bytes of clients' proposals that wait for the event loop, and as many of a leader's entries",
        takes: 1..=GIB,
        field: |limits| &mut limits.inbox_bytes,
        beyond: "`etcdserver: too many requests`; a leader's message is dropped, and the leader sends the entries again",
    },
    Bound {
        flag: "bound-unapplied-bytes",
        what: "bytes of entries that are not applied, with the proposals of peers that wait for the event loop",
        takes: 1..=GIB,
        field: |limits| &mut limits.unapplied_bytes,
        beyond: "a leader lets proposals wait before the log, a follower takes no entries",
    },
    Bound {
        flag: "bound-inbox-events",
        what: "events that wait for the event loop",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.inbox_events,
        beyond: "whoever brings one waits",
    },
    Bound {
        flag: "bound-turn-events",
        what: "events in one turn of the event loop",
        takes: 1..=65_536,
        field: |limits| &mut limits.turn_events,
        beyond: "the next turn takes them",
    },
    Bound {
        flag: "bound-append-bytes",
        what: "bytes of entries in one message",
        takes: 1..=INFLIGHT_BYTES_MAX,
        field: |limits| &mut limits.append_bytes,
        beyond: "the next message takes them",
    },
    Bound {
        flag: "bound-inflight-appends",
        what: "messages with entries that a follower has not answered; at most half of those that may wait for a peer",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.inflight_appends,
        beyond: "the next waits for an answer",
    },
    Bound {
        flag: "bound-outbox-messages",
        what: "messages that wait for a peer, on each connection",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.outbox_messages,
        beyond: "a message is dropped, and said anew when it matters",
    },
    Bound {
        flag: "bound-outbox-bytes",
        what: "bytes of messages that wait for a peer, on each connection",
        takes: 1..=GIB,
        field: |limits| &mut limits.outbox_bytes,
        beyond: "a message is dropped; a message that is larger than all waits alone",
    },
    Bound {
        flag: "bound-wal-batch-bytes",
        what: "bytes of entries in one batch of the log",
        takes: 1..=GIB,
        field: |limits| &mut limits.wal_batch_bytes,
        beyond: "the next batch takes them; a batch has room for one message at least",
    },
    Bound {
        flag: "bound-wal-buffer-bytes",
        what: "bytes of the log that are written at once",
        takes: 1..=GIB,
        field: |limits| &mut limits.wal_buffer_bytes,
        beyond: "the next write takes them",
    },
    Bound {
        flag: "bound-wal-spare-segments",
        what: "old segments of the log, of 16 MiB each, that are kept to be written over",
        takes: 0..=1024,
        field: |limits| &mut limits.wal_spare_segments,
        beyond: "others are removed",
    },
    Bound {
        flag: "bound-ballast-bytes",
        what: "bytes set aside for a full disk",
        takes: 128 * KIB..=GIB,
        field: |limits| &mut limits.ballast_bytes,
        beyond: "given up, so that the member goes on reading; writes are refused",
    },
    Bound {
        flag: "bound-compaction-records",
        what: "compacted records that the index forgets, or the state's file removes, at a time",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.store.compaction_step_records,
        beyond: "the next ones go 10 ms later; while 100,000 wait, two more go for each new one",
    },
    Bound {
        flag: "bound-snapshot-chunk-bytes",
        what: "bytes of one chunk of a snapshot",
        // A member that asks for a peer's state takes messages of up to 4 MiB.
        takes: 64..=2 * MIB,
        field: |limits| &mut limits.store.snapshot_chunk_bytes,
        beyond: "the next chunk takes them",
    },
    Bound {
        flag: "bound-values-bytes",
        what: "bytes of records in memory",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.store.values_bytes,
        beyond: "older ones are read from the file",
    },
    Bound {
        flag: "bound-unstored-bytes",
        what: "bytes of records that are applied and not in the state's file yet",
        takes: 0..=GIB,
        field: |limits| &mut limits.store.unstored_bytes,
        beyond: "writes wait until the file has them",
    },
    Bound {
        flag: "bound-segment-bytes",
        what: "bytes of records in one segment of the state; tidying copies about as many at a time",
        takes: KIB..=256 * MIB,
        field: |limits| &mut limits.store.segment_bytes,
        beyond: "the next segment takes them; the next copy is made 50 ms later",
    },
    Bound {
        flag: "bound-redb-cache-bytes",
        what: "bytes of the state's file in memory, with `--state-redb`",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.store.cache_bytes,
        beyond: "others are read again",
    },
    Bound {
        flag: "bound-watch-stream-responses",
        what: "responses that wait for a watch stream",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.outbox_responses,
        beyond: BEHIND,
    },
    Bound {
        flag: "bound-watch-stream-bytes",
        what: "bytes that wait for a watch stream",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.outbox_bytes,
        beyond: BEHIND,
    },
    Bound {
        flag: "bound-watch-waiting-bytes",
        what: "bytes that wait for all watch streams together",
        takes: 1..=64 * GIB,
        field: |limits| &mut limits.watch.waiting_bytes,
        beyond: "a stream is given one small response at a time, when its client has taken the last",
    },
    Bound {
        flag: "bound-watch-fragment-bytes",
        what: "bytes of a watch response for those who take fragments",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.fragment_bytes,
        beyond: "it comes in fragments",
    },
    Bound {
        flag: "bound-response-bytes",
        what: "bytes of history in one response, and of keys in one piece of a long range",
        takes: 1..=GIB,
        field: |limits| &mut limits.watch.response_bytes,
        beyond: "another response goes on",
    },
    Bound {
        flag: "bound-watch-scan-changes",
        what: "changes read at a time for a watcher that is behind",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.scan_changes,
        beyond: "the next step reads on",
    },
    Bound {
        flag: "bound-watch-sync-watchers",
        what: "watchers behind that are given a step at a time",
        takes: 1..=COUNT_MAX,
        field: |limits| &mut limits.watch.sync_watchers,
        beyond: "the others are next",
    },
    Bound {
        flag: "bound-watch-recent-bytes",
        what: "bytes of the last events in memory",
        takes: 0..=64 * GIB,
        field: |limits| &mut limits.watch.recent_bytes,
        beyond: "older ones are read from the state",
    },
];
