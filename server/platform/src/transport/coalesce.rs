//! Merges small DATA frames before h2 reads them, so that a burst of small messages does not end the connection.
//!
//! h2 charges each unread DATA frame of less than 256 bytes to a budget of half the connection window. Beyond about
//! 4,000 such frames h2 sends GOAWAY, long before flow control applies, and hyper offers no way to raise the budget.
//! grpc-go writes one frame for each message, and our services apply backpressure by not reading.
//!
//! Frames pass unchanged while few small frames are unread. After that, the payloads of a stream are held back until
//! they add up to 256 bytes, or until the service waits for the body. Flow control is not affected: unread requests
//! take at most the connection window, and at most 255 bytes of each stream are held back.
//!
//! hyper does not expose the stream id of a request. So h2 is given one new stream at a time, and the next request
//! that hyper dispatches belongs to that stream.

use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use crate::Stream;
use frames::{Frames, Next};

mod frames;

/// Buffer space for one read.
const READ_BYTES: usize = 32 << 10;

/// The state that a connection shares with the bodies of its requests.
#[derive(Clone)]
pub(super) struct Coalescer(Arc<Mutex<Frames>>);

impl Coalescer {
    pub(super) fn new(connection_window_bytes: u32) -> Coalescer {
        Coalescer(Arc::new(Mutex::new(Frames::new(connection_window_bytes))))
    }

    /// Wraps the stream that hyper reads.
    pub(super) fn wrap(&self, stream: Box<dyn Stream>) -> Coalesced {
        Coalesced { stream, input: BytesMut::new(), coalescer: self.clone() }
    }

    /// Wraps a request body. Must be called for every request, at the moment when hyper dispatches the request.
    pub(super) fn track(&self, body: Incoming) -> RequestBody {
        RequestBody { body, id: self.frames().dispatch(), coalescer: self.clone() }
    }

    fn frames(&self) -> MutexGuard<'_, Frames> {
        self.0.lock().expect("lock poisoned")
    }
}

/// A connection whose small DATA frames are merged. Writes and HTTP/1 pass unchanged.
pub(super) struct Coalesced {
    stream: Box<dyn Stream>,
    /// Bytes that were read but not yet scanned.
    input: BytesMut,
    coalescer: Coalescer,
}

impl AsyncRead for Coalesced {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Coalesced { stream, input, coalescer } = self.get_mut();
        let mut frames = coalescer.frames();
        frames.register(cx.waker());
        loop {
            let next = frames.scan(input);
            if frames.read(buffer) {
                return Poll::Ready(Ok(()));
            }
            match next {
                Next::PassThrough => return Pin::new(stream).poll_read(cx, buffer),
                Next::Wait => return Poll::Pending,
                Next::Dispatch => {
                    // h2 has processed all earlier frames, and hyper dispatches the request once a read returns
                    // `Pending`.
                    if frames.offer() {
                        cx.waker().wake_by_ref();
                        return Poll::Pending;
                    }
                }
                Next::Read => {
                    input.reserve(READ_BYTES);
                    let polled = pin!(stream.read_buf(&mut *input)).poll(cx);
                    if input.is_empty() {
                        // An idle connection keeps no buffer.
                        *input = BytesMut::new();
                    }
                    if ready!(polled)? == 0 {
                        frames.finish();
                    }
                }
            }
        }
    }
}

impl AsyncWrite for Coalesced {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// A request body that reports to the connection when a frame is consumed, and when the service waits for more.
pub(super) struct RequestBody {
    body: Incoming,
    /// The stream id; `None` over HTTP/1.
    id: Option<u32>,
    coalescer: Coalescer,
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        match (self.id, &polled) {
            (Some(id), Poll::Pending) => self.coalescer.frames().wait(id),
            (Some(id), Poll::Ready(Some(Ok(frame)))) => {
                self.coalescer.frames().consume(id, frame.data_ref().map_or(0, Bytes::len));
            }
            _ => {}
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        // Ignore a poisoned lock: a panic during unwinding would abort the process.
        if let (Some(id), Ok(mut frames)) = (self.id, self.coalescer.0.lock()) {
            frames.close(id);
        }
    }
}
