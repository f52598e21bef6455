//! gzip: a call that says `grpc-encoding: gzip` may send compressed messages, and gets compressed answers.
//!
//! The services know nothing of it. Messages are changed on their way in and out, so watches and long answers, which
//! tonic does not write, are treated like all others. A call without that header passes untouched, whatever it accepts.
//!
//! # Source
//! grpc-go `server.go`, `processUnaryRPC`: the answer has the encoding of the request, and the words for an unknown one.

mod messages;

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures_util::future::{Either, ready};
use http::{HeaderName, HeaderValue, Request, Response};
use http_body::Body as _;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::Unfit;
use crate::limits::INFLATED_BYTES_MAX;
use crate::peer::Allowance;
use crate::platform::BoxFuture;
use crate::transport::is_grpc;
use messages::{Way, recoded};

const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const GZIP: HeaderValue = HeaderValue::from_static("gzip");

/// See the head of the file.
#[derive(Clone)]
pub struct Gzip<S> {
    inner: S,
    /// What the requests of all calls may take once they are decompressed.
    way_in: Way,
}

impl<S> Gzip<S> {
    /// A message of a request may have so many bytes once it is decompressed. The caller bounds its bytes on the wire.
    pub(super) fn new(inner: S, request_bytes: usize) -> Self {
        let room = Allowance::new(INFLATED_BYTES_MAX.max(request_bytes.saturating_add(1)));
        Gzip { inner, way_in: Way::In { bytes_max: request_bytes, room } }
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
            let way = self.way_in.clone();
            let called = self.inner.call(request.map(|body| recoded(body, way)));
            Box::pin(async move { called.await.map(compressed) })
        } else {
            Box::pin(ready(Ok(unknown(encoding))))
        };
        Either::Right(answered)
    }
}

fn compressed(mut response: Response<Body>) -> Response<Body> {
    // A refusal has no messages, and neither has a page.
    if response.body().is_end_stream() || !is_grpc(response.headers()) {
        return response;
    }
    response.headers_mut().insert(ENCODING, GZIP);
    response.map(|body| recoded(body, Way::Out))
}

/// The refusal of another encoding. It names the one that is taken.
fn unknown(encoding: &HeaderValue) -> Response<Body> {
    let name = String::from_utf8_lossy(encoding.as_bytes()).into_owned();
    let mut refusal: Response<Body> = Status::from(Unfit::Encoding(name)).into_http();
    refusal.headers_mut().insert("grpc-accept-encoding", GZIP);
    refusal
}
