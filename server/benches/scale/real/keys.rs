//! Measures one member with many small keys: memory, pagination, puts during lists, an unlimited range, and restarts.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;
use rustix::process::Signal;

use super::load::{Load, Pace};
use super::rows::{MIB, Rows, mib, ms, seconds};
use crate::members::calls::{self, expect_ok};
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const LIMITS: &str = "above `--quota-backend-bytes` (2 GiB by default, raised here), writes are rejected \
with `etcdserver: mvcc: database space exceeded`. Once clients have 256 MiB of unread responses, a range request \
waits and then fails with `etcdserver: too many requests`. A range larger than that limit runs alone.";

const VALUE_BYTES: usize = 256;
const PAGE: u64 = 500;
const LISTERS: usize = 16;
/// Half of etcd's memory use with a million keys.
const MEMORY_TARGET: u64 = 283 * MIB;

/// Runs this part. `stride` determines the order in which the keys are written.
pub(crate) async fn measure(setup: &Setup, keys: u64, stride: u64, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "keys", 1).await;
    let took = data::fill(cluster.channel(0), keys, VALUE_BYTES, stride).await;
    let order = if stride == 1 { "key" } else { "scrambled" };
    let description =
        format!("{keys} keys of 256 B on one member, in {order} order, 128 per transaction");
    rows.record("keys", &description, &format!("written in {}", seconds(took)));
    memory(&cluster, "5 s after the fill", rows).await;
    // The puts run before the page reads, so that the pinned revision is in the past.
    let pinned = calls::revision(cluster.channel(0)).await.unwrap();
    rows.attempt("puts during lists", puts_during_lists(&cluster, keys, rows)).await;
    for (limit, micros) in [(PAGE, 1_000), (1, 200)] {
        let target = Duration::from_micros(micros);
        rows.attempt("CPU per page", pages(&cluster, keys, limit, pinned, target, rows)).await;
    }
    rows.attempt("range without a limit", everything(&cluster, keys, rows)).await;
    for (signal, name) in [(Signal::TERM, "SIGTERM"), (Signal::KILL, "SIGKILL")] {
        rows.attempt("restart", restarts(&mut cluster, keys, signal, name, rows)).await;
    }
    memory(&cluster, "5 s after a restart", rows).await;
}

async fn memory(cluster: &Cluster, when: &str, rows: &Rows) {
    let bytes = cluster.idle_memory().await;
    rows.record_with_target(
        "idle memory",
        when,
        &mib(bytes),
        &mib(MEMORY_TARGET),
        bytes <= MEMORY_TARGET,
    );
}

/// Reads and checks the page that starts at key `from`. Returns the current revision.
async fn page(kv: &mut KvClient<Channel>, keys: u64, from: u64, limit: u64, revision: i64) -> i64 {
    let request = pb::RangeRequest { limit: limit as i64, revision, ..data::range_from(from) };
    let page = expect_ok(kv.range(request)).await;
    assert_eq!(page.count as u64, keys - from, "the page's `count` field");
    assert_eq!(page.kvs.len() as u64, limit.min(keys - from), "number of keys in the page");
    assert_eq!(page.kvs[0].key, data::key(from), "first key of the page");
    assert!(
        page.kvs.iter().all(|kv| kv.value.len() == VALUE_BYTES),
        "a value has the wrong length"
    );
    page.header.unwrap().revision
}

async fn pages(
    cluster: &Cluster,
    keys: u64,
    limit: u64,
    pinned: i64,
    target: Duration,
    rows: &Rows,
) {
    let mut kv = KvClient::new(cluster.channel(0));
    let process = cluster.process(0);
    let (before, began) = (process.cpu(), Instant::now());
    let mut requests = 0_u32;
    while began.elapsed() < Duration::from_secs(5) {
        page(&mut kv, keys, data::random_below(keys - limit), limit, pinned).await;
        requests += 1;
    }
    let cpu = process.cpu().saturating_sub(before) / requests;
    let dimension = format!("CPU per page with limit {limit}, including the count");
    let description = format!(
        "{requests} requests from one client, with random start keys and a pinned revision"
    );
    let measured = format!("{:.3} ms", cpu.as_secs_f64() * 1e3);
    rows.record_with_target(&dimension, &description, &measured, &ms(target), cpu <= target);
}

