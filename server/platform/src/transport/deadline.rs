//! Enforces a call's `grpc-timeout`, from the request headers to the last byte of the response.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, Request, Response};
use http_body::{Body as _, Frame, SizeHint};
use tonic::{Status, body::Body};
use tower_service::Service;

use super::PREFIX_BYTES;
use crate::{BoxFuture, Clock, Sleep, hook};

/// The status message of a call that timed out.
const TEXT: &str = "context deadline exceeded";

/// The coverage probe that is hit when the server abandons a call at its deadline.
pub(super) const REFUSED: &str = "refused a call whose deadline has passed";

/// Parses the `grpc-timeout` header. Returns `None` if it is missing or malformed.
///
/// # Source
/// gRPC over HTTP/2, `Timeout`: up to 8 digits and a unit.
pub fn grpc_timeout(headers: &HeaderMap) -> Option<Duration> {
    static NAME: HeaderName = HeaderName::from_static("grpc-timeout");
    let text = headers.get(&NAME)?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let value: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(value * 3600)),
        "M" => Some(Duration::from_secs(value * 60)),
        "S" => Some(Duration::from_secs(value)),
        "m" => Some(Duration::from_millis(value)),
        "u" => Some(Duration::from_micros(value)),
        "n" => Some(Duration::from_nanos(value)),
        _ => None,
    }
}

/// Wraps services in [`Deadline`].
#[derive(Clone)]
pub struct DeadlineLayer {
    clock: Arc<dyn Clock>,
}

impl DeadlineLayer {
    /// Creates a layer that measures deadlines on `clock`.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        DeadlineLayer { clock }
    }
}

impl<S> tower_layer::Layer<S> for DeadlineLayer {
    type Service = Deadline<S>;

    fn layer(&self, inner: S) -> Deadline<S> {
        Deadline { inner, clock: self.clock.clone() }
    }
}

/// A service that cancels the call and returns `DeadlineExceeded` when the call's deadline passes.
#[derive(Clone)]
pub struct Deadline<S> {
    inner: S,
    clock: Arc<dyn Clock>,
}

impl<S, B> Service<Request<B>> for Deadline<S>
where
    S: Service<Request<B>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let limit = grpc_timeout(request.headers()).filter(|_| is_grpc(request.headers()));
        let work = self.inner.call(request);
        let Some(limit) = limit else { return Box::pin(work) };
        let clock = self.clock.clone();
        let (until, mut timer) = (clock.now() + limit, clock.sleep(limit));
        Box::pin(async move {
            let response = tokio::select! {
                biased;
                response = work => Some(response?),
                () = &mut timer => None,
            };
            // The timer has millisecond resolution, so check the clock too.
            let Some(in_time) = response.filter(|_| clock.now() <= until) else {
                hook::reached(REFUSED);
                return Ok(exceeded().into_http());
            };
            Ok(hold(in_time, timer))
        })
    }
}

/// Returns whether the request's content type is gRPC.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("application/grpc"))
}

/// Returns the status of a call that timed out.
pub(super) fn exceeded() -> Status {
    Status::deadline_exceeded(TEXT)
}

/// Wraps the response body so that the call's deadline also applies while the body is sent.
pub(super) fn hold(response: Response<Body>, timer: Pin<Box<dyn Sleep>>) -> Response<Body> {
    response.map(|body| {
        if body.is_end_stream() {
            body
        } else {
            Body::new(DeadlineBody { body, timer, place: MessagePosition::default(), over: false })
        }
    })
}

/// The position of a body within its current gRPC message.
#[derive(Default)]
struct MessagePosition {
    /// Bytes of the five-byte message prefix seen so far; 0 between messages.
    prefix: usize,
    /// Bytes of the message still to come. Valid once the prefix is complete.
    left: u32,
}

impl MessagePosition {
    fn pass(&mut self, mut data: &[u8]) {
        while let Some((byte, rest)) = data.split_first() {
            if self.prefix < PREFIX_BYTES {
                // Shifting in the four length bytes pushes the leading compression flag out of the `u32`.
                self.left = (self.left << 8) | u32::from(*byte);
                self.prefix += 1;
                data = rest;
            } else {
                let taken = self.left.min(u32::try_from(data.len()).unwrap_or(u32::MAX));
                self.left -= taken;
                data = &data[taken as usize..];
            }
            if self.prefix == PREFIX_BYTES && self.left == 0 {
                self.prefix = 0;
            }
        }
    }
}

/// A response body that ends with `DeadlineExceeded` in its trailers when the timer fires.
///
/// In the middle of a message it returns an error instead, since trailers would truncate the message. The server then
/// resets the stream with `CANCEL`, which grpc-go reports as `DeadlineExceeded` once its own deadline has passed.
struct DeadlineBody {
    body: Body,
    timer: Pin<Box<dyn Sleep>>,
    place: MessagePosition,
    over: bool,
}

impl http_body::Body for DeadlineBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.over {
            return Poll::Ready(None);
        }
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            if let Some(Ok(frame)) = &frame
                && let Some(data) = frame.data_ref()
            {
                self.place.pass(data);
            }
            return Poll::Ready(frame);
        }
        if self.timer.as_mut().poll(cx).is_pending() {
            return Poll::Pending;
        }
        self.over = true;
        // Dropping the inner body cancels the work that produces it.
        self.body = Body::empty();
        if self.place.prefix > 0 {
            let mut status = exceeded();
            status.set_source(Arc::new(h2::Error::from(h2::Reason::CANCEL)));
            return Poll::Ready(Some(Err(status)));
        }
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(match exceeded().add_header(&mut trailers) {
            Ok(()) => Ok(Frame::trailers(trailers)),
            Err(status) => Err(status),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.over || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        // The body may end early at the deadline, so the inner lower bound does not hold.
        SizeHint::default()
    }
}
