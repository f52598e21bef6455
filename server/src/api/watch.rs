//! The Watch service, which connects a client's bidirectional stream to the watch hub.
//!
//! Each poll of the response stream handles at most one request and yields at most one response. A client that stops
//! reading therefore gets backpressure on its requests, which limits the responses they can queue, and a flood of
//! events cannot starve requests.

mod body;
mod event_cache;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use futures_util::stream::{Empty, empty};
use futures_util::task::AtomicWaker;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::watch_server::{self, WatchServer};
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::auth::Owner;
use mettle_core::node::Handle;
use mettle_core::platform::BoxFuture;
use mettle_core::watch::{Hub, NO_WATCHER, StreamId, WatchBody, WatchRejected, WatchResponse};
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Request, Response, Status, Streaming};
use tower_service::Service;

use super::access::{Credentials, authorize, open};
use super::response::header;
use super::{Refusal, require_leader};
use crate::{planted, probe};
use body::{ChunkedBody, PendingResponse, WriteState};

/// The Watch service of a member. tonic decodes the requests, and [`ChunkedBody`] encodes the responses.
#[derive(Clone)]
pub(super) struct WatchService(WatchServer<Watch>);

/// A response body, passed as a response extension to replace the body that tonic builds.
#[derive(Clone)]
struct Written(Arc<Mutex<Body>>);

impl WatchService {
    /// Creates the service, limiting each request message to `request_bytes_max`.
    pub(super) fn new(node: Handle, request_bytes_max: usize) -> WatchService {
        let watch = Watch { node, writing: WriteState::new() };
        WatchService(WatchServer::new(watch).max_decoding_message_size(request_bytes_max))
    }
}

impl NamedService for WatchService {
    const NAME: &'static str = watch_server::SERVICE_NAME;
}

impl Service<http::Request<Body>> for WatchService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.0, cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let called = self.0.call(request);
        Box::pin(async move {
            let Ok(mut response) = called.await;
            if let Some(Written(body)) = response.extensions_mut().remove::<Written>() {
                std::mem::swap(response.body_mut(), &mut *body.lock().expect("lock poisoned"));
            }
            Ok(response)
        })
    }
}

/// Ends a stream whose watchers were never authorized. Clients reopen a stream after `Unavailable`.
const AUTH_ENABLED: &str = "etcdserver: authentication was enabled after the watch was created";
/// Ends a stream in the same way, so that a client that knows the new password resumes its watchers.
const PASSWORD_CHANGED: &str = "etcdserver: the password was changed after the watch was created";

struct Watch {
    node: Handle,
    writing: Arc<WriteState>,
}

#[tonic::async_trait]
impl watch_server::Watch for Watch {
    type WatchStream = Empty<Result<pb::WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let asks_for_leader = require_leader::asks(request.metadata().as_ref());
        let asks_for_leader =
            if planted!("require_leader_always") { true } else { asks_for_leader };
        let (credentials, requests) = open(request);
        let mut answers = ResponseStream::open(self.node.clone(), credentials, requests);
        if asks_for_leader {
            answers.leader_lost = Some(Box::pin(require_leader::leader_lost(self.node.clone())));
        }
        let body = ChunkedBody::new(answers, Arc::clone(&self.writing));
        let body = Body::new(body.metered(self.node.meters()));
        let mut response = Response::new(empty());
        response.extensions_mut().insert(Written(Arc::new(Mutex::new(body))));
        Ok(response)
    }
}

/// The response stream of one client, which lasts until the client disconnects.
struct ResponseStream {
    node: Handle,
    /// The request stream; `None` after the client half-closes it. Responses continue regardless.
    requests: Option<Streaming<pb::WatchRequest>>,
    /// The credentials that opened the stream, which apply to all its requests.
    credentials: Credentials,
    /// Yields the next request and its caller. Later requests wait for it.
    authorizing: Option<BoxFuture<'static, Result<(pb::WatchRequest, Owner), Refusal>>>,
    /// The owner of the watchers, once one has been created.
    owner: Option<Owner>,
    stream: StreamId,
    woken: Arc<AtomicWaker>,
    /// Completes when the cluster loses its leader. Set only if the client sent `hasleader`.
    leader_lost: Option<BoxFuture<'static, ()>>,
}

impl ResponseStream {
    fn open(
        node: Handle,
        credentials: Credentials,
        requests: Streaming<pb::WatchRequest>,
    ) -> ResponseStream {
        let woken = Arc::new(AtomicWaker::new());
        let wake = woken.clone();
        let stream = node.hub().lock().expect("lock poisoned").open(Box::new(move || wake.wake()));
        ResponseStream {
            node,
            requests: Some(requests),
            credentials,
            authorizing: None,
            owner: None,
            stream,
            woken,
            leader_lost: None,
        }
    }

