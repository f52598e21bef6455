//! Measures the memory of three members under puts of maximum-size values, while one follower is paused.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, mb, seconds};
use crate::members::calls::{self, RPC_TIMEOUT};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const LIMITS: &str = "a request larger than `--max-request-bytes` (1536 KiB) fails with `etcdserver: \
request is too large`. With 64 MiB of unapplied entries, a leader delays proposals and a follower accepts no more \
entries. When 32 MiB are queued for a peer, further messages are dropped, and Raft resends what is still needed.";

/// The maximum request size, minus 1 KiB for the key and other fields.
const VALUE_BYTES: usize = 1535 * 1024;
const DURATION: Duration = Duration::from_mins(1);
const COMPACT_EVERY: Duration = Duration::from_secs(5);
const MEMORY_TARGET: u64 = 512_000_000;

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "values", 3).await;
    let leader = cluster.leader().await;
    let (follower, paused) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.signal(paused, Signal::STOP);
    rows.attempt("large values", puts(&cluster, leader, rows)).await;
    let members = [
        (leader, "the leader"),
        (follower, "the running follower"),
        (paused, "the paused follower"),
    ];
    for (n, role) in members {
        record_peak(&cluster, n, role, "during these puts", rows);
    }
    cluster.signal(paused, Signal::CONT);
    rows.attempt("follower catch-up", catch_up(&mut cluster, paused, leader, rows)).await;
    for (n, role) in members {
        record_peak(&cluster, n, role, "while the paused follower catches up", rows);
    }
}

async fn puts(cluster: &Cluster, leader: usize, rows: &Rows) {
    let load = Load { pace: Pace::Clients(16), keys: 100, value_bytes: VALUE_BYTES };
    let (running, began) = (load.start(cluster, leader), Instant::now());
    let mut errors: Vec<String> = Vec::new();
    while began.elapsed() < DURATION {
        sleep(COMPACT_EVERY).await;
        errors.extend(calls::compact(cluster.channel(leader), false, RPC_TIMEOUT).await.err());
    }
    let figures = running.finish().await.figures();
    let description = "16 clients put 1535 KiB values to 100 keys for 60 s, with a compaction every 5 s; \
                 one member of three is paused with SIGSTOP";
    let rate = figures.per_second * VALUE_BYTES as f64 / 1e6;
    rows.record("large values", description, &format!("{rate:.0} MB/s; {figures}"));
    assert!(figures.per_second > 0.0, "no put succeeded");
    assert!(errors.is_empty(), "{} compactions failed: {}", errors.len(), errors[0]);
}

async fn catch_up(cluster: &mut Cluster, paused: usize, leader: usize, rows: &Rows) {
    let took =
        cluster.catch_up(paused, leader, 0).await.expect("catch-up timed out after 10 minutes");
    let snapshots = cluster.snapshots_sent().await;
    let measured = format!("{}; snapshots sent: {snapshots}", seconds(took));
    rows.record("follower catch-up", "after SIGCONT, with no more puts", &measured);
}

/// Adds a row with the peak memory of member `n` since it started or since its previous row.
fn record_peak(cluster: &Cluster, n: usize, role: &str, when: &str, rows: &Rows) {
    let process = cluster.process(n);
    let peak = process.peak();
    process.reset_peak();
    let dimension = format!("peak memory of {role}");
    rows.record_with_target(&dimension, when, &mb(peak), &mb(MEMORY_TARGET), peak <= MEMORY_TARGET);
}
