//! An HTTP body that ends early on a signal.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body as _, Frame};
use mettle_platform::BoxFuture;
use tonic::Status;
use tonic::body::Body;

/// Ends `body` once it has nothing ready and `signal` has completed, with the signal's error if it has one.
pub(crate) fn until(body: Body, signal: BoxFuture<'static, Option<Status>>) -> Body {
    if body.is_end_stream() { body } else { Body::new(Until { body, signal }) }
}

struct Until {
    body: Body,
    signal: BoxFuture<'static, Option<Status>>,
}

impl http_body::Body for Until {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            return Poll::Ready(frame);
        }
        let error = ready!(self.signal.as_mut().poll(cx));
        // An empty body is always ready, so the signal is not polled again.
        self.body = Body::empty();
        Poll::Ready(error.map(Err))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
