//! Measures one member with a large store: puts, compaction, space reclamation, restart, and learner catch-up.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Figures, Load, Pace};
use super::rows::{Rows, mb, mib, seconds};
use crate::members::calls::{self, RPC_TIMEOUT};
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;
use crate::members::process::Space;

pub(crate) const LIMITS: &str = "above `--quota-backend-bytes` (2 GiB by default, raised here), writes are rejected \
with `etcdserver: mvcc: database space exceeded` until space is freed and the alarm is disarmed. On a full disk the \
member releases its 16 MiB ballast, keeps serving reads, and rejects writes.";

const VALUE_BYTES: usize = 2048;
/// Duration of each put measurement.
const PUTS_FOR: Duration = Duration::from_secs(10);
/// Time limit for reclaiming disk space after a compaction.
const SPACE_WITHIN: Duration = Duration::from_mins(5);
/// Puts per second while the learner catches up.
const RATE: u32 = 2_000;

pub(crate) async fn measure(setup: &Setup, keys: u64, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "large", 1).await;
    let load = Load { pace: Pace::Clients(64), keys, value_bytes: VALUE_BYTES };
    let empty = load.run(&cluster, PUTS_FOR).await.figures();
    rows.record("puts, empty store", "64 clients, 2 KiB, random keys, 10 s", &empty.to_string());
    let size = mb(keys * VALUE_BYTES as u64);
    for (dimension, stride) in [("fill", data::STRIDE), ("overwrite", data::OTHER_STRIDE)] {
        let took = data::fill(cluster.channel(0), keys, VALUE_BYTES, stride).await;
        let description =
            format!("{keys} keys of 2 KiB ({size}), each written once, in scrambled order");
        let on_disk = mb(Space::of_state(&cluster.data_dir(0)).on_disk);
        rows.record(dimension, &description, &format!("{}; then {on_disk} on disk", seconds(took)));
    }
    let (measured, met) = load.run(&cluster, PUTS_FOR).await.figures().against(&empty, 1.2);
    rows.record_with_target(
        "puts, full store",
        "same load as on the empty store",
        &measured,
        "1.2x the empty store's p99",
        met,
    );
    rows.attempt("compaction", compaction(&cluster, load, &empty, rows)).await;
    rows.record("idle memory", "5 s after the compaction", &mib(cluster.idle_memory().await));
    rows.attempt("restart", restart(&mut cluster, keys, rows)).await;
    rows.attempt("learner catch-up", learner_catch_up(&mut cluster, keys, rows)).await;
}

async fn compaction(cluster: &Cluster, load: Load, empty: &Figures, rows: &Rows) {
    let running = load.start(cluster, 0);
    sleep(Duration::from_secs(2)).await;
    let called = Instant::now();
    let end = called + Duration::from_secs(20);
    calls::compact(cluster.channel(0), false, RPC_TIMEOUT).await.unwrap();
    sleep(end.saturating_duration_since(Instant::now())).await;
    let (measured, met) = running.finish().await.between(called, end).against(empty, 2.0);
    let description = "same load, for 20 s after a compaction request at the current revision";
    rows.record_with_target(
        "puts during compaction",
        description,
        &measured,
        "2x the empty store's p99",
        met,
    );
    space(cluster, called, rows).await;
}

/// Compacts again, and waits until disk usage is at most 1.3 times the live data.
async fn space(cluster: &Cluster, first_compaction: Instant, rows: &Rows) {
    let channel = cluster.channel(0);
    // Compact physically: records awaiting removal may count as live, which would meet the target too early.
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
                "**{ratio:.2}x** after {}: {on_disk} on disk (apparent size {length}), {live} live{}",
                seconds(took),
                why.unwrap_or_default()
            );
            let description = "no load, after a second (physical) compaction; disk usage of `state*` divided by \
                         `db_size_in_use`, timed from the first compaction";
            rows.record_with_target(
                "disk usage after compaction",
                description,
                &measured,
                "1.3x within 300 s",
                met,
            );
            return;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn restart(cluster: &mut Cluster, keys: u64, rows: &Rows) {
    let took = cluster.restart(0, Signal::TERM).await;
    assert_eq!(data::count(cluster.channel(0)).await, keys, "key count after a restart");
    let description = "after SIGTERM, from process start to the first linearizable read";
    rows.record_with_target(
        "restart",
        description,
        &seconds(took),
        "10 s",
        took <= Duration::from_secs(10),
    );
    rows.record("idle memory", "5 s after the restart", &mib(cluster.idle_memory().await));
}

async fn learner_catch_up(cluster: &mut Cluster, keys: u64, rows: &Rows) {
    let learner = cluster.add_learner().await;
    let load = Load { pace: Pace::PerSecond(RATE), keys, value_bytes: VALUE_BYTES };
    let running = load.start(cluster, 0);
    sleep(Duration::from_secs(2)).await;
    eprintln!("  waiting up to 10 minutes for a learner to catch up");
    let began = Instant::now();
    cluster.start_member(learner);
    let took = cluster.catch_up(learner, 0, u64::from(RATE)).await;
    let ended = Instant::now();
    let puts = running.finish().await.between(began, ended);
    let snapshots = cluster.snapshots_sent().await;
    let time = took.map_or_else(|| "timed out after 10 minutes".to_owned(), seconds);
    let description = "a new learner, until it lags by less than 1 s, under 2,000 puts/s";
    let met = took.is_some() && snapshots == 1 && puts.per_second >= 0.95 * f64::from(RATE);
    let measured = format!("{time}; snapshots sent: {snapshots}");
    rows.record_with_target(
        "learner catch-up",
        description,
        &measured,
        "one snapshot, with at least 95 % of the put rate sustained",
        met,
    );
    rows.record("puts during learner catch-up", "2 KiB, open loop", &puts.to_string());
}