/// Lists all keys repeatedly until `end`, pinning each list to its first page's revision. Returns the page count.
async fn list(channel: Channel, keys: u64, end: Instant) -> u64 {
    let mut kv = KvClient::new(channel);
    let (mut pages, mut from, mut pinned) = (0, 0, 0);
    while Instant::now() < end {
        let revision = page(&mut kv, keys, from, PAGE, pinned).await;
        if from == 0 {
            pinned = revision;
        }
        pages += 1;
        from += PAGE;
        if from >= keys {
            (from, pinned) = (0, 0);
        }
    }
    pages
}

async fn puts_during_lists(cluster: &Cluster, keys: u64, rows: &Rows) {
    let duration = Duration::from_secs(20);
    let load = Load { pace: Pace::PerSecond(200), keys, value_bytes: VALUE_BYTES };
    let idle = load.run(cluster, duration).await.figures();
    rows.record("puts, baseline", "one client, 200/s (open loop) for 20 s", &idle.to_string());
    let (running, end) = (load.start(cluster, 0), Instant::now() + duration);
    let listers = (0..LISTERS).map(|_| list(cluster.channel(0), keys, end));
    let pages: u64 = join_all(listers).await.into_iter().sum();
    let (measured, met) = running.finish().await.figures().against(&idle, 2.0);
    let rate = pages / duration.as_secs();
    let description =
        format!("same load, while 16 clients list all keys in pages of 500 ({rate} pages/s)");
    rows.record_with_target(
        "puts during lists",
        &description,
        &measured,
        "2x the baseline p99",
        met,
    );
}

async fn everything(cluster: &Cluster, keys: u64, rows: &Rows) {
    let mut kv = KvClient::new(cluster.channel(0)).max_decoding_message_size(usize::MAX);
    let (before, process) = (cluster.idle_memory().await, cluster.process(0));
    process.reset_peak();
    let began = Instant::now();
    let all = expect_ok(kv.range(data::range_from(0))).await;
    let (took, more) = (began.elapsed(), process.peak().saturating_sub(before));
    assert_eq!(
        (all.kvs.len() as u64, all.count as u64),
        (keys, keys),
        "number of keys returned, and `count`"
    );
    assert!(all.kvs.iter().all(|kv| kv.value.len() == VALUE_BYTES), "a value has the wrong length");
    let description = format!("{} of values in one response", mib(keys * VALUE_BYTES as u64));
    let measured = format!("peak {} above {}; {}", mib(more), mib(before), seconds(took));
    rows.record_with_target(
        "range without a limit",
        &description,
        &measured,
        "50 MiB above idle",
        more <= 50 * MIB,
    );
}

async fn restarts(cluster: &mut Cluster, keys: u64, signal: Signal, name: &str, rows: &Rows) {
    let load = Load { pace: Pace::PerSecond(200), keys, value_bytes: VALUE_BYTES };
    let mut times = Vec::new();
    for _ in 0..3 {
        // Stop the member while its latest writes may be only in the WAL.
        load.run(cluster, Duration::from_secs(1)).await;
        times.push(cluster.restart(0, signal).await);
        assert_eq!(data::count(cluster.channel(0)).await, keys, "key count after a restart");
    }
    times.sort_unstable();
    let description =
        "after 1 s of puts, from process start to the first linearizable read; median of 3";
    let measured = format!("{} (max {})", seconds(times[1]), seconds(times[2]));
    let met = times[1] <= Duration::from_secs(1);
    rows.record_with_target(&format!("restart after {name}"), description, &measured, "1 s", met);
}
