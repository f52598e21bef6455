//! A watch stream that the cluster serves.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use tokio_stream::{Stream, StreamExt as _};
use tonic::metadata::MetadataMap;
use tonic::{Status, Streaming};

use crate::proxy::state::State;

/// What the cache has left of a stream.
pub(super) struct Handover {
    pub(super) state: Arc<State>,
    pub(super) metadata: MetadataMap,
    /// The open watchers, each with its id and the revision from which it continues.
    pub(super) watchers: Vec<pb::WatchCreateRequest>,
    /// The requests that the client has sent and that have no response yet. Their keys have the namespace's prefix.
    pub(super) pending: Vec<RequestUnion>,
    pub(super) requests: Streaming<pb::WatchRequest>,
}

/// Recreates the watchers on the cluster, and returns the responses for the client.
pub(super) async fn open(
    Handover { state, metadata, mut watchers, pending, requests }: Handover,
) -> Result<impl Stream<Item = Result<pb::WatchResponse, Status>>, Status> {
    state.counters.forwarded_streams.fetch_add(1, Ordering::Relaxed);
    // Id 0 cannot be requested, but the first watcher of a stream gets it.
    watchers.sort_by_key(|create| create.watch_id != 0);
    let mut unconfirmed = watchers.len();
    let first = watchers.into_iter().map(RequestUnion::CreateRequest).chain(pending);
    let first =
        tokio_stream::iter(first.map(|request| pb::WatchRequest { request_union: Some(request) }));
    let shared = Arc::clone(&state);
    let later = requests.map_while(move |request| {
        let mut request = request.ok()?;
        if let Some(RequestUnion::CreateRequest(create)) = &mut request.request_union {
            shared.namespace.enter_watch(create);
        }
        Some(request)
    });
    let responses =
        state.send(&metadata, Requests(Box::pin(first.chain(later))), |to, requests| async {
            WatchClient::new(to).max_decoding_message_size(usize::MAX).watch(requests).await
        });
    let responses = responses.await?;
    Ok(responses.filter_map(move |response| match response {
        // The client has had the confirmations of its watchers already.
        Ok(response) if response.created && unconfirmed > 0 => {
            unconfirmed -= 1;
            let reason =
                format!("cannot resume a watch on the cluster: {}", response.cancel_reason);
            response.canceled.then(|| Err(Status::unavailable(reason)))
        }
        Ok(mut response) => {
            state.namespace.leave_events(&mut response.events);
            Some(Ok(response))
        }
        Err(status) => Some(Err(status)),
    }))
}

/// A named stream type, without which the compiler cannot prove the future of `open` to be `Send`.
struct Requests(std::pin::Pin<Box<dyn Stream<Item = pb::WatchRequest> + Send>>);

impl Stream for Requests {
    type Item = pb::WatchRequest;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        cx: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(cx)
    }
}
