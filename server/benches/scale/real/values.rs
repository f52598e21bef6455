//! Three members and the longest values, while a follower is paused: the memory of each.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, mb, seconds};
use crate::members::calls::{self, PATIENCE};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const BEYOND: &str = "a request above `--max-request-bytes` (1536 KiB) gets `etcdserver: request is too \
large`. With 64 MiB of entries that are not applied, a leader lets proposals wait and a follower takes no entries. When \
32 MiB wait for a peer on a connection, a message is dropped, and said anew when it matters.";

/// The longest request, less room for the key and the rest.
const VALUE_BYTES: usize = 1535 * 1024;
const DURATION: Duration = Duration::from_mins(1);
const COMPACT_EVERY: Duration = Duration::from_secs(5);
const MEMORY_BAR: u64 = 512_000_000;

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "values", 3).await;
    let leader = cluster.leader().await;
    let (follower, paused) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.signal(paused, Signal::STOP);
    rows.attempt("long values", puts(&cluster, leader, rows)).await;
    let members = [(leader, "the leader"), (follower, "the follower"), (paused, "the paused one")];
    for (n, who) in members {
        judge_peak(&cluster, n, who, "during these puts", rows);
    }
    cluster.signal(paused, Signal::CONT);
    rows.attempt("the paused one catches up", catch_up(&mut cluster, paused, leader, rows)).await;
    for (n, who) in members {
        judge_peak(&cluster, n, who, "while the paused one catches up", rows);
    }
}

async fn puts(cluster: &Cluster, leader: usize, rows: &Rows) {
    let load = Load { pace: Pace::Clients(16), keys: 100, value_bytes: VALUE_BYTES };
    let (running, began) = (load.start(cluster, leader), Instant::now());
    let mut refusals: Vec<String> = Vec::new();
    while began.elapsed() < DURATION {
        sleep(COMPACT_EVERY).await;
        refusals.extend(calls::compact(cluster.channel(leader), false, PATIENCE).await.err());
    }
    let figures = running.finish().await.figures();
    let tried = "16 clients put 1535 KiB on 100 keys for 60 s, with a compaction every 5 s; \
                 one member of three is stopped by SIGSTOP";
    let rate = figures.per_second * VALUE_BYTES as f64 / 1e6;
    rows.tell("long values", tried, &format!("{rate:.0} MB/s; {figures}"));
    assert!(figures.per_second > 0.0, "no put was taken");
    assert!(refusals.is_empty(), "{} compactions failed: {}", refusals.len(), refusals[0]);
}

async fn catch_up(cluster: &mut Cluster, paused: usize, leader: usize, rows: &Rows) {
    let took = cluster.catch_up(paused, leader, 0).await.expect("given up after 10 minutes");
    let snapshots = cluster.snapshots_sent().await;
    let measured = format!("{}; snapshots sent: {snapshots}", seconds(took));
    rows.tell("the paused one catches up", "after SIGCONT, with no more puts", &measured);
}

/// A row on the most memory that a member took since it started, or since its last row.
fn judge_peak(cluster: &Cluster, n: usize, who: &str, when: &str, rows: &Rows) {
    let process = cluster.process(n);
    let peak = process.peak();
    process.forget_peak();
    let dimension = format!("peak memory of {who}");
    rows.judge(&dimension, when, &mb(peak), &mb(MEMORY_BAR), peak <= MEMORY_BAR);
}
