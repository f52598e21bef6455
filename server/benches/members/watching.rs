//! Opens a watch stream and creates watchers on it.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use super::calls::{RPC_TIMEOUT, expect_ok};

pub(crate) struct WatchStream {
    pub(crate) responses: Streaming<pb::WatchResponse>,
    /// Held, like `_client`, only to keep the stream and its connection open.
    _requests: mpsc::UnboundedSender<pb::WatchRequest>,
    _client: WatchClient<Channel>,
}

impl WatchStream {
    /// Waits until all watchers are created.
    pub(crate) async fn open(
        channel: Channel,
        watchers: Vec<pb::WatchCreateRequest>,
    ) -> WatchStream {
        let count = watchers.len();
        let (requests, sent) = mpsc::unbounded_channel();
        for watcher in watchers {
            let request_union = Some(RequestUnion::CreateRequest(watcher));
            requests.send(pb::WatchRequest { request_union }).unwrap();
        }
        let mut client = WatchClient::new(channel);
        let mut responses = expect_ok(client.watch(UnboundedReceiverStream::new(sent))).await;
        for _ in 0..count {
            let reply =
                timeout(RPC_TIMEOUT, responses.message()).await.expect("watch creation timed out");
            let reply = reply.unwrap().expect("the watch stream ended early");
            assert!(
                reply.created && !reply.canceled,
                "watch creation failed: {}",
                reply.cancel_reason
            );
        }
        WatchStream { responses, _requests: requests, _client: client }
    }
}
