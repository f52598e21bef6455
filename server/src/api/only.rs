//! Keeps an address to one protocol: `--listen-client-http-urls` parts gRPC from JSON, health and metrics.
//!
//! The content type and the path both count. The routes go by the path alone, so a wrong content type would get past.
//!
//! # Source
//! etcd `embed/serve.go`, `serve`: such an address has a server of grpc-go or one of `net/http`, and not the other.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::future::Either;
use http::{Request, Response, StatusCode};
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::unfit::Unfit;
use super::{SERVICES, gateway, no_page, service, unserved};
use crate::platform::BoxFuture;
use crate::transport::is_grpc;

/// What clients speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The services of etcd.
    Grpc,
    /// The JSON gateway and the pages.
    Http,
}

impl Protocol {
    fn takes(self, request: &Request<Body>) -> bool {
        let is_call = is_grpc(request.headers());
        let is_service = SERVICES.contains(&service(request.uri().path()));
        match self {
            Protocol::Grpc => is_call && is_service,
            Protocol::Http => !is_call && !is_service,
        }
    }

    async fn refuse(self, request: Request<Body>) -> Response<Body> {
        let request = request.map(axum::body::Body::new);
        match (self, is_grpc(request.headers())) {
            (Protocol::Grpc, true) | (Protocol::Http, false) => unserved(request).await,
            // The request may be a stream that never ends, so nobody reads it.
            (Protocol::Http, true) => no_page(),
            (Protocol::Grpc, false) => {
                gateway::drain(request).await;
                no_call()
            }
        }
    }
}

/// # Source
/// grpc-go `internal/transport/http2_server.go`, `operateHeaders`: the two codes for another content type.
fn no_call() -> Response<Body> {
    let mut refusal: Response<Body> = Status::from(Unfit::NoCall).into_http();
    *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    refusal
}

/// See the head of the file.
#[derive(Clone)]
pub struct Only<S> {
    protocol: Option<Protocol>,
    inner: S,
}

impl<S> Only<S> {
    /// Without a protocol every request passes.
    pub fn new(protocol: Option<Protocol>, inner: S) -> Self {
        Only { protocol, inner }
    }
}

impl<S> Service<Request<Body>> for Only<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<BoxFuture<'static, Result<Response<Body>, Infallible>>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self.protocol.filter(|protocol| !protocol.takes(&request)) {
            Some(only) => Either::Left(Box::pin(async move { Ok(only.refuse(request).await) })),
            None => Either::Right(self.inner.call(request)),
        }
    }
}
