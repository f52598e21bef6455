//! Implements the `hasleader` request metadata, which fails a call while the cluster has no leader.
//!
//! # Source
//! etcd `v3rpc/interceptor.go`: unary calls and new streams are rejected immediately. Open streams end after three
//! consecutive checks, one election timeout apart, find no leader.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::future::{Either, FutureExt as _, Ready, ready};
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use http::{HeaderMap, HeaderName, Request, Response};
use mettle_core::node::Handle;
use mettle_core::transport::is_grpc;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::Refusal;
use crate::{planted, probe};

/// Number of consecutive leaderless checks after which a stream ends.
const LEADERLESS_CHECKS: u32 = 3;

/// Returns whether a call requires a leader (clientv3's `WithRequireLeader`).
pub(super) fn asks(headers: &HeaderMap) -> bool {
    static NAME: HeaderName = HeaderName::from_static("hasleader");
    headers.get(&NAME).is_some_and(|value| value == "true")
}

/// Returns whether calls that require a leader are rejected.
///
/// The only voter is about to elect itself, so its calls wait for that. Clients treat the rejection as fatal for a
/// watch, and with etcd they never see it after such a restart, because etcd serves only once it has a leader.
fn lacks_leader(node: &Handle) -> bool {
    let voters = || node.members().into_iter().filter(|it| !it.is_learner).map(|it| it.id);
    node.status().leader == 0 && !voters().eq([node.identity().member_id])
}

/// Completes once [`LEADERLESS_CHECKS`] consecutive checks have found no leader.
pub(super) async fn leader_lost(node: Handle) {
    let mut checks = 0;
    while checks < LEADERLESS_CHECKS {
        node.platform().clock.sleep(node.config().election_timeout).await;
        let has_leader = node.status().leader != 0;
        // Planted bug: does not reset the count when a leader returns.
        if planted!("leaderless_time_accumulates") && has_leader {
            continue;
        }
        checks = if has_leader { 0 } else { checks + 1 };
    }
}

/// Makes `responses` fail once the leader is [lost](leader_lost), if the call `needs_leader`.
pub(super) fn guard<T: 'static>(
    node: &Handle,
    needs_leader: bool,
    responses: impl Stream<Item = Result<T, Status>> + Send + 'static,
) -> BoxStream<'static, Result<T, Status>> {
    let mut responses = responses.boxed();
    if !needs_leader {
        return responses;
    }
    let mut lost = Box::pin(leader_lost(node.clone()).fuse());
    Box::pin(stream::poll_fn(move |cx| match lost.poll_unpin(cx) {
        Poll::Ready(()) => Poll::Ready(Some(Err(Refusal::NoLeader.into()))),
        Poll::Pending => responses.poll_next_unpin(cx),
    }))
}

/// Middleware that rejects calls that require a leader while there is none.
#[derive(Clone)]
pub struct RequireLeader<S> {
    inner: S,
    node: Handle,
}

impl<S> RequireLeader<S> {
    pub(super) fn new(inner: S, node: Handle) -> Self {
        RequireLeader { inner, node }
    }
}

impl<S> Service<Request<Body>> for RequireLeader<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<Ready<Result<Response<Body>, Infallible>>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if asks(request.headers()) && is_grpc(request.headers()) && lacks_leader(&self.node) {
            probe!("request refused without a leader");
            let refusal = Status::from(Refusal::NoLeader).into_http();
            return Either::Left(ready(Ok(refusal)));
        }
        Either::Right(self.inner.call(request))
    }
}
