//! Disconnects a client that stops reading a large response, whose memory other requests may be waiting for.
//!
//! Keepalive does not help: it pings only after hours, and a client that stalls one stream still acknowledges pings.
//! hyper polls a response body only after the client has consumed the previous chunk, so a timer inside the body would
//! never be polled either. A separate watchdog task therefore enforces the timeout.

use std::pin::Pin;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Response;
use http_body::{Body as _, Frame, SizeHint};
use tokio::sync::Notify;
use tonic::Status;
use tonic::body::Body;

use crate::Clock;

/// Maximum bytes passed to hyper at a time. hyper buffers whatever the client has not read.
const PIECE_BYTES: usize = 64 << 10;

/// Extra wait after the timeout, so that a server that was itself paused can see the client's progress before closing.
const PAUSE_GRACE: Duration = Duration::from_millis(200);

/// A response extension: the connection is closed unless the client reads the next chunk within this time. Responses
/// share the connection's bandwidth, so progress on any response with this extension counts.
#[derive(Clone, Copy, Debug)]
pub struct SendTimeout(pub Duration);

/// Tracks the client's progress on the large responses of one connection.
pub(super) struct ReadProgress {
    clock: Arc<dyn Clock>,
    /// The last time that the client consumed a chunk of any of these responses.
    last: Mutex<Instant>,
    over: Notify,
}

/// The time at which the pending chunk was passed to hyper; `None` while the client is waiting for the server.
type PendingSince = Mutex<Option<Instant>>;

impl ReadProgress {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Arc<ReadProgress> {
        Arc::new(ReadProgress { last: Mutex::new(clock.now()), clock, over: Notify::new() })
    }

    /// Completes when the client has exceeded a response's timeout.
    pub(super) async fn end(&self) {
        self.over.notified().await;
    }

    /// Starts a watchdog for `response` if it has a [`SendTimeout`] extension.
    pub(super) fn watched(
        self: &Arc<ReadProgress>,
        mut response: Response<Body>,
    ) -> Response<Body> {
        let Some(SendTimeout(patience)) = response.extensions_mut().remove() else {
            return response;
        };
        let waits = Arc::new(PendingSince::new(Some(self.clock.now())));
        tokio::spawn(self.clone().watch(Arc::downgrade(&waits), patience));
        let takes = self.clone();
        response.map(|body| Body::new(ChunkedBody { body, rest: Bytes::new(), waits, takes }))
    }

    async fn watch(self: Arc<ReadProgress>, waits: Weak<PendingSince>, patience: Duration) {
        let mut is_sure = false;
        while let Some(waits) = waits.upgrade() {
            let since = *waits.lock().expect("lock poisoned");
            drop(waits);
            let last = *self.last.lock().expect("lock poisoned");
            let now = self.clock.now();
            let until = since.map_or(now, |since| since.max(last)) + patience;
            let left = until.saturating_duration_since(now);
            if left.is_zero() && is_sure {
                return self.over.notify_one();
            }
            is_sure = left.is_zero();
            self.clock.sleep(if is_sure { PAUSE_GRACE } else { left }).await;
        }
    }
}

/// A response body split into chunks, so that each poll shows that the client consumed the previous chunk.
struct ChunkedBody {
    body: Body,
    rest: Bytes,
    waits: Arc<PendingSince>,
    takes: Arc<ReadProgress>,
}

impl ChunkedBody {
    fn next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.rest.is_empty() {
            let frame = match Pin::new(&mut self.body).poll_frame(cx) {
                Poll::Ready(Some(Ok(frame))) => frame,
                other => return other,
            };
            match frame.into_data() {
                Ok(data) => self.rest = data,
                Err(other) => return Poll::Ready(Some(Ok(other))),
            }
        }
        let piece = self.rest.split_to(self.rest.len().min(PIECE_BYTES));
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

impl http_body::Body for ChunkedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = self.next(cx);
        let now = self.takes.clock.now();
        *self.takes.last.lock().expect("lock poisoned") = now;
        *self.waits.lock().expect("lock poisoned") = next.is_ready().then_some(now);
        next
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    /// Ignores `rest`, because hyper only calls this before the first chunk.
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
