//! A watch stream without a client library, which would hide the end of a stream by resuming it.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::Client;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

use super::soon;

pub(super) struct Stream {
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl Stream {
    /// Opens a stream with a watcher of `key`, which gets id 0.
    pub(super) async fn open(client: &Client, key: &'static str) -> Stream {
        let (requests, queue) = mpsc::unbounded_channel();
        let mut watch = WatchClient::new(client.endpoint().await.unwrap());
        let responses =
            watch.watch(UnboundedReceiverStream::new(queue)).await.unwrap().into_inner();
        let mut stream = Stream { requests, responses };
        assert_eq!(stream.create(key, 0).await, 0);
        stream
    }

    async fn ask(&mut self, request: RequestUnion) -> pb::WatchResponse {
        self.requests.send(pb::WatchRequest { request_union: Some(request) }).unwrap();
        self.next().await.unwrap()
    }

    pub(super) async fn next(&mut self) -> Result<pb::WatchResponse, Status> {
        soon(self.responses.message()).await.map(Option::unwrap)
    }

    pub(super) async fn create(&mut self, key: &'static str, start_revision: i64) -> i64 {
        let create =
            pb::WatchCreateRequest { key: key.into(), start_revision, ..Default::default() };
        let response = self.ask(RequestUnion::CreateRequest(create)).await;
        assert!(response.created && !response.canceled, "{response:?}");
        response.watch_id
    }

    pub(super) async fn cancel(&mut self, watch_id: i64) {
        let response =
            self.ask(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id })).await;
        assert_eq!((response.canceled, response.watch_id), (true, watch_id));
    }

    pub(super) async fn progress(&mut self) -> i64 {
        let response = self.ask(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})).await;
        assert_eq!(response.watch_id, -1, "{response:?}");
        response.header.unwrap().revision
    }

    /// Asserts that the next response has just the event that sets `value`.
    pub(super) async fn expect(&mut self, id: i64, value: &str) {
        let response = self.next().await.unwrap();
        let values: Vec<_> =
            response.events.iter().map(|it| &it.kv.as_ref().unwrap().value[..]).collect();
        assert_eq!((response.watch_id, values), (id, vec![value.as_bytes()]), "{response:?}");
    }
}
