//! A watch stream whose watchers are created.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use super::calls::{PATIENCE, answer};

pub(crate) struct Watching {
    pub(crate) answers: Streaming<pb::WatchResponse>,
    /// The stream and its connection stay open as long as these two are held.
    _requests: mpsc::UnboundedSender<pb::WatchRequest>,
    _client: WatchClient<Channel>,
}

impl Watching {
    /// Waits until all watchers are created.
    pub(crate) async fn open(channel: Channel, watchers: Vec<pb::WatchCreateRequest>) -> Watching {
        let count = watchers.len();
        let (requests, sent) = mpsc::unbounded_channel();
        for watcher in watchers {
            let request_union = Some(RequestUnion::CreateRequest(watcher));
            requests.send(pb::WatchRequest { request_union }).unwrap();
        }
        let mut client = WatchClient::new(channel);
        let mut answers = answer(client.watch(UnboundedReceiverStream::new(sent))).await;
        for _ in 0..count {
            let said = timeout(PATIENCE, answers.message()).await.expect("a watcher is created");
            let said = said.unwrap().expect("the stream goes on");
            assert!(said.created && !said.canceled, "no watcher: {}", said.cancel_reason);
        }
        Watching { answers, _requests: requests, _client: client }
    }
}
