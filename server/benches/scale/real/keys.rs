//! One member with many small keys: memory, pages, puts beside lists, one long answer, restart.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;
use rustix::process::Signal;

use super::load::{Load, Pace};
use super::rows::{MIB, Rows, mib, ms, seconds};
use crate::members::calls::{self, answer};
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const BEYOND: &str = "above `--quota-backend-bytes` (2 GiB by default, raised here) writes are refused with \
`etcdserver: mvcc: database space exceeded`. When clients have not taken 256 MiB of answers, a range waits and then gets \
`etcdserver: too many requests`; a range that is larger than that runs alone.";

const VALUE_BYTES: usize = 256;
const PAGE: u64 = 500;
const LISTERS: usize = 16;
/// Half of what etcd takes for a million keys.
const MEMORY_BAR: u64 = 283 * MIB;

/// The keys are written in the order that the stride gives.
pub(crate) async fn measure(setup: &Setup, keys: u64, stride: u64, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "keys", 1).await;
    let took = data::fill(cluster.channel(0), keys, VALUE_BYTES, stride).await;
    let order = if stride == 1 { "their" } else { "a scrambled" };
    let tried = format!("{keys} of 256 B on one member, in {order} order, 128 a transaction");
    rows.tell("keys", &tried, &format!("written in {}", seconds(took)));
    memory(&cluster, "5 s after the fill", rows).await;
    // The puts come before the pages, so that the pinned revision lies in the past.
    let pinned = calls::revision(cluster.channel(0)).await.unwrap();
    rows.attempt("puts beside lists", puts_beside_lists(&cluster, keys, rows)).await;
    for (limit, micros) in [(PAGE, 1_000), (1, 200)] {
        let bar = Duration::from_micros(micros);
        rows.attempt("CPU of a page", pages(&cluster, keys, limit, pinned, bar, rows)).await;
    }
    rows.attempt("range without a limit", everything(&cluster, keys, rows)).await;
    for (signal, name) in [(Signal::TERM, "SIGTERM"), (Signal::KILL, "SIGKILL")] {
        rows.attempt("restart", restarts(&mut cluster, keys, signal, name, rows)).await;
    }
    memory(&cluster, "5 s after a restart", rows).await;
}

async fn memory(cluster: &Cluster, when: &str, rows: &Rows) {
    let bytes = cluster.memory_at_rest().await;
    rows.judge("memory at rest", when, &mib(bytes), &mib(MEMORY_BAR), bytes <= MEMORY_BAR);
}

/// Reads and checks the page from a key on; answers the current revision.
async fn page(kv: &mut KvClient<Channel>, keys: u64, from: u64, limit: u64, revision: i64) -> i64 {
    let request = pb::RangeRequest { limit: limit as i64, revision, ..data::range_from(from) };
    let page = answer(kv.range(request)).await;
    assert_eq!(page.count as u64, keys - from, "count of a page");
    assert_eq!(page.kvs.len() as u64, limit.min(keys - from), "length of a page");
    assert_eq!(page.kvs[0].key, data::key(from), "first key of a page");
    assert!(page.kvs.iter().all(|kv| kv.value.len() == VALUE_BYTES), "a value is not whole");
    page.header.unwrap().revision
}

async fn pages(cluster: &Cluster, keys: u64, limit: u64, pinned: i64, bar: Duration, rows: &Rows) {
    let mut kv = KvClient::new(cluster.channel(0));
    let process = cluster.process(0);
    let (before, began) = (process.cpu(), Instant::now());
    let mut asked = 0_u32;
    while began.elapsed() < Duration::from_secs(5) {
        page(&mut kv, keys, data::random_below(keys - limit), limit, pinned).await;
        asked += 1;
    }
    let cpu = process.cpu().saturating_sub(before) / asked;
    let dimension = format!("CPU of a page of {limit}, with its count");
    let tried = format!("{asked} calls of one client, at random starts and a pinned revision");
    let measured = format!("{:.3} ms", cpu.as_secs_f64() * 1e3);
    rows.judge(&dimension, &tried, &measured, &ms(bar), cpu <= bar);
}

/// Lists everything again and again, each time at the revision of the first page; answers how many pages came.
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

async fn puts_beside_lists(cluster: &Cluster, keys: u64, rows: &Rows) {
    let duration = Duration::from_secs(20);
    let load = Load { pace: Pace::PerSecond(200), keys, value_bytes: VALUE_BYTES };
    let idle = load.run(cluster, duration).await.figures();
    rows.tell("puts, idle", "one client, 200 a second (open loop) for 20 s", &idle.to_string());
    let (running, end) = (load.start(cluster, 0), Instant::now() + duration);
    let listers = (0..LISTERS).map(|_| list(cluster.channel(0), keys, end));
    let pages: u64 = join_all(listers).await.into_iter().sum();
    let (measured, met) = running.finish().await.figures().against(&idle, 2.0);
    let rate = pages / duration.as_secs();
    let tried = format!("the same, while 16 clients list everything: {rate} pages of 500 a second");
    rows.judge("puts beside lists", &tried, &measured, "2x the idle p99", met);
}

async fn everything(cluster: &Cluster, keys: u64, rows: &Rows) {
    let mut kv = KvClient::new(cluster.channel(0)).max_decoding_message_size(usize::MAX);
    let (before, process) = (cluster.memory_at_rest().await, cluster.process(0));
    process.forget_peak();
    let began = Instant::now();
    let all = answer(kv.range(data::range_from(0))).await;
    let (took, more) = (began.elapsed(), process.peak().saturating_sub(before));
    assert_eq!((all.kvs.len() as u64, all.count as u64), (keys, keys), "length and count");
    assert!(all.kvs.iter().all(|kv| kv.value.len() == VALUE_BYTES), "a value is not whole");
    let tried = format!("{} of values in one answer", mib(keys * VALUE_BYTES as u64));
    let measured = format!("peak {} above {}; {}", mib(more), mib(before), seconds(took));
    rows.judge("range without a limit", &tried, &measured, "50 MiB more", more <= 50 * MIB);
}

async fn restarts(cluster: &mut Cluster, keys: u64, signal: Signal, name: &str, rows: &Rows) {
    let load = Load { pace: Pace::PerSecond(200), keys, value_bytes: VALUE_BYTES };
    let mut times = Vec::new();
    for _ in 0..3 {
        // The member is ended with writes that only its log may have.
        load.run(cluster, Duration::from_secs(1)).await;
        times.push(cluster.restart(0, signal).await);
        assert_eq!(data::count(cluster.channel(0)).await, keys, "keys after a restart");
    }
    times.sort_unstable();
    let tried = "after a second of puts, from exec to the first linearizable read; median of 3";
    let measured = format!("{} (longest {})", seconds(times[1]), seconds(times[2]));
    let met = times[1] <= Duration::from_secs(1);
    rows.judge(&format!("restart after {name}"), tried, &measured, "1 s", met);
}
