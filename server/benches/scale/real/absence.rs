//! Three members, of which a follower is away for a minute: whether the log brings it back.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, seconds};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const BEYOND: &str = "the log keeps what a follower lacks, up to 128 MiB in all. A follower that lacks more \
is sent a snapshot.";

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
    let tried = "256 B, 5,000 a second (open loop); one member of three is killed for 60 s";
    rows.tell("puts while a follower is away", tried, &away.to_string());
    let meanwhile = puts.between(returned, caught_up);
    rows.tell("puts while it catches up", "the same", &meanwhile.to_string());
    let snapshots = cluster.snapshots_sent().await;
    let time = took.map_or_else(|| "given up after 10 minutes".to_owned(), seconds);
    // With fewer puts the log would be shorter, and the row would prove nothing.
    let met = took.is_some() && snapshots == 0 && away.per_second >= 0.95 * f64::from(RATE);
    let tried = "from exec until it is less than a second behind";
    let measured = format!("{time}; snapshots sent: {snapshots}");
    let bar = "no snapshot, after 95 % of that rate or more";
    rows.judge("the follower comes back", tried, &measured, bar, met);
}
