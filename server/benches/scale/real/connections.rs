//! Measures memory use and put latency on one member with many client connections.

use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::process::descriptors;
use mettle_server::transport::Channel;

use super::load::{Load, Pace};
use super::rows::{Rows, mib, seconds};
use crate::members::calls::expect_ok;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const LIMITS: &str = "a member accepts as many connections as its file descriptor limit minus 150, or \
`--bound-client-connections`. Further connections wait until one closes. TLS is not measured.";

const CONNECTIONS: usize = 10_000;
/// Number of connections with a request in flight at once.
const CONCURRENCY: usize = 50;
const LOAD: Load = Load { pace: Pace::PerSecond(1_000), keys: 10_000, value_bytes: 256 };
const LOAD_FOR: Duration = Duration::from_secs(10);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    // This raises this process's descriptor limit, which the member inherits. Ten are reserved for the timed puts.
    let count = descriptors::for_clients().saturating_sub(10).min(CONNECTIONS);
    let cluster = Cluster::start(setup, "connections", 1).await;
    let alone = LOAD.run(&cluster, LOAD_FOR).await.figures();
    let before = cluster.idle_memory().await;
    let clients: Vec<_> = (0..count).map(|_| KvClient::new(cluster.channel(0))).collect();
    let began = Instant::now();
    call_on_each(&clients).await;
    let took = seconds(began.elapsed());
    let memory = cluster.idle_memory().await;
    assert!(cluster.process(0).descriptors() > count, "the member closed some connections");
    let each = memory.saturating_sub(before) / count as u64 / 1024;
    let (memory, before) = (mib(memory), mib(before));
    let few =
        if count < CONNECTIONS { "; **too few descriptors**: raise `ulimit -Hn`" } else { "" };
    let measured =
        format!("{count} in {took}; memory {memory} (from {before}), {each} KiB each{few}");
    let description = "each connects, sends a put and stays open; 50 at a time";
    rows.record_with_target("connections", description, &measured, "10,000", count == CONNECTIONS);
    rows.record("puts, baseline", "256 B, 1,000/s (open loop)", &alone.to_string());
    let beside = LOAD.run(&cluster, LOAD_FOR).await.figures();
    rows.record("puts with idle connections", "same load", &beside.to_string());
    let running = LOAD.start(&cluster, 0);
    call_on_each(&clients).await;
    let among = running.finish().await.figures();
    let description = "same load, while each connection sends another put, 50 at a time";
    rows.record("puts with active connections", description, &among.to_string());
}

async fn call_on_each(clients: &[KvClient<Channel>]) {
    let calls = clients.iter().cloned().map(|mut kv| async move {
        expect_ok(kv.put(data::put(data::random_below(LOAD.keys), LOAD.value_bytes))).await;
    });
    stream::iter(calls).for_each_concurrent(CONCURRENCY, std::convert::identity).await;
}
