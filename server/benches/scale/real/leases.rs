//! One member with many leases: how fast they are granted, and their memory.

use std::time::Instant;

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;

use super::rows::{Rows, mib};
use crate::members::calls::{self, answer};
use crate::members::cluster::{Cluster, Setup};

pub(crate) const BEYOND: &str = "no bound is set on the number of leases. More were not tried, and neither was keeping \
all of them alive.";

const LEASES: usize = 100_000;
const CLIENTS: usize = 50;

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "leases", 1).await;
    let mut client = LeaseClient::new(cluster.channel(0));
    let before = mib(cluster.process(0).memory());
    let began = Instant::now();
    join_all((0..CLIENTS).map(|_| grant(client.clone(), LEASES / CLIENTS))).await;
    let rate = LEASES as f64 / began.elapsed().as_secs_f64();
    let memory = mib(cluster.memory_at_rest().await);
    let listed = answer(client.lease_leases(pb::LeaseLeasesRequest {})).await;
    assert_eq!(listed.leases.len(), LEASES, "leases that are listed");
    let measured = format!("granted at {rate:.0} a second; {memory} of memory, {before} before");
    rows.tell("leases", "100,000 of an hour, asked for by 50 clients of one member", &measured);
}

async fn grant(mut client: LeaseClient<Channel>, count: usize) {
    for _ in 0..count {
        calls::grant(&mut client).await;
    }
}