    /// Handles the next request, if one has arrived.
    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if self.authorizing.is_none() {
            let Some(requests) = &mut self.requests else { return Poll::Pending };
            let incoming = ready!(Pin::new(requests).poll_next(cx)).transpose();
            let failures = &self.node.meters().readings.streams.watch_receive_failures;
            let Some(incoming) = incoming.inspect_err(|error| failures.count(error))? else {
                self.requests = None;
                return Poll::Ready(Ok(()));
            };
            let (node, credentials) = (self.node.clone(), self.credentials.clone());
            self.authorizing = Some(Box::pin(async move {
                let permit = authorize(&node, &credentials, Call::Watch(&incoming)).await?;
                Ok((incoming, permit.owner()))
            }));
        }
        let authorized =
            ready!(self.authorizing.as_mut().expect("it was set above").as_mut().poll(cx));
        self.authorizing = None;
        match authorized {
            Ok((incoming, caller)) => self.handle_request(incoming, caller)?,
            Err(Refusal::Auth(error)) => {
                let mut hub = self.node.hub().lock().expect("lock poisoned");
                hub.reject(self.stream, WatchRejected::Auth(error));
            }
            Err(refusal) => return Poll::Ready(Err(refusal.into())),
        }
        Poll::Ready(Ok(()))
    }

    fn handle_request(&mut self, incoming: pb::WatchRequest, caller: Owner) -> Result<(), Status> {
        let mut hub = authorized_hub(&self.node, self.stream, self.owner.as_mut())?;
        match incoming.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                hub.create(self.stream, create.into());
                // If the policy has changed since this request was authorized, the next check notices.
                self.owner = Some(caller);
            }
            Some(RequestUnion::CancelRequest(cancel)) => hub.cancel(self.stream, cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => hub.progress(self.stream),
            // etcd ignores unknown request types.
            None => {}
        }
        if hub.is_behind(self.stream) {
            self.node.wake_hub();
        }
        Ok(())
    }

    fn next(&mut self) -> Result<Option<PendingResponse>, Status> {
        let mut hub = authorized_hub(&self.node, self.stream, self.owner.as_mut())?;
        let response = hub.next(self.stream);
        // An unsynced watcher may be waiting for the capacity just freed, or for the outbox to drain.
        if hub.is_behind(self.stream) {
            self.node.wake_hub();
        }
        let waiting_bytes = hub.waiting_bytes();
        drop(hub);
        let Some(response) = response else { return Ok(None) };
        if let WatchBody::Events { events, .. } = &response.body {
            self.node.metrics().events_sent.add(events.len() as u64);
        }
        // As in etcd, the header of a compaction response has no revision.
        let untold = matches!(response.body, WatchBody::Compacted(_));
        let revision = if untold { 0 } else { response.revision };
        Ok(Some(to_wire(header(&self.node, revision), response, waiting_bytes)))
    }
}

/// Locks the hub, and cancels the watchers of `stream` that the policy has stopped allowing. The policy is read under
/// the lock, so it is at least as new as every queued event.
fn authorized_hub<'n>(
    node: &'n Handle,
    stream: StreamId,
    owner: Option<&mut Owner>,
) -> Result<MutexGuard<'n, Hub>, Status> {
    let mut hub = node.hub().lock().expect("lock poisoned");
    if let Some(owner) = owner
        && owner.update(node.store().auth().policy())
    {
        if owner.lacks_credentials() {
            return Err(Status::unavailable(AUTH_ENABLED));
        }
        if owner.has_old_password() {
            return Err(Status::unavailable(PASSWORD_CHANGED));
        }
        if planted!("watcher_outlives_permission") {
            return Ok(hub);
        }
        hub.revoke(stream, |range| owner.read(range));
    }
    Ok(hub)
}

impl Stream for ResponseStream {
    type Item = Result<PendingResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // Register the waker before checking the outbox, so that no wake-up is lost.
        self.woken.register(cx.waker());
        if let Some(lost) = &mut self.leader_lost
            && lost.as_mut().poll(cx).is_ready()
        {
            probe!("watch stream ended without a leader");
            self.leader_lost = None;
            return Poll::Ready(Some(Err(Refusal::NoLeader.into())));
        }
        loop {
            let incoming = self.poll_request(cx);
            if let Poll::Ready(Err(status)) = incoming {
                return Poll::Ready(Some(Err(status)));
            }
            if let Some(response) = self.next()? {
                return Poll::Ready(Some(Ok(response)));
            }
            if incoming.is_pending() {
                return Poll::Pending;
            }
        }
    }
}

impl Drop for ResponseStream {
    fn drop(&mut self) {
        // A second panic would abort the process, and hide the one that poisoned the lock.
        if let Ok(mut hub) = self.node.hub().lock() {
            hub.close(self.stream);
        }
    }
}

fn to_wire(
    header: pb::ResponseHeader,
    response: WatchResponse,
    waiting_bytes: usize,
) -> PendingResponse {
    let wire = pb::WatchResponse {
        header: Some(header),
        watch_id: response.watch_id,
        ..Default::default()
    };
    let head = match response.body {
        WatchBody::Created => pb::WatchResponse { created: true, ..wire },
        WatchBody::Rejected(rejected) => pb::WatchResponse {
            created: wire.watch_id == NO_WATCHER,
            canceled: true,
            cancel_reason: reason(rejected),
            ..wire
        },
        WatchBody::Canceled => pb::WatchResponse { canceled: true, ..wire },
        WatchBody::Compacted(compact_revision) => {
            pb::WatchResponse { canceled: true, compact_revision, ..wire }
        }
        WatchBody::Progress => wire,
        WatchBody::Events { events, fragment } => {
            return PendingResponse {
                head: pb::WatchResponse { fragment, ..wire },
                events,
                waiting_bytes,
            };
        }
    };
    PendingResponse { head, events: Vec::new(), waiting_bytes }
}

/// Returns etcd's `cancel_reason` for a rejected watch.
///
/// # Source
/// etcd `mvcc/watcher.go`, `v3rpc/watch.go`.
fn reason(rejected: WatchRejected) -> String {
    match rejected {
        WatchRejected::DuplicateId | WatchRejected::EmptyRange => format!("mvcc: {rejected}"),
        WatchRejected::NegativeRevision => Refusal::Compacted.code_and_text().1.to_owned(),
        // Go's client parses this form to decide whether to log in again.
        WatchRejected::Auth(error) => {
            let (code, text) = Refusal::Auth(error).code_and_text();
            format!("rpc error: code = {code:?} desc = {text}")
        }
    }
}
