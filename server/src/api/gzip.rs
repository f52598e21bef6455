//! gRPC gzip support: a call with `grpc-encoding: gzip` may send compressed messages and receives compressed responses.
//!
//! Compression is middleware on the HTTP bodies, so it also covers watch and streamed Range responses, which bypass
//! tonic's encoder. A call without that header passes through unchanged, whatever encodings it accepts.
//!
//! # Source
//! grpc-go `server.go`, `processUnaryRPC`: responses use the request's encoding; the error text for an unknown one.

mod messages;

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::future::{Either, ready};
use http::{HeaderName, HeaderValue, Request, Response};
use http_body::Body as _;
use mettle_core::limits::INFLATED_BYTES_MAX;
use mettle_core::peer::ByteBudget;
use mettle_core::platform::BoxFuture;
use mettle_core::transport::is_grpc;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::ProtocolError;
use messages::{Direction, recoded};

pub(super) const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const GZIP: HeaderValue = HeaderValue::from_static("gzip");

/// Middleware that decompresses requests and compresses responses for calls that use gzip.
#[derive(Clone)]
pub struct Gzip<S> {
    inner: S,
    /// The size limit and shared memory budget for decompressed requests.
    inbound: Direction,
}

impl<S> Gzip<S> {
    /// Wraps `inner`, limiting each decompressed message to `request_bytes`. The caller limits the compressed size.
    pub(crate) fn new(inner: S, request_bytes: usize) -> Self {
        let budget = ByteBudget::new(INFLATED_BYTES_MAX.max(request_bytes.saturating_add(1)));
        Gzip { inner, inbound: Direction::In { bytes_max: request_bytes, budget } }
    }
}

impl<S> Service<Request<Body>> for Gzip<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, Infallible>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let encoding = request.headers().get(ENCODING);
        let encoding = encoding.filter(|name| *name != "identity" && is_grpc(request.headers()));
        let Some(encoding) = encoding else { return Either::Left(self.inner.call(request)) };
        let answered: BoxFuture<'static, _> = if encoding == "gzip" {
            request.headers_mut().remove(ENCODING);
            let direction = self.inbound.clone();
            let called = self.inner.call(request.map(|body| recoded(body, direction)));
            Box::pin(async move { called.await.map(compressed) })
        } else {
            Box::pin(ready(Ok(unknown(encoding))))
        };
        Either::Right(answered)
    }
}

fn compressed(mut response: Response<Body>) -> Response<Body> {
    // Trailers-only errors and plain HTTP responses contain no gRPC messages.
    if response.body().is_end_stream() || !is_grpc(response.headers()) {
        return response;
    }
    response.headers_mut().insert(ENCODING, GZIP);
    response.map(|body| recoded(body, Direction::Out))
}

/// Builds the error for an unsupported encoding, advertising gzip as the supported one.
fn unknown(encoding: &HeaderValue) -> Response<Body> {
    let name = String::from_utf8_lossy(encoding.as_bytes()).into_owned();
    let mut refusal: Response<Body> = Status::from(ProtocolError::Encoding(name)).into_http();
    refusal.headers_mut().insert("grpc-accept-encoding", GZIP);
    refusal
}
