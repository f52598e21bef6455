//! A fast path that dispatches KV calls, which are most of the traffic, by path prefix and bypasses the router.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::{Either, Map};
use http::{Request, Response};
use mettle_api::etcdserverpb::kv_server::{Kv as _, KvServer};
use mettle_core::platform::BoxFuture;
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower_service::Service;

use super::kv::Kv;
use super::response_budget::written;
use super::{gzip, unary};

/// The path prefix of the KV service.
const KV: &str = "/etcdserverpb.KV/";

type Answered = Result<Response<Body>, Infallible>;

/// A unary method of the KV service.
type Method<Q, A> = fn(&Kv, tonic::Request<Q>) -> BoxFuture<'_, Result<tonic::Response<A>, Status>>;

/// Sends KV calls directly to the KV service and all other requests to the router.
#[derive(Clone)]
pub struct KvFastPath {
    kv: Arc<Kv>,
    request_bytes_max: usize,
    routes: Routes,
}

impl KvFastPath {
    /// Creates the service. `routes` must cover all services, including KV.
    pub(super) fn new(kv: Kv, request_bytes_max: usize, routes: Routes) -> KvFastPath {
        KvFastPath { kv: Arc::new(kv), request_bytes_max, routes }
    }

    fn unary<Q, A>(
        &self,
        request: Request<Body>,
        method: Method<Q, A>,
    ) -> BoxFuture<'static, Answered>
    where
        Q: Message + Default + 'static,
        A: Message + 'static,
    {
        let (kv, bytes_max) = (Arc::clone(&self.kv), self.request_bytes_max);
        let (parts, body) = request.into_parts();
        Box::pin(async move {
            let called = match unary::read(body).await {
                Ok(message) => {
                    method(&kv, tonic::Request::from_http(Request::from_parts(parts, message)))
                }
                Err(body) => {
                    return through_tonic(&kv, bytes_max, Request::from_parts(parts, body)).await;
                }
            };
            Ok(called.await.map_or_else(Status::into_http, unary::respond))
        })
    }
}

fn through_tonic(
    kv: &Arc<Kv>,
    bytes_max: usize,
    request: Request<Body>,
) -> BoxFuture<'static, Answered> {
    KvServer::from_arc(Arc::clone(kv)).max_decoding_message_size(bytes_max).call(request)
}

impl Service<Request<Body>> for KvFastPath {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<
        Map<BoxFuture<'static, Answered>, fn(Answered) -> Answered>,
        <Routes as Service<Request<Body>>>::Future,
    >;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request<Body>>::poll_ready(&mut self.routes, context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(method) = request.uri().path().strip_prefix(KV) else {
            return Either::Right(self.routes.call(request));
        };
        let is_plain = !request.headers().contains_key(gzip::ENCODING);
        let called = match method {
            "Range" if is_plain => self.unary(request, |kv, request| kv.range(request)),
            "Put" if is_plain => self.unary(request, |kv, request| kv.put(request)),
            "Txn" if is_plain => self.unary(request, |kv, request| kv.txn(request)),
            _ => through_tonic(&self.kv, self.request_bytes_max, request),
        };
        Either::Left(called.map(|answered| answered.map(written)))
    }
}
