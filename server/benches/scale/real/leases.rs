//! One member with many leases: how fast they are granted, their memory, and puts beside them.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;

use super::load::{Load, Pace};
use super::rows::{Rows, mib};
use crate::members::calls::{self, answer};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const BEYOND: &str = "no bound is set on the number of leases. More were not tried, and neither was keeping \
all of them alive.";

const LEASES: usize = 100_000;
const CLIENTS: usize = 50;
const PUTS_FOR: Duration = Duration::from_secs(5);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "leases", 1).await;
    let mut client = LeaseClient::new(cluster.channel(0));
    let load = Load { pace: Pace::PerSecond(1_000), keys: 1_000, value_bytes: 256 };
    let alone = load.run(&cluster, PUTS_FOR).await.figures();
    rows.tell("puts without leases", "256 B, 1,000 a second (open loop)", &alone.to_string());
    let before = mib(cluster.process(0).memory());
    let began = Instant::now();
    join_all((0..CLIENTS).map(|_| grant(client.clone(), LEASES / CLIENTS))).await;
    let rate = LEASES as f64 / began.elapsed().as_secs_f64();
    let memory = mib(cluster.memory_at_rest().await);
    let listed = answer(client.lease_leases(pb::LeaseLeasesRequest {})).await;
    assert_eq!(listed.leases.len(), LEASES, "leases that are listed");
    let measured = format!("granted at {rate:.0} a second; {memory} of memory, {before} before");
    rows.tell("leases", "100,000 of an hour, asked for by 50 clients of one member", &measured);
    let beside = load.run(&cluster, PUTS_FOR).await.figures();
    rows.tell("puts beside these leases", "the same; nobody renews", &beside.to_string());
}

async fn grant(mut client: LeaseClient<Channel>, count: usize) {
    for _ in 0..count {
        calls::grant(&mut client).await;
    }
}
