//! Watch: a stream of wishes in, a stream of answers out, with the hub in between.
//!
//! Each poll of the answers takes at most one wish and gives at most one answer. So a client that
//! does not read is not read from either, which bounds what its own wishes can queue; and a flood
//! of events does not keep a wish waiting.

mod pieces;
mod ring;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::{Empty, empty};
use futures_util::task::AtomicWaker;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_create_request::FilterType;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::watch_server::{self, WatchServer};
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Request, Response, Status, Streaming};
use tower_service::Service;

use super::Refusal;
use super::answer::header;
use super::require_leader;
use crate::command::KeyRange;
use crate::node::Handle;
use crate::platform::BoxFuture;
use crate::watch::{StreamId, WatchBody, WatchRejected, WatchRequest, WatchResponse};
use crate::{planted, probe};
use pieces::{Answer, Pieces, Writing};

/// The Watch service of a member. tonic reads the wishes, and [`Pieces`] writes the answers.
#[derive(Clone)]
pub(super) struct Served(WatchServer<Watch>);

/// The body of a response, among its extensions until it takes the place of tonic's.
#[derive(Clone)]
struct Written(Arc<Mutex<Body>>);

impl Served {
    /// A wish may have so many bytes.
    pub(super) fn new(node: Handle, wish_bytes: usize) -> Served {
        let watch = Watch { node, writing: Writing::new() };
        Served(WatchServer::new(watch).max_decoding_message_size(wish_bytes))
    }
}

impl NamedService for Served {
    const NAME: &'static str = watch_server::SERVICE_NAME;
}

impl Service<http::Request<Body>> for Served {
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
                std::mem::swap(response.body_mut(), &mut *body.lock().expect("no holder panics"));
            }
            Ok(response)
        })
    }
}

struct Watch {
    node: Handle,
    writing: Arc<Writing>,
}

#[tonic::async_trait]
impl watch_server::Watch for Watch {
    type WatchStream = Empty<Result<pb::WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let asks_for_leader = require_leader::asks(request.metadata().as_ref()) || planted!("M25");
        let mut answers = Answers::open(self.node.clone(), request.into_inner());
        if asks_for_leader {
            answers.leader_lost = Some(Box::pin(require_leader::leader_lost(self.node.clone())));
        }
        let body = Body::new(Pieces::new(answers, Arc::clone(&self.writing)));
        let mut response = Response::new(empty());
        response.extensions_mut().insert(Written(Arc::new(Mutex::new(body))));
        Ok(response)
    }
}

/// The answers to one client, until the client hangs up.
struct Answers {
    node: Handle,
    /// `None` when the client has said all it wants to say; it is told on nevertheless.
    wishes: Option<Streaming<pb::WatchRequest>>,
    stream: StreamId,
    woken: Arc<AtomicWaker>,
    /// Completes when nobody leads, for a client that asked for a leader.
    leader_lost: Option<BoxFuture<'static, ()>>,
}

impl Answers {
    fn open(node: Handle, wishes: Streaming<pb::WatchRequest>) -> Answers {
        let woken = Arc::new(AtomicWaker::new());
        let wake = woken.clone();
        let stream =
            node.hub().lock().expect("no holder panics").open(Box::new(move || wake.wake()));
        Answers { node, wishes: Some(wishes), stream, woken, leader_lost: None }
    }

