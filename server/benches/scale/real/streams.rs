//! Watch streams, and the events that come on them while puts go on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::select_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

use super::calls::{PATIENCE, answer};
use super::cluster::Cluster;
use super::load::{Load, Puts};

/// A stream to the first member, on a connection of its own.
pub(crate) struct Watching {
    answers: Streaming<pb::WatchResponse>,
    /// The stream and its connection stay open as long as these two are held.
    _requests: mpsc::UnboundedSender<pb::WatchRequest>,
    _client: WatchClient<Channel>,
}

impl Watching {
    /// Waits until all watchers are created.
    pub(crate) async fn open(cluster: &Cluster, watchers: Vec<pb::WatchCreateRequest>) -> Watching {
        let count = watchers.len();
        let (requests, sent) = mpsc::unbounded_channel();
        for watcher in watchers {
            let request_union = Some(RequestUnion::CreateRequest(watcher));
            requests.send(pb::WatchRequest { request_union }).unwrap();
        }
        let mut client = WatchClient::new(cluster.channel(0));
        let mut answers = answer(client.watch(UnboundedReceiverStream::new(sent))).await;
        for _ in 0..count {
            let said = timeout(PATIENCE, answers.message()).await.expect("a watcher is created");
            let said = said.unwrap().expect("the stream goes on");
            assert!(said.created && !said.canceled, "no watcher: {}", said.cancel_reason);
        }
        Watching { answers, _requests: requests, _client: client }
    }
}

/// What came on all streams.
#[derive(Default)]
pub(crate) struct Events {
    pub(crate) count: usize,
    /// How many the acknowledged puts have caused.
    pub(crate) due: usize,
    /// When each revision was seen first.
    pub(crate) arrivals: BTreeMap<i64, Instant>,
}

impl Events {
    fn take(&mut self, said: Option<Result<pb::WatchResponse, Status>>, value_bytes: usize) {
        let said = said.expect("the streams go on").unwrap();
        assert!(!said.canceled, "a watcher is cancelled: {}", said.cancel_reason);
        for event in said.events {
            let kv = event.kv.unwrap();
            assert_eq!(kv.value.len(), value_bytes, "length of a value in an event");
            self.arrivals.entry(kv.mod_revision).or_insert_with(Instant::now);
            self.count += 1;
        }
    }
}

/// Reads streams while a load runs, and then until each put has caused so many events or the streams fall silent.
pub(crate) async fn follow(
    cluster: &Cluster,
    streams: &mut [Watching],
    load: Load,
    duration: Duration,
    events_per_put: usize,
) -> (Puts, Events) {
    let mut events = Events::default();
    let mut answers = select_all(streams.iter_mut().map(|stream| &mut stream.answers));
    let mut running = Box::pin(load.run(cluster, duration));
    let puts = loop {
        tokio::select! {
            biased;
            puts = &mut running => break puts,
            said = answers.next() => events.take(said, load.value_bytes),
        }
    };
    events.due = puts.acknowledged().len() * events_per_put;
    while events.count < events.due {
        let Ok(said) = timeout(PATIENCE, answers.next()).await else { break };
        events.take(said, load.value_bytes);
    }
    (puts, events)
}
