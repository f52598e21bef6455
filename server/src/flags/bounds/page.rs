//! Writes `server/BOUNDS.md`: how much a member takes at a time, and what happens beyond.

use std::fmt::Write as _;

use clap::Parser as _;

use super::size;
use super::table::{BOUNDS, Bound};
use crate::config::Config;
use crate::consensus::INFLIGHT_BYTES_MAX;
use crate::flags::Flags;
use crate::limits::{
    CHANGES_BYTES_MAX, DRAIN_TIMEOUT, FORGOTTEN_BYTES_MAX, GZIP_BYTES_MAX, INFLATED_BYTES_MAX,
    JSON_INLINE_BYTES_MAX, JSON_VALUES_MAX, LOG_BYTES_MAX, PILE_MAX, PILED_MAX,
    PROPOSALS_BYTES_MAX, RELAYED_MAX, SCAN_BYTES_MAX, SNAPSHOT_KEPT_BYTES_MAX,
};
use crate::transport::Settings;

const HEAD: &str = "# How much `mettled` takes at a time

Written from the code by a test (`src/flags/bounds/page.rs`). The simulator draws small values for most of these bounds, so
that a run of a minute meets what lies beyond. Bounds that nothing changes are constants beside their queues, and end in
`_MAX`.

Every flag is also a variable and a key of `--config-file` ([how](README.md#bounds)). `--bound-inbox-bytes` and
`--bound-ballast-bytes` take no less than `--max-request-bytes`. The ballast is at least twice `--bound-segment-bytes`.

| what | default | flag | beyond |
|---|--:|---|---|
";

const UNBOUNDED: &str = "
## What has no bound of its own

- The number of watchers and of leases ([what they take](SCALE.md)).
- The answer to a write. A transaction that writes and reads, or a deletion with `prev_kv`, is applied whatever its answer
  takes, since all members must apply alike.
- Requests that are still arriving. Each stream holds up to `--max-request-bytes`; `--max-concurrent-streams` bounds the streams.
- A message of a peer. Members trust each other to keep `--bound-append-bytes`.
";

/// What there is, how much of it, the flag that says so, and what happens with more.
type Row = (&'static str, String, String, &'static str);

fn with_flags_of_etcd(config: &Config) -> [Row; 5] {
    let streams = config.limits.client_streams;
    [
        (
            "streams of a client's connection; requests of JSON at a time",
            if streams == u32::MAX { "any".to_owned() } else { streams.to_string() },
            "`--max-concurrent-streams`".to_owned(),
            "wait",
        ),
        (
            "bytes of a request",
            size(config.max_request_bytes),
            "`--max-request-bytes`".to_owned(),
            "`etcdserver: request is too large`",
        ),
        (
            "operations of a transaction",
            config.max_txn_ops.to_string(),
            "`--max-txn-ops`".to_owned(),
            "`etcdserver: too many operations in txn request`",
        ),
        (
            "bytes that can be read in the state",
            size(config.quota_backend_bytes as usize),
            "`--quota-backend-bytes`".to_owned(),
            "`etcdserver: mvcc: database space exceeded`, until there is space and the alarm is disarmed",
        ),
        (
            "learners",
            config.learners_max.to_string(),
            "`--max-learners`".to_owned(),
            "`etcdserver: too many learner members in cluster`",
        ),
    ]
}

fn with_own_flag(bound: &Bound) -> Row {
    (bound.what, bound.usual(), format!("`--{}`, {}", bound.flag, bound.range()), bound.beyond)
}

fn constants() -> [Row; 11] {
    [
        (
            "bytes of proposals that wait for their answers",
            size(PROPOSALS_BYTES_MAX),
            String::new(),
            "`etcdserver: too many requests`",
        ),
        (
            "bytes of entries that a follower has not answered; at most half of those that may wait for a peer",
            size(INFLIGHT_BYTES_MAX),
            String::new(),
            "the next message waits for an answer",
        ),
        (
            "bytes of the log in memory that other members lack; an eighth of the state, if that is more, while a snapshot is taken",
            size(LOG_BYTES_MAX),
            String::new(),
            "the log is cut, and the member is sent a snapshot",
        ),
        (
            "bytes of a snapshot on its way that the sender keeps, for each receiver; 16 chunks at least",
            size(SNAPSHOT_KEPT_BYTES_MAX),
            String::new(),
            "the oldest chunk is forgotten; the state is read no faster than the receiver takes it",
        ),
        (
            "bytes of changes of members that wait for their turn at the leader",
            size(CHANGES_BYTES_MAX),
            String::new(),
            "they count among the entries that are not applied",
        ),
        (
            "questions about leases, of a fixed size, that a follower has passed on and the leader has not answered",
            RELAYED_MAX.to_string(),
            String::new(),
            "the next ones wait",
        ),
        (
            "renewals, of a fixed size, that are answered together with others of their stream",
            format!("{PILE_MAX} of one stream, {PILED_MAX} of all"),
            String::new(),
            "the next ones wait; a stream always has room for one",
        ),
        (
            "bytes of checksums of the changes that the last compaction has taken away, 24 for each",
            size(FORGOTTEN_BYTES_MAX),
            String::new(),
            "HashKV at the revision of that compaction covers what is left, as after a restart",
        ),
        (
            "bytes of one scan of history, for all watchers that are behind",
            size(SCAN_BYTES_MAX),
            String::new(),
            "the next scan reads on",
        ),
        (
            "bytes of an answer that a call with gzip keeps, to compress it",
            size(GZIP_BYTES_MAX),
            String::new(),
            "the answer is not compressed",
        ),
        (
            "bytes of decompressed requests whose ends have not come, on one address",
            size(INFLATED_BYTES_MAX),
            String::new(),
            "`etcdserver: too many requests`",
        ),
    ]
}

fn constants_of_connections() -> [Row; 4] {
    [
        (
            "values in one JSON request: fields and array elements at every depth; 64 for each of `--max-txn-ops`, if that is more",
            JSON_VALUES_MAX.to_string(),
            String::new(),
            "HTTP 400",
        ),
        (
            "bytes of JSON or protobuf that the gateway converts in a row on a thread that serves connections",
            size(JSON_INLINE_BYTES_MAX),
            String::new(),
            "a reader thread converts the message",
        ),
        (
            "bytes of requests that the services have not read, on one connection of a client or a peer; 1 MiB for one stream. Small DATA frames are merged, so the bytes take about 12,000 frames at most",
            size(Settings::client_api().connection_window_bytes as usize),
            String::new(),
            "flow control makes the sender wait",
        ),
        (
            "seconds that a stopping member waits for client calls in flight; watches and keep-alive streams are not waited for",
            DRAIN_TIMEOUT.as_secs().to_string(),
            String::new(),
            "the connection is closed",
        ),
    ]
}

#[test]
fn the_page_has_every_bound() {
    let config = Flags::parse_from(["mettled"]).config().expect("defaults are valid");
    let own = BOUNDS.iter().map(with_own_flag);
    let rows = with_flags_of_etcd(&config).into_iter().chain(own).chain(constants());
    let mut page = HEAD.to_owned();
    for (what, default, flag, beyond) in rows.chain(constants_of_connections()) {
        writeln!(page, "| {what} | {default} | {flag} | {beyond} |").expect("a text takes all");
    }
    page += UNBOUNDED;
    expect_test::expect_file!["../../../BOUNDS.md"].assert_eq(&page);
}
