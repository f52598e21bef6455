//! Measures grant throughput, memory use and put latency on one member with many leases.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;

use super::load::{Load, Pace};
use super::rows::{Rows, mib};
use crate::members::calls::{self, expect_ok};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const LIMITS: &str = "the number of leases is not limited. Larger numbers of leases, and keep-alives for \
all of them, are not measured.";

const LEASES: usize = 100_000;
const CLIENTS: usize = 50;
const PUTS_FOR: Duration = Duration::from_secs(5);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "leases", 1).await;
    let mut client = LeaseClient::new(cluster.channel(0));
    let load = Load { pace: Pace::PerSecond(1_000), keys: 1_000, value_bytes: 256 };
    let alone = load.run(&cluster, PUTS_FOR).await.figures();
    rows.record("puts without leases", "256 B, 1,000/s (open loop)", &alone.to_string());
    let before = mib(cluster.process(0).memory());
    let began = Instant::now();
    join_all((0..CLIENTS).map(|_| grant(client.clone(), LEASES / CLIENTS))).await;
    let rate = LEASES as f64 / began.elapsed().as_secs_f64();
    let memory = mib(cluster.idle_memory().await);
    let listed = expect_ok(client.lease_leases(pb::LeaseLeasesRequest {})).await;
    assert_eq!(listed.leases.len(), LEASES, "number of leases listed");
    let measured = format!("{rate:.0} grants/s; memory {memory} (from {before})");
    rows.record(
        "leases",
        "100,000 with a TTL of 1 h, granted by one member to 50 clients",
        &measured,
    );
    let beside = load.run(&cluster, PUTS_FOR).await.figures();
    rows.record("puts with these leases", "same load; no keep-alives", &beside.to_string());
}

async fn grant(mut client: LeaseClient<Channel>, count: usize) {
    for _ in 0..count {
        calls::grant(&mut client).await;
    }
}
