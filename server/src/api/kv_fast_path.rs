//! A fast path that dispatches KV calls, which are most of the traffic, by path prefix and bypasses the router.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::{Either, Map};
use http::{Request, Response};
use mettle_api::etcdserverpb::kv_server::KvServer;
use tonic::body::Body;
use tonic::service::Routes;
use tower_service::Service;

use super::kv::Kv;
use super::response_budget::written;
use crate::platform::BoxFuture;

/// The path prefix of the KV service.
const KV: &str = "/etcdserverpb.KV/";

type Answered = Result<Response<Body>, Infallible>;

/// Sends KV calls directly to the KV service and all other requests to the router.
#[derive(Clone)]
pub struct KvFastPath {
    kv: KvServer<Kv>,
    routes: Routes,
}

impl KvFastPath {
    /// Creates the service. `routes` must cover all services, including KV.
    pub(super) fn new(kv: KvServer<Kv>, routes: Routes) -> KvFastPath {
        KvFastPath { kv, routes }
    }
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
        if request.uri().path().starts_with(KV) {
            Either::Left(self.kv.call(request).map(|answered| answered.map(written)))
        } else {
            Either::Right(self.routes.call(request))
        }
    }
}
