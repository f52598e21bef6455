//! The watch workload: many watchers on one key, each of which must receive every put exactly once.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;

use crate::members::cluster::Cluster;
use crate::members::watching::WatchStream;

const CONNECTIONS: usize = 10;
const WATCHERS_PER_CONNECTION: usize = 100;

pub(crate) struct Watchers(Vec<WatchStream>);

impl Watchers {
    pub(crate) async fn open(cluster: &Cluster, member: usize, key: Bytes) -> Watchers {
        let watcher = pb::WatchCreateRequest { key, ..Default::default() };
        let mut streams = Vec::new();
        for _ in 0..CONNECTIONS {
            let watchers = vec![watcher.clone(); WATCHERS_PER_CONNECTION];
            streams.push(WatchStream::open(cluster.channel(member), watchers).await);
        }
        Watchers(streams)
    }

    /// Sends a put and waits for all its events. Returns each event's latency from when the put was sent.
    pub(crate) async fn follow(
        &mut self,
        kv: &mut KvClient<Channel>,
        put: pb::PutRequest,
    ) -> Vec<Duration> {
        let sent = Instant::now();
        let mut reading = Vec::new();
        for stream in &mut self.0 {
            reading.push(receive(stream, &put));
        }
        let (response, streams) = join(Box::pin(kv.put(put.clone())), join_all(reading)).await;
        let revision = response.unwrap().into_inner().header.unwrap().revision;
        let mut latencies = Vec::new();
        for (seen, arrived) in streams.into_iter().flatten() {
            assert_eq!(seen, revision, "the event's revision differs from the put's");
            latencies.push(arrived - sent);
        }
        latencies
    }
}

/// Reads one event per watcher of `stream`. Returns each event's revision and arrival time.
async fn receive(stream: &mut WatchStream, put: &pb::PutRequest) -> Vec<(i64, Instant)> {
    let (mut served, mut events) = (BTreeSet::new(), Vec::new());
    while served.len() < WATCHERS_PER_CONNECTION {
        let reply =
            stream.responses.message().await.unwrap().expect("the watch stream ended early");
        assert!(!reply.canceled, "a watcher was cancelled: {}", reply.cancel_reason);
        for event in reply.events {
            assert!(served.insert(reply.watch_id), "a watcher received two events for one put");
            let kv = event.kv.unwrap();
            assert_eq!(
                (&kv.key, &kv.value),
                (&put.key, &put.value),
                "the event differs from the put"
            );
            events.push((kv.mod_revision, Instant::now()));
        }
    }
    events
}
