//! One member with watchers: very many, many of one key, and some that never read.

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
use crate::members::watching::Watching;

pub(crate) const BEYOND: &str = "when 128 responses or 1 MiB wait for a stream, its watchers are behind, and read \
history when there is room. When 64 MiB wait for all streams together, a stream is given one small response at a time. \
Connections beyond the descriptors of the process, less 150, wait.";

const WATCHERS: usize = 100_000;
const CONNECTIONS: usize = 100;
const PREFIXES: usize = 10_000;
const SLOW_READERS: usize = 300;

/// The thread of the slow readers. On one thread with them, the watcher that reads would wait in the client.
static SLOW: LazyLock<Runtime> = LazyLock::new(own_thread);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    rows.attempt("watchers", many(setup, rows)).await;
    rows.attempt("watchers of one key", one_key(setup, rows)).await;
    rows.attempt("slow readers", slow_readers(setup, rows)).await;
}

/// A watcher of the 16 keys that differ only in their last digit.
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

/// A row on whether all events came.
fn judge_count(dimension: &str, tried: &str, events: &Events, rows: &Rows) {
    let measured = format!("{} of {}", events.count, events.due);
    rows.judge(dimension, tried, &measured, "all", events.count == events.due && events.due > 0);
}

async fn many(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "watchers", 1).await;
    let duration = Duration::from_secs(10);
    let load = Load { pace: Pace::PerSecond(500), keys: 16 * PREFIXES as u64, value_bytes: 256 };
    let alone = load.run(&cluster, duration).await.figures();
    rows.tell("puts, no watchers", "256 B, 500 a second for 10 s", &alone.to_string());
    let before = cluster.memory_at_rest().await;
    let began = Instant::now();
    let mut streams = Vec::new();
    let share = WATCHERS / CONNECTIONS;
    for first in (0..WATCHERS).step_by(share) {
        let watchers = (first..first + share).map(|number| of_prefix(number % PREFIXES)).collect();
        streams.push(Watching::open(cluster.channel(0), watchers).await);
    }
    let took = seconds(began.elapsed());
    let memory = mib(cluster.memory_at_rest().await);
    let measured = format!("made in {took}; {memory} of memory, {} before", mib(before));
    rows.tell("watchers", "100,000 on 100 connections, over 10,000 prefixes", &measured);
    let (puts, events) = follow(&cluster, &mut streams, load, duration, WATCHERS / PREFIXES).await;
    rows.tell("puts with these watchers", "as without them", &puts.figures().to_string());
    judge_count("events of these watchers", "ten watchers for each put", &events, rows);
}

async fn one_key(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "one-key", 1).await;
    let watcher = pb::WatchCreateRequest { key: data::key(0), ..Default::default() };
    let mut streams = Vec::new();
    for _ in 0..10 {
        streams.push(Watching::open(cluster.channel(0), vec![watcher.clone(); 100]).await);
    }
    let load = Load { pace: Pace::Clients(1), keys: 1, value_bytes: 256 };
    let process = cluster.process(0);
    let (before, began) = (process.cpu(), Instant::now());
    let (_, events) = follow(&cluster, &mut streams, load, Duration::from_secs(5), 1_000).await;
    let rate = events.count as f64 / began.elapsed().as_secs_f64();
    let cpu = process.cpu().saturating_sub(before).as_secs_f64() * 1e6 / events.count as f64;
    let tried = "1,000 on 10 connections; one client puts 256 B for 5 s; until the last event";
    let measured = format!("{rate:.0} events a second; {cpu:.2} µs of CPU an event, with the puts");
    rows.tell("watchers of one key", tried, &measured);
    judge_count("events of one key", "1,000 for each put", &events, rows);
}

/// A client that does not read still takes what its windows hold: 2 MiB here. Until then the server cannot tell it from
/// one that reads, and all share the processors. So the first seconds have rows of their own.
async fn slow_readers(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "slow-readers", 1).await;
    let duration = Duration::from_secs(20);
    let load = Load { pace: Pace::PerSecond(1_000), keys: 10_000, value_bytes: 4096 };
    let process = cluster.process(0);
    let mut reader = [Watching::open(cluster.channel(0), vec![of_everything()]).await];
    let (puts, events) = follow(&cluster, &mut reader, load, duration, 1).await;
    let measured = format!("{}; peak of memory {}", puts.figures(), mib(process.peak()));
    rows.tell("puts, no slow readers", "4 KiB, 1,000 a second for 20 s", &measured);
    let tried = "one watcher of everything, which reads; from a put's answer to its event";
    judge_delays("a watcher, no slow readers", tried, &puts, &events, rows);
    let mut slow = Vec::new();
    for _ in 0..SLOW_READERS {
        let opened = SLOW.spawn(Watching::open(cluster.channel(0), vec![of_everything()]));
        slow.push(opened.await.unwrap());
    }
    process.forget_peak();
    let filling = "300 connections watch everything and never read; the first 5 s, in which their windows take 600 MiB";
    let phases =
        [("filling", filling, Duration::from_secs(5)), ("stalled", "the next 20 s", duration)];
    for (phase, tried, duration) in phases {
        let (puts, events) = follow(&cluster, &mut reader, load, duration, 1).await;
        let measured = format!("{}; peak of memory {}", puts.figures(), mib(process.peak()));
        rows.tell(&format!("puts, slow readers {phase}"), tried, &measured);
        judge_delays(&format!("a watcher, slow readers {phase}"), "the same", &puts, &events, rows);
    }
}

/// A row on how late the events of one watcher came, and whether all did.
fn judge_delays(dimension: &str, tried: &str, puts: &Puts, events: &Events, rows: &Rows) {
    let delays: Vec<Duration> = puts
        .acknowledged()
        .into_iter()
        .filter_map(|(revision, answered)| {
            Some(events.arrivals.get(&revision)?.saturating_duration_since(answered))
        })
        .collect();
    assert!(!delays.is_empty(), "the watcher that reads got no event");
    let came = delays.len();
    let delays = Latencies::of(delays);
    let (p99, longest) = (ms(delays.p99), ms(delays.longest));
    let measured = format!("{came} of {} events; p99 {p99}, longest {longest}", events.due);
    let met = came == events.due && events.count == came;
    rows.judge(dimension, tried, &measured, "every event, once", met);
}
