//! One member with a large store: puts, compaction, the space that returns, restart, and a learner that catches up.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Figures, Load, Pace};
use super::rows::{Rows, mb, mib, seconds};
use crate::members::calls::{self, PATIENCE};
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;
use crate::members::process::Space;

pub(crate) const BEYOND: &str = "above `--quota-backend-bytes` (2 GiB by default, raised here) writes are refused with \
`etcdserver: mvcc: database space exceeded`, until there is space and the alarm is disarmed. On a full disk the member \
gives up the 16 MiB that it has set aside, goes on reading, and refuses writes.";

const VALUE_BYTES: usize = 2048;
/// How long puts are timed.
const PUTS_FOR: Duration = Duration::from_secs(10);
/// How long the space may take to return.
const SPACE_WITHIN: Duration = Duration::from_mins(5);
/// Puts a second while the learner catches up.
const RATE: u32 = 2_000;

pub(crate) async fn measure(setup: &Setup, keys: u64, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "large", 1).await;
    let load = Load { pace: Pace::Clients(64), keys, value_bytes: VALUE_BYTES };
    let empty = load.run(&cluster, PUTS_FOR).await.figures();
    rows.tell("puts, empty store", "64 clients, 2 KiB, random keys, 10 s", &empty.to_string());
    let size = mb(keys * VALUE_BYTES as u64);
    for (dimension, stride) in [("fill", data::STRIDE), ("overwrite", data::OTHER_STRIDE)] {
        let took = data::fill(cluster.channel(0), keys, VALUE_BYTES, stride).await;
        let tried = format!("{keys} keys of 2 KiB ({size}), each once, in a scrambled order");
        let on_disk = mb(Space::of_state(&cluster.data_dir(0)).on_disk);
        rows.tell(dimension, &tried, &format!("{}; then {on_disk} on the disk", seconds(took)));
    }
    let (measured, met) = load.run(&cluster, PUTS_FOR).await.figures().against(&empty, 1.2);
    rows.judge("puts, full store", "as on the empty store", &measured, "1.2x its p99", met);
    rows.attempt("compaction", compaction(&cluster, load, &empty, rows)).await;
    rows.tell("memory at rest", "5 s after that", &mib(cluster.memory_at_rest().await));
    rows.attempt("restart", restart(&mut cluster, keys, rows)).await;
    rows.attempt("laggard", laggard(&mut cluster, keys, rows)).await;
}

async fn compaction(cluster: &Cluster, load: Load, empty: &Figures, rows: &Rows) {
    let running = load.start(cluster, 0);
    sleep(Duration::from_secs(2)).await;
    let called = Instant::now();
    let end = called + Duration::from_secs(20);
    calls::compact(cluster.channel(0), false, PATIENCE).await.unwrap();
    sleep(end.saturating_duration_since(Instant::now())).await;
    let (measured, met) = running.finish().await.between(called, end).against(empty, 2.0);
    let tried = "the same clients, for 20 s from the call that compacts at the current revision";
    rows.judge("puts during compaction", tried, &measured, "2x the empty store's p99", met);
    space(cluster, called, rows).await;
}

/// Compacts once more, and waits until the files are not much larger than the live data.
async fn space(cluster: &Cluster, first_compaction: Instant, rows: &Rows) {
    let channel = cluster.channel(0);
    // Records that wait for their removal may count as live, and so make the ratio look good too early.
    let left = SPACE_WITHIN.saturating_sub(first_compaction.elapsed());
    let removed = calls::compact(channel.clone(), true, left).await;
    loop {
        let live = calls::status(channel.clone()).await.unwrap().db_size_in_use as u64;
        let space = Space::of_state(&cluster.data_dir(0));
        let (ratio, took) = (space.on_disk as f64 / live as f64, first_compaction.elapsed());
        let met = removed.is_ok() && ratio <= 1.3 && took <= SPACE_WITHIN;
        if met || took >= SPACE_WITHIN {
            let [on_disk, length, live] = [space.on_disk, space.length, live].map(mb);
            let why = removed.err().map(|why| format!("; the second compaction failed: {why}"));
            let measured = format!(
                "**{ratio:.2}x** after {}: {on_disk} on the disk (length {length}), {live} live{}",
                seconds(took),
                why.unwrap_or_default()
            );
            let tried = "no load, a second compaction (physical); the blocks of `state*` by \
                         `db_size_in_use`, timed from the first compaction";
            rows.judge("space after compaction", tried, &measured, "1.3x within 300 s", met);
            return;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn restart(cluster: &mut Cluster, keys: u64, rows: &Rows) {
    let took = cluster.restart(0, Signal::TERM).await;
    assert_eq!(data::count(cluster.channel(0)).await, keys, "keys after a restart");
    let tried = "after SIGTERM, from exec to the first linearizable read";
    rows.judge("restart", tried, &seconds(took), "10 s", took <= Duration::from_secs(10));
    rows.tell("memory at rest", "5 s after the restart", &mib(cluster.memory_at_rest().await));
}

async fn laggard(cluster: &mut Cluster, keys: u64, rows: &Rows) {
    let learner = cluster.add_learner().await;
    let load = Load { pace: Pace::PerSecond(RATE), keys, value_bytes: VALUE_BYTES };
    let running = load.start(cluster, 0);
    sleep(Duration::from_secs(2)).await;
    eprintln!("  a learner catches up, for ten minutes at most");
    let began = Instant::now();
    cluster.start_member(learner);
    let took = cluster.catch_up(learner, 0, u64::from(RATE)).await;
    let ended = Instant::now();
    let puts = running.finish().await.between(began, ended);
    let snapshots = cluster.snapshots_sent().await;
    let time = took.map_or_else(|| "given up after 10 minutes".to_owned(), seconds);
    let tried = "a new learner, until it is less than a second behind, at 2,000 puts a second";
    let met = took.is_some() && snapshots == 1 && puts.per_second >= 0.95 * f64::from(RATE);
    let measured = format!("{time}; snapshots sent: {snapshots}");
    rows.judge("laggard", tried, &measured, "one snapshot, at 95 % of that rate or more", met);
    rows.tell("puts beside the laggard", "2 KiB, open loop", &puts.to_string());
}
