//! Plain calls to one member, without the library's retries.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Client, Endpoint, Options};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Streaming};

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The evidence, if a finding shows.
pub(crate) type Finding = Result<Option<String>>;

/// A `range_end` that includes every key from the first on.
pub(crate) const UNBOUNDED: &str = "\0";

const SILENCE: Duration = Duration::from_secs(5);

pub(crate) struct Server(pub(crate) Endpoint);

pub(crate) fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    }
}

pub(crate) fn get(key: &'static str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.into(), ..Default::default() }
}

pub(crate) fn watcher(key: &'static str, start_revision: i64) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: key.into(), start_revision, ..Default::default() }
}

pub(crate) fn revision(header: Option<pb::ResponseHeader>) -> i64 {
    header.unwrap_or_default().revision
}

/// Returns a request that carries a user's token, unless that is empty.
pub(crate) fn signed<T>(message: T, token: &str) -> Result<Request<T>> {
    let mut request = Request::new(message);
    if !token.is_empty() {
        request.metadata_mut().insert("token", token.parse()?);
    }
    Ok(request)
}

impl Server {
    pub(crate) async fn at(url: &str) -> Result<Server> {
        Ok(Server(Client::new([url], Options::default())?.endpoint().await?))
    }

    pub(crate) fn kv(&self) -> KvClient<Endpoint> {
        KvClient::new(self.0.clone())
    }

    /// Returns the revision of the put.
    pub(crate) async fn put(&self, key: &str, value: &str) -> Result<i64> {
        Ok(revision(self.kv().put(put(key, value)).await?.into_inner().header))
    }

    /// Opens a watch stream, and waits until its first watcher is created or refused.
    pub(crate) async fn watch(
        &self,
        first: pb::WatchCreateRequest,
        token: &str,
    ) -> Result<(Stream, pb::WatchResponse)> {
        let (requests, queue) = mpsc::unbounded_channel();
        requests
            .send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(first)) })?;
        let request = signed(UnboundedReceiverStream::new(queue), token)?;
        let responses = WatchClient::new(self.0.clone()).watch(request).await?.into_inner();
        let mut stream = Stream { requests, responses };
        let created = stream.next().await?;
        Ok((stream, created))
    }
}

pub(crate) struct Stream {
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl Stream {
    pub(crate) fn send(&self, request: RequestUnion) -> Result<()> {
        Ok(self.requests.send(pb::WatchRequest { request_union: Some(request) })?)
    }

    #[allow(clippy::disallowed_methods, reason = "it runs only against real servers")]
    pub(crate) async fn next(&mut self) -> Result<pb::WatchResponse> {
        let response = tokio::time::timeout(SILENCE, self.responses.message()).await??;
        Ok(response.ok_or("the server ended the watch stream")?)
    }
}