    /// Takes the next wish, if one has come.
    fn poll_wish(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let Some(wishes) = &mut self.wishes else { return Poll::Pending };
        match Pin::new(wishes).poll_next(cx) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(None) => self.wishes = None,
            Poll::Ready(Some(Err(status))) => return Poll::Ready(Err(status)),
            Poll::Ready(Some(Ok(wish))) => self.fulfil(wish),
        }
        Poll::Ready(Ok(()))
    }

    fn fulfil(&self, wish: pb::WatchRequest) {
        let mut hub = self.node.hub().lock().expect("no holder panics");
        match wish.request_union {
            Some(RequestUnion::CreateRequest(create)) => hub.create(self.stream, create.into()),
            Some(RequestUnion::CancelRequest(cancel)) => hub.cancel(self.stream, cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => hub.progress(self.stream),
            // etcd ignores what it does not know.
            None => {}
        }
        if hub.is_behind(self.stream) {
            self.node.wake_hub();
        }
    }

    fn next(&self) -> Option<Answer> {
        let mut hub = self.node.hub().lock().expect("no holder panics");
        let response = hub.next(self.stream);
        // An unsynced watcher may wait for the room that it leaves, or for a client that has taken everything.
        if hub.is_behind(self.stream) {
            self.node.wake_hub();
        }
        let waiting_bytes = hub.waiting_bytes();
        drop(hub);
        let response = response?;
        // As in etcd, which tells of compaction without a revision.
        let untold = matches!(response.body, WatchBody::Compacted(_));
        let revision = if untold { 0 } else { response.revision };
        Some(to_wire(header(&self.node, revision), response, waiting_bytes))
    }
}

impl Stream for Answers {
    type Item = Result<Answer, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // The waker is registered before the look, so that no response queued from now on is missed.
        self.woken.register(cx.waker());
        if let Some(lost) = &mut self.leader_lost
            && lost.as_mut().poll(cx).is_ready()
        {
            probe!("watch stream ended without a leader");
            self.leader_lost = None;
            return Poll::Ready(Some(Err(Refusal::NoLeader.into())));
        }
        loop {
            let wish = self.poll_wish(cx);
            if let Poll::Ready(Err(status)) = wish {
                return Poll::Ready(Some(Err(status)));
            }
            if let Some(response) = self.next() {
                return Poll::Ready(Some(Ok(response)));
            }
            if wish.is_pending() {
                return Poll::Pending;
            }
        }
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        // A second panic would abort the process, and hide the one that poisoned the lock.
        if let Ok(mut hub) = self.node.hub().lock() {
            hub.close(self.stream);
        }
    }
}

impl From<pb::WatchCreateRequest> for WatchRequest {
    /// An empty key means the smallest one; filters that do not exist are ignored, as in etcd.
    fn from(wire: pb::WatchCreateRequest) -> Self {
        let leave_out = |filter: FilterType| wire.filters.contains(&filter.into());
        let (no_put, no_delete) = (leave_out(FilterType::Noput), leave_out(FilterType::Nodelete));
        let key = if wire.key.is_empty() { Bytes::from_static(b"\0") } else { wire.key };
        WatchRequest {
            range: KeyRange { key, range_end: wire.range_end },
            start_revision: wire.start_revision,
            watch_id: wire.watch_id,
            progress_notify: wire.progress_notify,
            no_put,
            no_delete,
            prev_kv: wire.prev_kv,
            fragment: wire.fragment,
        }
    }
}

fn to_wire(header: pb::ResponseHeader, response: WatchResponse, waiting_bytes: usize) -> Answer {
    let wire = pb::WatchResponse {
        header: Some(header),
        watch_id: response.watch_id,
        ..Default::default()
    };
    let head = match response.body {
        WatchBody::Created => pb::WatchResponse { created: true, ..wire },
        WatchBody::Rejected(rejected) => pb::WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason(rejected).to_owned(),
            ..wire
        },
        WatchBody::Canceled => pb::WatchResponse { canceled: true, ..wire },
        WatchBody::Compacted(compact_revision) => {
            pb::WatchResponse { canceled: true, compact_revision, ..wire }
        }
        WatchBody::Progress => wire,
        WatchBody::Events { events, fragment } => {
            return Answer { head: pb::WatchResponse { fragment, ..wire }, events, waiting_bytes };
        }
    };
    Answer { head, events: Vec::new(), waiting_bytes }
}

/// # Source
/// etcd `mvcc/watcher.go`, `v3rpc/watch.go`.
fn reason(rejected: WatchRejected) -> &'static str {
    match rejected {
        WatchRejected::DuplicateId => "mvcc: duplicate watch ID provided on the WatchStream",
        WatchRejected::EmptyRange => "mvcc: watcher range is empty",
        WatchRejected::NegativeRevision => Refusal::Compacted.code_and_text().1,
    }
}
