//! One member with many connections of clients: their memory, and puts beside them.

use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::process::descriptors;
use mettle_server::transport::Channel;

use super::load::{Load, Pace};
use super::rows::{Rows, mib, seconds};
use crate::members::calls::answer;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const BEYOND: &str = "a member takes as many connections as it has descriptors, less 150, or \
`--bound-client-connections`. The next one waits until another ends. TLS was not tried.";

const CONNECTIONS: usize = 10_000;
/// So many connections make a call at a time.
const AT_A_TIME: usize = 50;
const LOAD: Load = Load { pace: Pace::PerSecond(1_000), keys: 10_000, value_bytes: 256 };
const LOAD_FOR: Duration = Duration::from_secs(10);

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    // This raises the limit of this process, and the member inherits it. A few connections are for the timed puts.
    let count = descriptors::for_clients().saturating_sub(10).min(CONNECTIONS);
    let cluster = Cluster::start(setup, "connections", 1).await;
    let alone = LOAD.run(&cluster, LOAD_FOR).await.figures();
    let before = cluster.memory_at_rest().await;
    let clients: Vec<_> = (0..count).map(|_| KvClient::new(cluster.channel(0))).collect();
    let began = Instant::now();
    call_on_each(&clients).await;
    let took = seconds(began.elapsed());
    let memory = cluster.memory_at_rest().await;
    assert!(cluster.process(0).descriptors() > count, "the member holds every connection");
    let each = memory.saturating_sub(before) / count as u64 / 1024;
    let (memory, before) = (mib(memory), mib(before));
    let few =
        if count < CONNECTIONS { "; **too few descriptors**: raise `ulimit -Hn`" } else { "" };
    let measured =
        format!("{count} in {took}; {memory} of memory, {before} before: {each} KiB each{few}");
    let tried = "each connects and makes a put, 50 at a time, and stays";
    rows.judge("connections", tried, &measured, "10,000", count == CONNECTIONS);
    rows.tell("puts without them", "256 B, 1,000 a second (open loop)", &alone.to_string());
    let beside = LOAD.run(&cluster, LOAD_FOR).await.figures();
    rows.tell("puts beside them", "the same; the connections are idle", &beside.to_string());
    let running = LOAD.start(&cluster, 0);
    call_on_each(&clients).await;
    let among = running.finish().await.figures();
    let tried = "the same; each connection makes another put, 50 at a time";
    rows.tell("puts among theirs", tried, &among.to_string());
}

async fn call_on_each(clients: &[KvClient<Channel>]) {
    let calls = clients.iter().cloned().map(|mut kv| async move {
        answer(kv.put(data::put(data::random_below(LOAD.keys), LOAD.value_bytes))).await;
    });
    stream::iter(calls).for_each_concurrent(AT_A_TIME, std::convert::identity).await;
}
