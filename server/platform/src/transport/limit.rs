//! Rejects oversized gRPC messages by their length prefix, as grpc-go does, without buffering them.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use bytes::{Buf as _, Bytes};
use http::Request;
use http::header::CONTENT_TYPE;
use http_body::{Body as _, Frame, SizeHint};
use tonic::{Status, body::Body};
use tower_service::Service;

use super::PREFIX_BYTES;
use crate::hook;

/// Wraps services in [`Limit`].
#[derive(Clone, Debug)]
pub struct LimitLayer {
    max_bytes: usize,
    taken_bytes: Arc<AtomicU64>,
}

impl LimitLayer {
    /// Creates a layer that accepts messages of up to `max_bytes`, and adds all received gRPC bytes to `taken_bytes`.
    pub fn new(max_bytes: usize, taken_bytes: Arc<AtomicU64>) -> Self {
        LimitLayer { max_bytes, taken_bytes }
    }
}

impl<S> tower_layer::Layer<S> for LimitLayer {
    type Service = Limit<S>;

    fn layer(&self, inner: S) -> Limit<S> {
        Limit { inner, max_bytes: self.max_bytes, taken_bytes: self.taken_bytes.clone() }
    }
}

/// A service that fails a request with `ResourceExhausted` at its first oversized message.
///
/// tonic's built-in limit returns a different code (`OutOfRange`) and message than etcd does.
#[derive(Clone, Debug)]
pub struct Limit<S> {
    inner: S,
    max_bytes: usize,
    taken_bytes: Arc<AtomicU64>,
}

impl<S> Service<Request<Body>> for Limit<S>
where
    S: Service<Request<Body>, Error = Infallible>,
{
    type Response = S::Response;
    type Error = Infallible;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> S::Future {
        let lengths = Lengths { max_bytes: self.max_bytes, head: 0, length: 0, left: 0 };
        // Non-gRPC requests have no message framing; their handlers enforce their own size limit.
        let kind = request.headers().get(CONTENT_TYPE).map(http::HeaderValue::as_bytes);
        let is_grpc = kind.is_some_and(|kind| kind.starts_with(b"application/grpc"));
        let taken_bytes = &self.taken_bytes;
        self.inner.call(request.map(|body| {
            if body.is_end_stream() || !is_grpc {
                body
            } else {
                Body::new(Limited { body, lengths, taken_bytes: taken_bytes.clone(), over: false })
            }
        }))
    }
}

/// The coverage probe that is hit by [`too_large`].
pub(super) const REFUSED: &str = "refused a message that is too large";

/// Builds the status for an oversized message, with the same text as grpc-go.
///
/// # Source
/// grpc-go `rpc_util.go`, `recvMsg`.
fn too_large(length: usize, max_bytes: usize) -> Status {
    hook::reached(REFUSED);
    Status::resource_exhausted(format!(
        "grpc: received message larger than max ({length} vs. {max_bytes})"
    ))
}

/// Tracks gRPC message boundaries in a byte stream that arrives in arbitrary chunks.
struct Lengths {
    max_bytes: usize,
    /// Bytes of the current message prefix seen so far. `length` accumulates the length that they encode.
    head: usize,
    length: usize,
    /// Bytes of the current message still to come.
    left: usize,
}

impl Lengths {
    fn take(&mut self, mut bytes: &[u8]) -> Result<(), Status> {
        while !bytes.is_empty() {
            if self.left > 0 {
                let inside = self.left.min(bytes.len());
                bytes.advance(inside);
                self.left -= inside;
                continue;
            }
            let byte = bytes.get_u8();
            // The first byte is the compression flag, which is not part of the length.
            self.length = if self.head == 0 { 0 } else { self.length << 8 | usize::from(byte) };
            self.head += 1;
            if self.head == PREFIX_BYTES {
                if self.length > self.max_bytes {
                    return Err(too_large(self.length, self.max_bytes));
                }
                (self.head, self.left) = (0, self.length);
            }
        }
        Ok(())
    }
}

/// A request body that fails at the length prefix of an oversized message.
struct Limited {
    body: Body,
    lengths: Lengths,
    taken_bytes: Arc<AtomicU64>,
    over: bool,
}

impl http_body::Body for Limited {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.over {
            return Poll::Ready(None);
        }
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame
            && let Some(bytes) = frame.data_ref()
        {
            self.taken_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            if let Err(status) = self.lengths.take(bytes) {
                self.over = true;
                return Poll::Ready(Some(Err(status)));
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.over || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(length: usize) -> Vec<u8> {
        let head = u32::try_from(length).unwrap().to_be_bytes();
        // The payload would parse as the prefix of a huge message if the boundaries were lost.
        [&[0][..], &head, &vec![0xff; length]].concat()
    }

    #[test]
    fn the_first_message_above_the_limit_is_refused_however_the_bytes_are_cut() {
        let fits = [message(3), message(0), message(7), message(7)].concat();
        let bytes = [fits.clone(), message(8), message(1)].concat();
        for cut in 1..bytes.len() {
            let mut lengths = Lengths { max_bytes: 7, head: 0, length: 0, left: 0 };
            let mut taken = 0;
            let end = bytes.chunks(cut).try_for_each(|chunk| {
                taken += chunk.len();
                lengths.take(chunk)
            });
            let status = end.unwrap_err();
            assert_eq!(status.code(), tonic::Code::ResourceExhausted);
            let text = "grpc: received message larger than max (8 vs. 7)";
            assert_eq!(status.message(), text);
            let head_ends = fits.len() + PREFIX_BYTES;
            assert_eq!(taken, bytes.len().min(head_ends.div_ceil(cut) * cut), "cut {cut}");
        }
    }

    #[test]
    fn a_compressed_message_has_the_same_limit() {
        let mut bytes = message(9);
        bytes[0] = 1;
        let mut lengths = Lengths { max_bytes: 9, head: 0, length: 0, left: 0 };
        lengths.take(&bytes).unwrap();
        lengths.max_bytes = 8;
        assert!(lengths.take(&bytes).is_err());
    }
}
