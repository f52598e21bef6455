//! Many watchers of one key, each of which must see each put once.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;

use crate::members::cluster::Cluster;
use crate::members::watching::Watching;

const CONNECTIONS: usize = 10;
const WATCHERS_PER_CONNECTION: usize = 100;

pub(crate) struct Watchers(Vec<Watching>);

impl Watchers {
    pub(crate) async fn open(cluster: &Cluster, member: usize, key: Bytes) -> Watchers {
        let watcher = pb::WatchCreateRequest { key, ..Default::default() };
        let mut streams = Vec::new();
        for _ in 0..CONNECTIONS {
            let watchers = vec![watcher.clone(); WATCHERS_PER_CONNECTION];
            streams.push(Watching::open(cluster.channel(member), watchers).await);
        }
        Watchers(streams)
    }

    /// Sends a put and waits for all its events; answers how long after the sending each event came.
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
        let (answer, streams) = join(Box::pin(kv.put(put.clone())), join_all(reading)).await;
        let revision = answer.unwrap().into_inner().header.unwrap().revision;
        let mut latencies = Vec::new();
        for (seen, came) in streams.into_iter().flatten() {
            assert_eq!(seen, revision, "revision of an event");
            latencies.push(came - sent);
        }
        latencies
    }
}

/// Reads one event for each watcher of a stream; answers their revisions, and when they came.
async fn receive(stream: &mut Watching, put: &pb::PutRequest) -> Vec<(i64, Instant)> {
    let (mut served, mut events) = (BTreeSet::new(), Vec::new());
    while served.len() < WATCHERS_PER_CONNECTION {
        let said = stream.answers.message().await.unwrap().expect("the stream goes on");
        assert!(!said.canceled, "a watcher is cancelled: {}", said.cancel_reason);
        for event in said.events {
            assert!(served.insert(said.watch_id), "a watcher got two events of one put");
            let kv = event.kv.unwrap();
            assert_eq!((&kv.key, &kv.value), (&put.key, &put.value), "key and value of an event");
            events.push((kv.mod_revision, Instant::now()));
        }
    }
    events
}
