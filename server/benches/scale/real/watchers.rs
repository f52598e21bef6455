//! Measures one member with 100,000 watchers, with 1,000 watchers on one key, and with watchers that never read.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb as pb;
use tokio::runtime::Runtime;

use super::load::{Load, Pace, Puts, own_thread};
use super::rows::{Rows, mib, ms, seconds};
use super::streams::{Events, follow};
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;
use crate::members::latencies::Latencies;
use crate::members::watching::WatchStream;

pub(crate) const LIMITS: &str = "when 128 responses or 1 MiB are queued for a stream, its watchers become unsynced, \
and catch up from history as the queue drains. When 64 MiB are queued across all streams, each stream gets one small \
response at a time. Connections above the file descriptor limit minus 150 wait.";

const WATCHERS: usize = 100_000;
const CONNECTIONS: usize = 100;
const PREFIXES: usize = 10_000;
const SLOW_READERS: usize = 300;

/// A separate runtime for the slow readers, so that they cannot delay the measured watcher on the client side.
static SLOW: LazyLock<Runtime> = LazyLock::new(own_thread);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    rows.attempt("watchers", many(setup, rows)).await;
    rows.attempt("watchers on one key", one_key(setup, rows)).await;
    rows.attempt("slow readers", slow_readers(setup, rows)).await;
}

/// Returns a request that watches 16 keys, which differ only in their last hex digit.
fn of_prefix(number: usize) -> pb::WatchCreateRequest {
    let prefix = format!("{}{number:07x}", data::PREFIX).into_bytes();
    let mut end = prefix.clone();
    *end.last_mut().unwrap() += 1;
    pb::WatchCreateRequest { key: prefix.into(), range_end: end.into(), ..Default::default() }
}

fn of_everything() -> pb::WatchCreateRequest {
    let (key, range_end) = (data::PREFIX.into(), data::END.into());
    pb::WatchCreateRequest { key, range_end, ..Default::default() }
}

/// Adds a row that checks that every expected event arrived.
fn record_count(dimension: &str, description: &str, events: &Events, rows: &Rows) {
    let measured = format!("{} of {}", events.count, events.due);
    rows.record_with_target(
        dimension,
        description,
        &measured,
        "all",
        events.count == events.due && events.due > 0,
    );
}

async fn many(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "watchers", 1).await;
    let duration = Duration::from_secs(10);
    let load = Load { pace: Pace::PerSecond(500), keys: 16 * PREFIXES as u64, value_bytes: 256 };
    let alone = load.run(&cluster, duration).await.figures();
    rows.record("puts, no watchers", "256 B, 500/s for 10 s", &alone.to_string());
    let before = cluster.idle_memory().await;
    let began = Instant::now();
    let mut streams = Vec::new();
    let share = WATCHERS / CONNECTIONS;
    for first in (0..WATCHERS).step_by(share) {
        let watchers = (first..first + share).map(|number| of_prefix(number % PREFIXES)).collect();
        streams.push(WatchStream::open(cluster.channel(0), watchers).await);
    }
    let took = seconds(began.elapsed());
    let memory = mib(cluster.idle_memory().await);
    let measured = format!("created in {took}; memory {memory} (from {})", mib(before));
    rows.record("watchers", "100,000 on 100 connections, over 10,000 prefixes", &measured);
    let (puts, events) = follow(&cluster, &mut streams, load, duration, WATCHERS / PREFIXES).await;
    rows.record("puts with these watchers", "same load", &puts.figures().to_string());
    record_count("events delivered", "10 watchers per put", &events, rows);
}

async fn one_key(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "one-key", 1).await;
    let watcher = pb::WatchCreateRequest { key: data::key(0), ..Default::default() };
    let mut streams = Vec::new();
    for _ in 0..10 {
        streams.push(WatchStream::open(cluster.channel(0), vec![watcher.clone(); 100]).await);
    }
    let load = Load { pace: Pace::Clients(1), keys: 1, value_bytes: 256 };
    let process = cluster.process(0);
    let (before, began) = (process.cpu(), Instant::now());
    let (_, events) = follow(&cluster, &mut streams, load, Duration::from_secs(5), 1_000).await;
    let rate = events.count as f64 / began.elapsed().as_secs_f64();
    let cpu = process.cpu().saturating_sub(before).as_secs_f64() * 1e6 / events.count as f64;
    let description =
        "1,000 on 10 connections; one client puts 256 B for 5 s; until the last event";
    let measured = format!("{rate:.0} events/s; {cpu:.2} µs of CPU per event, including the puts");
    rows.record("watchers on one key", description, &measured);
    record_count("events delivered on one key", "1,000 watchers per put", &events, rows);
}

/// A client that never reads still receives data until its 2 MiB HTTP/2 window is full. Until then it costs as much CPU
/// as a client that reads, so the first seconds are reported separately.
async fn slow_readers(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "slow-readers", 1).await;
    let duration = Duration::from_secs(20);
    let load = Load { pace: Pace::PerSecond(1_000), keys: 10_000, value_bytes: 4096 };
    let process = cluster.process(0);
    let mut reader = [WatchStream::open(cluster.channel(0), vec![of_everything()]).await];
    let (puts, events) = follow(&cluster, &mut reader, load, duration, 1).await;
    let measured = format!("{}; peak memory {}", puts.figures(), mib(process.peak()));
    rows.record("puts, no slow readers", "4 KiB, 1,000/s for 20 s", &measured);
    let description = "one reading watcher on all keys; from a put's response to its event";
    record_delays("event latency, no slow readers", description, &puts, &events, rows);
    let mut slow = Vec::new();
    for _ in 0..SLOW_READERS {
        let opened = SLOW.spawn(WatchStream::open(cluster.channel(0), vec![of_everything()]));
        slow.push(opened.await.unwrap());
    }
    process.reset_peak();
    let filling = "300 connections watch all keys and never read; the first 5 s, while 600 MiB of HTTP/2 windows fill";
    let phases =
        [("filling", filling, Duration::from_secs(5)), ("stalled", "the next 20 s", duration)];
    for (phase, description, duration) in phases {
        let (puts, events) = follow(&cluster, &mut reader, load, duration, 1).await;
        let measured = format!("{}; peak memory {}", puts.figures(), mib(process.peak()));
        rows.record(&format!("puts, slow readers {phase}"), description, &measured);
        record_delays(
            &format!("event latency, slow readers {phase}"),
            "same watcher",
            &puts,
            &events,
            rows,
        );
    }
}

/// Adds a row with one watcher's event latency, and checks that each event arrived exactly once.
fn record_delays(dimension: &str, description: &str, puts: &Puts, events: &Events, rows: &Rows) {
    let delays: Vec<Duration> = puts
        .acknowledged()
        .into_iter()
        .filter_map(|(revision, completed)| {
            Some(events.arrivals.get(&revision)?.saturating_duration_since(completed))
        })
        .collect();
    assert!(!delays.is_empty(), "the reading watcher received no events");
    let received = delays.len();
    let delays = Latencies::of(delays);
    let (p99, longest) = (ms(delays.p99), ms(delays.longest));
    let measured = format!("{received} of {} events; p99 {p99}, max {longest}", events.due);
    let met = received == events.due && events.count == received;
    rows.record_with_target(dimension, description, &measured, "every event exactly once", met);
}
