//! Disconnects a client that stops reading a large response, or reads it slowly while other requests wait for its memory.
//!
//! Keepalive does not help: it pings only after hours, and a client that stalls one stream still acknowledges pings.
//! hyper polls a response body only after the client has consumed the previous chunk, so a timer inside the body would
//! never be polled either. A separate watchdog task therefore enforces the timeout.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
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

/// The rate below which a connection is slow, in bytes per second.
const SLOW_BYTES: u64 = 1 << 20;
/// The time for which a response must have waited for its client before that rate counts.
const SLOW_AFTER: Duration = Duration::from_secs(2);
/// Interval at which the watchdog looks for contention.
const CONTENTION_INTERVAL: Duration = Duration::from_millis(500);

/// Counts the requests that wait for the memory of other responses. As an extension of a response with a
/// [`SendTimeout`], it closes the connection if the client is slow while any request waits.
#[derive(Clone, Debug, Default)]
pub struct Contention(Arc<AtomicU64>);

struct Waiting(Arc<AtomicU64>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Contention {
    /// Counts a request as waiting until the result is dropped.
    pub fn enter(&self) -> impl Send + use<> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Waiting(Arc::clone(&self.0))
    }

    fn exists(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

/// Tracks the client's progress on the large responses of one connection.
pub(super) struct ReadProgress {
    clock: Arc<dyn Clock>,
    /// The last time that the client consumed a chunk of any of these responses.
    last: Mutex<Instant>,
    /// The bytes of these responses that were passed to hyper.
    sent_bytes: AtomicU64,
    over: Notify,
}

/// How long one response has waited for its client.
#[derive(Clone, Copy)]
struct Waits {
    /// The time at which the pending chunk was passed to hyper; `None` while the client is waiting for the server.
    since: Option<Instant>,
    /// The total for the earlier chunks.
    earlier: Duration,
}

impl ReadProgress {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Arc<ReadProgress> {
        Arc::new(ReadProgress {
            last: Mutex::new(clock.now()),
            clock,
            sent_bytes: 0.into(),
            over: Notify::new(),
        })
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
        let contention = response.extensions_mut().remove();
        let waits = Waits { since: Some(self.clock.now()), earlier: Duration::ZERO };
        let waits = Arc::new(Mutex::new(waits));
        tokio::spawn(self.clone().watch(Arc::downgrade(&waits), patience, contention));
        let takes = self.clone();
        response.map(|body| Body::new(ChunkedBody { body, rest: Bytes::new(), waits, takes }))
    }

    async fn watch(
        self: Arc<ReadProgress>,
        waits: Weak<Mutex<Waits>>,
        patience: Duration,
        contention: Option<Contention>,
    ) {
        let (mut is_sure, sent_before) = (false, self.sent_bytes.load(Ordering::Relaxed));
        while let Some(waits) = waits.upgrade() {
            let Waits { since, earlier } = *waits.lock().expect("lock poisoned");
            drop(waits);
            let last = *self.last.lock().expect("lock poisoned");
            let now = self.clock.now();
            let until = since.map_or(now, |since| since.max(last)) + patience;
            let left = until.saturating_duration_since(now);
            // Responses share the connection's bandwidth, so the bytes of all count.
            let waited = earlier + since.map_or(Duration::ZERO, |since| now - since);
            let sent = self.sent_bytes.load(Ordering::Relaxed) - sent_before;
            let is_slow = waited > SLOW_AFTER && sent < SLOW_BYTES * waited.as_secs();
            let is_due =
                left.is_zero() || is_slow && contention.as_ref().is_some_and(Contention::exists);
            if is_due && is_sure {
                return self.over.notify_one();
            }
            is_sure = is_due;
            let interval = if contention.is_some() { left.min(CONTENTION_INTERVAL) } else { left };
            self.clock.sleep(if is_sure { PAUSE_GRACE } else { interval }).await;
        }
    }
}

/// A response body split into chunks, so that each poll shows that the client consumed the previous chunk.
struct ChunkedBody {
    body: Body,
    rest: Bytes,
    waits: Arc<Mutex<Waits>>,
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
        self.takes.sent_bytes.fetch_add(piece.len() as u64, Ordering::Relaxed);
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
        let mut waits = self.waits.lock().expect("lock poisoned");
        let earlier = waits.earlier + waits.since.map_or(Duration::ZERO, |since| now - since);
        *waits = Waits { since: next.is_ready().then_some(now), earlier };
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
