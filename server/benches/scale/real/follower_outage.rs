//! Kills one follower of three members for a minute, and checks that it catches up from the log without a snapshot.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, seconds};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const LIMITS: &str = "the leader retains up to 128 MiB of log entries for lagging followers. A follower \
that is further behind receives a snapshot.";

const RATE: u32 = 5_000;
const AWAY_FOR: Duration = Duration::from_mins(1);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let mut cluster = Cluster::start(setup, "absence", 3).await;
    let leader = cluster.leader().await;
    let absent = (leader + 1) % 3;
    let load = Load { pace: Pace::PerSecond(RATE), keys: 100_000, value_bytes: 256 };
    let running = load.start(&cluster, leader);
    sleep(Duration::from_secs(2)).await;
    cluster.end(absent, Signal::KILL).await;
    let left = Instant::now();
    sleep(AWAY_FOR).await;
    let returned = Instant::now();
    cluster.start_member(absent);
    let took = cluster.catch_up(absent, leader, u64::from(RATE)).await;
    let caught_up = Instant::now();
    let puts = running.finish().await;
    let away = puts.between(left, returned);
    let description = "256 B, 5,000/s (open loop); one member of three is killed for 60 s";
    rows.record("puts while a follower is down", description, &away.to_string());
    let meanwhile = puts.between(returned, caught_up);
    rows.record("puts while it catches up", "same load", &meanwhile.to_string());
    let snapshots = cluster.snapshots_sent().await;
    let time = took.map_or_else(|| "timed out after 10 minutes".to_owned(), seconds);
    // At a lower put rate the follower would miss fewer entries, and avoiding a snapshot would prove nothing.
    let met = took.is_some() && snapshots == 0 && away.per_second >= 0.95 * f64::from(RATE);
    let description = "from process start until it lags by less than 1 s";
    let measured = format!("{time}; snapshots sent: {snapshots}");
    let target = "no snapshot, with at least 95 % of the put rate sustained";
    rows.record_with_target("follower catch-up", description, &measured, target, met);
}
