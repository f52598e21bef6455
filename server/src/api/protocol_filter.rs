//! Restricts a listener to one protocol, so that `--listen-client-http-urls` separates gRPC from plain HTTP.
//!
//! Both the content type and the path are checked. Routing uses only the path, so a wrong content type would get past.
//!
//! # Source
//! etcd `embed/serve.go`, `serve`: such a listener runs either a grpc-go server or a `net/http` server, not both.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::future::Either;
use http::{Request, Response, StatusCode};
use mettle_core::platform::BoxFuture;
use mettle_core::transport::is_grpc;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::protocol_error::ProtocolError;
use super::{SERVICES, gateway, no_page, service, unserved};

/// The protocol that a client listener accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// etcd's gRPC services.
    Grpc,
    /// The JSON gateway and the health, version and metrics endpoints.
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
            // Do not drain the request: it may be an endless stream.
            (Protocol::Http, true) => no_page(),
            (Protocol::Grpc, false) => {
                gateway::drain(request).await;
                no_call()
            }
        }
    }
}

/// Builds the error for a plain HTTP request to a gRPC-only listener.
///
/// # Source
/// grpc-go `internal/transport/http2_server.go`, `operateHeaders`: the HTTP and gRPC codes for a wrong content type.
fn no_call() -> Response<Body> {
    let mut refusal: Response<Body> = Status::from(ProtocolError::NoCall).into_http();
    *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    refusal
}

/// Middleware that rejects requests of the protocol that a listener does not serve.
#[derive(Clone)]
pub struct ProtocolFilter<S> {
    protocol: Option<Protocol>,
    inner: S,
}

impl<S> ProtocolFilter<S> {
    /// Restricts `inner` to `protocol`. With `None`, all requests pass.
    pub fn new(protocol: Option<Protocol>, inner: S) -> Self {
        ProtocolFilter { protocol, inner }
    }
}

impl<S> Service<Request<Body>> for ProtocolFilter<S>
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
