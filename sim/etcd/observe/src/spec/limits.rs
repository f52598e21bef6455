//! How the simulator draws each limit of the server. A test of the harness compares this table with the server's own.

use std::collections::BTreeMap;

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{ClientFault, Fault};
use mettle_scenarios::settings::wide;
use mettle_world::stream::Streams;

use Drawn::{Key, Never, Threshold, Within};

const KIB: u64 = 1 << 10;

/// Maximum number of writes that one fault has in flight.
pub const FAULT_WRITES_MAX: u16 = mettle_scenarios::kinds::shipped::WRITE_BURST.concurrent_calls;

/// The most requests of one stream that the server takes in one batch.
pub const PILE_MAX: usize = 64;

/// The longest name of a user or a role.
pub const AUTH_NAME_BYTES_MAX: usize = 1024;

/// With authentication, each keep-alive of a batch may wait for a read index.
const BATCH: u64 = PILE_MAX as u64;

/// Where a limit gets its value.
pub enum Drawn {
    /// From this key of `[limits]`.
    Key(&'static str),
    /// From `threshold!`, at its place of use.
    Threshold,
    /// From this inclusive range, in which the server must keep all its promises under the run's load.
    Within(fn(&Plan) -> Option<(u64, u64)>),
    /// It keeps one value, for this reason.
    Never(&'static str),
}

const REJECTS: &str = "less would reject calls that must be served";
const BLOCKS: &str = "less would block calls that must be served";
const PART_OF_API: &str = "part of the API";

/// Each limit, by the name of its flag or constant.
pub const LIMITS: &[(&str, Drawn)] = &[
    ("max-txn-ops", Within(|_| Some((8, 40)))),
    // Directed tests write up to 64 KiB.
    (
        "max-request-bytes",
        Within(|plan| (longest_value(plan) <= 64 * KIB).then_some((66 * KIB, 80 * KIB))),
    ),
    ("max-concurrent-streams", Never(BLOCKS)),
    ("bound-client-connections", Never(BLOCKS)),
    ("bound-slow-client-seconds", Key("slow_client_s")),
    // These three reject calls. They leave just enough room for the workload, so that a leak shows.
    (
        "bound-reads-bytes",
        Within(|plan| {
            concurrent_calls(plan).map(|it| {
                (2 * KIB * it + compared_bytes(plan), 3 * KIB * it + compared_bytes(plan))
            })
        }),
    ),
    (
        "bound-waiting-reads",
        // Any call, even a write, may wait for a read index before it is authorized.
        Within(|plan| {
            let calls = concurrent_calls(plan)? + calls_of_faults(plan) + BATCH;
            Some((calls, calls + 16))
        }),
    ),
    (
        "bound-inbox-bytes",
        Within(|plan| (longest_value(plan) <= 8 * KIB).then_some((1536 * KIB, 2048 * KIB))),
    ),
    ("bound-pages-percent", Within(|_| Some((5, 100)))),
    // A client that is cut off keeps its share for seconds, unless the response fits its flow control window.
    (
        "bound-answers-bytes",
        Within(|plan| {
            (plan.traffic.keys * longest_value(plan) <= 32 * KIB).then_some((256, 16 * KIB))
        }),
    ),
    ("bound-waiting-proposals", Key("waiting_proposals")),
    ("bound-arbiter-log-bytes", Never("its alarm refuses the writes of every workload")),
    ("bound-unapplied-bytes", Key("unapplied_bytes")),
    ("bound-inbox-events", Key("inbox_events")),
    ("bound-turn-events", Key("turn_events")),
    ("bound-append-bytes", Key("append_bytes")),
    ("bound-inflight-appends", Key("inflight_appends")),
    ("bound-outbox-messages", Key("outbox_messages")),
    ("bound-outbox-bytes", Key("outbox_bytes")),
    ("bound-wal-batch-bytes", Key("wal_batch_bytes")),
    ("bound-wal-buffer-bytes", Key("wal_buffer_bytes")),
    ("bound-wal-spare-segments", Key("wal_spare_segments")),
    ("bound-ballast-bytes", Never("always at its minimum")),
    ("bound-compaction-records", Key("compaction_step")),
    ("bound-snapshot-chunk-bytes", Key("chunk_bytes")),
    ("bound-values-bytes", Key("values_bytes")),
    ("bound-unstored-bytes", Key("unstored_bytes")),
    ("bound-segment-bytes", Key("unstored_bytes")),
    ("bound-redb-cache-bytes", Within(|_| Some((64 * KIB, 512 * KIB)))),
    ("bound-watch-stream-responses", Key("stream_responses")),
    ("bound-watch-stream-bytes", Within(|_| Some((64, 8 * KIB)))),
    ("bound-watch-waiting-bytes", Key("streams_bytes")),
    ("bound-watch-fragment-bytes", Within(|_| Some((16, 512)))),
    // Below `response_bytes`, so that a few short values take several chunks too.
    ("bound-response-bytes", Within(|plan| (plan.traffic.keys <= 100).then_some((128, KIB)))),
    ("bound-watch-scan-changes", Key("scan_changes")),
    ("bound-watch-sync-watchers", Key("sync_watchers")),
    ("bound-watch-recent-bytes", Key("recent_bytes")),
    ("GZIP_BYTES_MAX", Threshold),
    ("RELAYED_MAX", Threshold),
    ("TOKENS_MAX", Threshold),
    ("FORGOTTEN_BYTES_MAX", Threshold),
    ("SCAN_BYTES_MAX", Threshold),
    ("APPLIED_BYTES_MAX", Threshold),
    ("EVENTS_BYTES_MAX", Threshold),
    ("RESPONSE_BYTES_MAX", Never("the epilogue's `wide_requests` exceeds it")),
    ("JSON_INLINE_BYTES_MAX", Threshold),
    ("PILE_MAX", Never("clients exceed the default")),
    ("PILED_MAX", Never(BLOCKS)),
    ("LEASES_ASKED_MAX", Never(BLOCKS)),
    ("CHANGES_BYTES_MAX", Never(BLOCKS)),
    ("PROPOSALS_BYTES_MAX", Never(REJECTS)),
    ("INFLATED_BYTES_MAX", Never(REJECTS)),
    ("PASSWORDS_QUEUED_MAX", Never(REJECTS)),
    ("CONTENDERS_MAX", Never(REJECTS)),
    ("EVICTED_TOKENS_KEPT", Never(REJECTS)),
    ("DRAIN_TIMEOUT", Never(REJECTS)),
    ("LOG_BYTES_MAX", Never("a check requires the log to be kept for a follower")),
    ("SNAPSHOT_KEPT_BYTES_MAX", Never("it must exceed what a connection holds")),
    ("POLICY_BYTES_MAX", Never(PART_OF_API)),
    ("AUTH_NAME_BYTES_MAX", Never(PART_OF_API)),
    ("TOKEN_BYTES_MAX", Never(PART_OF_API)),
    ("JSON_VALUES_MAX", Never(PART_OF_API)),
    ("JSON_VALUES_PER_OP", Never(PART_OF_API)),
    ("RESERVED_DESCRIPTORS", Never("file descriptors are not simulated")),
];

/// The limits that an ordinary probe or an error shows as reached, instead of `at_limit!`.
pub const PROBES: &[(&str, &str)] = &[
    ("max-txn-ops", "etcdserver: too many operations in txn request"),
    ("max-request-bytes", "etcdserver: request is too large"),
    ("bound-slow-client-seconds", "refused a request that came too slowly"),
    ("bound-unapplied-bytes", "append dropped, storage is behind"),
    ("bound-inbox-events", "event loop found its inbox full"),
    ("bound-turn-events", "event loop reached its batch limit"),
    ("bound-inflight-appends", "consensus full window opened by a heartbeat"),
    ("bound-wal-buffer-bytes", "wal buffer written out early"),
    ("bound-ballast-bytes", "disk full, ballast released"),
    ("bound-compaction-records", "compaction takes another step"),
    ("bound-snapshot-chunk-bytes", "snapshot takes another chunk"),
    ("bound-unstored-bytes", "batch exceeds the limit of unflushed bytes"),
    ("bound-watch-waiting-bytes", "watchers are given one response at a time"),
];

/// Draws the lowered values of the limits that have a range. Only a run with edge cases has any.
pub(crate) fn draw(plan: &Plan, salt: u64) -> BTreeMap<&'static str, usize> {
    let lowered = |(name, drawn): &(&'static str, Drawn)| {
        let Within(range) = drawn else { return None };
        let mut stream = Streams::new(plan.seed).open(&format!("limit {name}"), salt, 0);
        let is_lowered =
            plan.traffic.weights.edge_cases && stream.below(1000) < plan.limits.thresholds_permille;
        let (least, most) = range(plan).filter(|_| is_lowered)?;
        Some((*name, wide(least, most, |low, high| stream.between(low, high)) as usize))
    };
    LIMITS.iter().filter_map(lowered).collect()
}

/// Returns the largest size of a workload's value, with room for its key and revisions.
fn longest_value(plan: &Plan) -> u64 {
    let values = &plan.traffic.values;
    let of_overloads = plan.faults.iter().map(|planned| match planned.fault {
        Fault::Client(ClientFault::Overload { bytes, .. }) => bytes.into(),
        _ => 0,
    });
    64 + of_overloads
        .fold(if values.large_permille > 0 { KIB * KIB } else { values.most }, u64::max)
}

/// Returns the room that read-only transactions need for the values that they compare.
fn compared_bytes(plan: &Plan) -> u64 {
    8 * longest_value(plan)
}

/// Returns a bound on the calls in flight, with room for the clients of other workloads. An open loop has none.
fn concurrent_calls(plan: &Plan) -> Option<u64> {
    (plan.traffic.rate == 0).then_some(plan.traffic.clients * plan.traffic.depth.max(1) + 48)
}

/// Returns room for the calls that faults add to the workload's. Triggers can make any of them overlap.
fn calls_of_faults(plan: &Plan) -> u64 {
    let calls = plan.faults.iter().map(|planned| match &planned.fault {
        Fault::Client(ClientFault::Overload { .. }) => FAULT_WRITES_MAX,
        Fault::Named(action) => action.concurrent_calls(),
        _ => 0,
    });
    calls.map(u64::from).sum()
}
