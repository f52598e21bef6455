//! Writes `server/BOUNDS.md`: how much a member takes at a time, and what happens beyond.

use std::fmt::Write as _;

use clap::Parser as _;

use super::Flags;
use crate::config::Config;
use crate::limits::{Limits, PROPOSALS_BYTES_MAX, StoreLimits, WatchLimits};

const HEAD: &str = "# How much `mettled` takes at a time

Written from the code by a test (`src/flags/bounds.rs`). The simulator draws small values for most of these bounds, so
that a run of a minute meets what lies beyond. Bounds that nothing changes are constants beside their queues, and end in
`_MAX`.

| what | default | flag | beyond |
|---|--:|---|---|
";

fn size(bytes: usize) -> String {
    [(30, "GiB"), (20, "MiB"), (10, "KiB")]
        .into_iter()
        .find(|(shift, _)| bytes.is_multiple_of(1 << shift) && bytes >> shift > 0)
        .map_or_else(|| bytes.to_string(), |(shift, unit)| format!("{} {unit}", bytes >> shift))
}

/// What there is, how much of it, the flag that says so, and what happens with more.
type Row = (&'static str, String, &'static str, &'static str);

fn of_requests(config: &Config) -> Vec<Row> {
    let streams = config.limits.client_streams;
    vec![
        (
            "connections of clients; each address has an equal share",
            "descriptors of the process, less 150".to_owned(),
            "",
            "wait",
        ),
        (
            "streams of a client's connection; requests of JSON at a time",
            if streams == u32::MAX { "any".to_owned() } else { streams.to_string() },
            "--max-concurrent-streams",
            "wait",
        ),
        (
            "bytes of a request",
            size(config.max_request_bytes),
            "--max-request-bytes",
            "`etcdserver: request is too large`",
        ),
        (
            "operations of a transaction",
            config.max_txn_ops.to_string(),
            "--max-txn-ops",
            "`etcdserver: too many operations in txn request`",
        ),
        (
            "bytes of answers to ranges that clients have not taken; answers of up to 64 KiB do not count",
            size(config.limits.answers_bytes),
            "",
            "a range waits, then `etcdserver: too many requests`; a range that is larger than all runs alone",
        ),
        (
            "bytes that can be read in the state",
            size(config.quota_backend_bytes as usize),
            "--quota-backend-bytes",
            "`etcdserver: mvcc: database space exceeded`, until there is space and the alarm is disarmed",
        ),
        (
            "learners",
            config.learners_max.to_string(),
            "--max-learners",
            "`etcdserver: too many learner members in cluster`",
        ),
    ]
}

fn of_what_waits(limits: &Limits) -> Vec<Row> {
    vec![
        (
            "proposals that wait for a leader",
            limits.waiting_proposals.to_string(),
            "",
            "`etcdserver: too many requests`",
        ),
        (
            "bytes of proposals that wait for their answers",
            size(PROPOSALS_BYTES_MAX),
            "",
            "`etcdserver: too many requests`",
        ),
        (
            "linearizable reads that wait for a read index, or until it is applied",
            limits.waiting_reads.to_string(),
            "",
            "`etcdserver: too many requests`",
        ),
        (
            "bytes of clients' proposals that wait for the event loop",
            size(limits.inbox_bytes),
            "",
            "`etcdserver: too many requests`",
        ),
        (
            "bytes of a leader's entries that wait for the event loop",
            size(limits.inbox_bytes),
            "",
            "the message is dropped, and the leader sends the entries again",
        ),
    ]
}

fn of_the_member(limits: &Limits) -> Vec<Row> {
    // Whoever adds a bound is told here that it has no row.
    let Limits {
        append_bytes,
        inflight_appends,
        inbox_events,
        inbox_bytes: _,
        turn_events,
        waiting_proposals: _,
        waiting_reads: _,
        unapplied_bytes,
        outbox_messages,
        outbox_bytes,
        client_connections: _,
        client_streams: _,
        answers_bytes: _,
        ballast_bytes,
        wal_batch_bytes,
        wal_buffer_bytes,
        wal_reads_back: _,
        scrub_after: _,
        absence_max: _,
        healthy_after: _,
        store: _,
        watch: _,
    } = *limits;
    let mut rows = vec![
        (
            "bytes of entries that are not applied, with the proposals of peers that wait for the event loop",
            size(unapplied_bytes),
            "",
            "a leader lets proposals wait before the log, a follower takes no entries",
        ),
        (
            "events that wait for the event loop",
            inbox_events.to_string(),
            "",
            "whoever brings one waits",
        ),
        (
            "events in one turn of the event loop",
            turn_events.to_string(),
            "",
            "the next turn takes them",
        ),
        ("bytes of entries in one message", size(append_bytes), "", "the next message takes them"),
        (
            "such messages that a follower has not answered",
            inflight_appends.to_string(),
            "",
            "the next waits for an answer",
        ),
        ("bytes of entries in those", size(crate::consensus::INFLIGHT_BYTES_MAX), "", "the same"),
        (
            "messages that wait for a peer, on each connection",
            outbox_messages.to_string(),
            "",
            "a message is dropped, and said anew when it matters",
        ),
        (
            "bytes of messages that wait for a peer, on each connection",
            size(outbox_bytes),
            "",
            "the same; a message that is larger than all waits alone",
        ),
    ];
    rows.extend(of_the_disk(wal_batch_bytes, wal_buffer_bytes, ballast_bytes));
    rows
}

fn of_the_disk(wal_batch_bytes: usize, wal_buffer_bytes: usize, ballast_bytes: u64) -> Vec<Row> {
    vec![
        (
            "bytes of entries in one batch of the log",
            size(wal_batch_bytes),
            "",
            "the next batch takes them",
        ),
        (
            "bytes of the log that are written at once",
            size(wal_buffer_bytes),
            "",
            "the next write takes them",
        ),
        (
            "bytes set aside for a full disk",
            size(ballast_bytes as usize),
            "",
            "given up, so that the member goes on reading; writes are refused",
        ),
    ]
}

fn of_the_state(limits: StoreLimits) -> Vec<Row> {
    let StoreLimits {
        compaction_step_records,
        snapshot_chunk_bytes,
        values_bytes,
        unstored_bytes,
        cache_bytes,
        segment_bytes,
        // No bound.
        is_redb: _,
    } = limits;
    vec![
        (
            "compacted records that the index forgets, or the state's file removes, at a time",
            compaction_step_records.to_string(),
            "",
            "the next ones go 10 ms later",
        ),
        (
            "bytes of one chunk of a snapshot",
            size(snapshot_chunk_bytes),
            "",
            "the next chunk takes them",
        ),
        ("bytes of records in memory", size(values_bytes), "", "older ones are read from the file"),
        (
            "bytes of records that are applied and not in the state's file yet",
            size(unstored_bytes),
            "",
            "writes wait until the file has them",
        ),
        (
            "bytes of records in one segment of the state; tidying copies about as many at a time",
            size(segment_bytes),
            "",
            "the next segment takes them; the next copy is made 50 ms later",
        ),
        (
            "bytes of the state's file in memory, with `--state-redb`",
            size(cache_bytes),
            "",
            "others are read again",
        ),
    ]
}

fn of_watches(limits: WatchLimits) -> Vec<Row> {
    let WatchLimits {
        outbox_responses,
        outbox_bytes,
        waiting_bytes,
        fragment_bytes,
        response_bytes,
        scan_changes,
        sync_watchers,
        recent_bytes,
    } = limits;
    let behind = "its watchers are behind, and read history when there is room";
    vec![
        ("responses that wait for a watch stream", outbox_responses.to_string(), "", behind),
        ("bytes that wait for a watch stream", size(outbox_bytes), "", behind),
        (
            "bytes that wait for all watch streams together",
            size(waiting_bytes),
            "",
            "a stream is given one small response at a time, when its client has taken the last",
        ),
        (
            "bytes of a watch response for those who take fragments",
            size(fragment_bytes),
            "",
            "it comes in fragments",
        ),
        ("bytes of history in one response", size(response_bytes), "", "another response goes on"),
        (
            "changes read at a time for a watcher that is behind",
            scan_changes.to_string(),
            "",
            "the next step reads on",
        ),
        (
            "watchers behind that are given a step at a time",
            sync_watchers.to_string(),
            "",
            "the others are next",
        ),
        (
            "bytes of the last events in memory",
            size(recent_bytes),
            "",
            "older ones are read from the state",
        ),
    ]
}

#[test]
fn the_page_has_every_bound() {
    let config = Flags::parse_from(["mettled"]).config().expect("defaults are valid");
    let mut page = HEAD.to_owned();
    let rows = [
        of_requests(&config),
        of_what_waits(&config.limits),
        of_the_member(&config.limits),
        of_the_state(StoreLimits::USUAL),
        of_watches(config.limits.watch),
    ];
    for (what, default, flag, beyond) in rows.into_iter().flatten() {
        let flag = if flag.is_empty() { String::new() } else { format!("`{flag}`") };
        writeln!(page, "| {what} | {default} | {flag} | {beyond} |").expect("a text takes all");
    }
    expect_test::expect_file!["../../BOUNDS.md"].assert_eq(&page);
}
