//! Measures an arbiter beside a large store, and the CPU cost of follower commit.

use std::time::{Duration, Instant};

use mettle_api::etcdserverpb::kv_client::KvClient;
use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, mb, seconds};
use crate::members::calls::within;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const LIMITS: &str = "an arbiter keeps up to 16 MiB of log for a data member that lags.";

const ARBITER: usize = 2;
const KEYS: u64 = 500_000;
const MEMORY_MAX: u64 = 64_000_000;
const ROUNDS: usize = 5;

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    rows.attempt("arbiter", arbiter(setup, rows)).await;
    rows.attempt("follower commit", follower_commit(setup, rows)).await;
}

async fn arbiter(setup: &Setup, rows: &Rows) {
    let mut cluster = Cluster::start_with_arbiter(setup, "arbiter").await;
    let took = data::fill(cluster.channel(0), KEYS, 2048, 1).await;
    let (data, arbiter) = (cluster.idle_memory().await, cluster.process(ARBITER));
    rows.record_with_target(
        "memory of the arbiter",
        &format!("500,000 keys of 2 KiB (1 GB), written in {}", seconds(took)),
        &format!(
            "peak {}, then {}; a data member has {}",
            mb(arbiter.peak()),
            mb(arbiter.memory()),
            mb(data)
        ),
        "64 MB",
        arbiter.peak() <= MEMORY_MAX,
    );
    let leader = cluster.leader().await;
    let mut kv = KvClient::new(cluster.channel(1 - leader));
    cluster.end(leader, Signal::KILL).await;
    let began = Instant::now();
    within(Duration::from_secs(30), kv.put(data::put(0, 256))).await.unwrap();
    let (took, limit) = (began.elapsed(), Duration::from_millis(2100));
    let description = "SIGKILL of the leading data member; election timeout of 1 to 2 s";
    rows.record_with_target(
        "time to the next put",
        description,
        &seconds(took),
        "one election",
        took <= limit,
    );
    assert_eq!(data::count(cluster.channel(1 - leader)).await, KEYS, "keys after the failover");
}

/// Alternates between two clusters, so that noise affects both alike.
async fn follower_commit(setup: &Setup, rows: &Rows) {
    let mut off = setup.clone();
    off.flags.push("--follower-commit=false".to_owned());
    let clusters =
        [Cluster::start(setup, "commit-on", 3).await, Cluster::start(&off, "commit-off", 3).await];
    for clients in [1, 16] {
        let load = Load { pace: Pace::Clients(clients), keys: 10_000, value_bytes: 256 };
        let mut totals = [(Duration::ZERO, 0); 2];
        for _ in 0..ROUNDS {
            for (cluster, (cpu, puts)) in clusters.iter().zip(&mut totals) {
                let (before, running) =
                    (cluster.cpu(), [0, 1, 2].map(|member| load.start(cluster, member)));
                sleep(Duration::from_secs(2)).await;
                for one in running {
                    *puts += one.finish().await.acknowledged().len();
                }
                *cpu += cluster.cpu().saturating_sub(before);
            }
        }
        let [on, off] = totals.map(|(cpu, puts)| cpu.as_secs_f64() * 1e6 / puts as f64);
        rows.record_with_target(
            "CPU per put, with and without follower commit",
            &format!("3 members, {clients} per member putting 256 B; {ROUNDS} rounds of 2 s each"),
            &format!("{on:.0} µs and {off:.0} µs; ratio {:.2}", on / off),
            "1.05",
            on <= 1.05 * off,
        );
    }
}
