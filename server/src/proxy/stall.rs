//! Ends a large response whose client has stopped reading, and leaves the other calls of its connection alone.
//!
//! hyper does not poll a body while the client is stalled. So a watchdog task frees the response, and the stream is reset
//! when the client reads on.

use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;

use super::caller::Caller;
use super::method::MethodKind;
use crate::planted;

/// Maximum bytes passed to hyper at a time.
const PIECE_BYTES: usize = 32 << 10;

/// Stalls are counted in ticks, so that they do not grow while the proxy itself is paused.
const TICK: Duration = Duration::from_millis(250);

const UNARY_TIMEOUT: Duration = Duration::from_secs(5);

/// Shorter than a member's 30 s, after which it would close the connection.
const STREAM_TIMEOUT: Duration = Duration::from_secs(20);

/// The timeouts are divided by this while calls wait for the proxy's budget.
const PRESSURE: u32 = 4;

/// Applies the send timeout to `body` whenever its call holds memory.
pub(super) fn guarded(body: Body, caller: Arc<Caller>, kind: MethodKind) -> Body {
    if planted!("proxy_stall_reaches_member") {
        return body;
    }
    if http_body::Body::is_end_stream(&body)
        || kind != MethodKind::Events && !caller.memory.is_held()
    {
        return body;
    }
    let sending = Sending { body: Some(body), ..Sending::default() };
    Body::new(Guarded { sending: Arc::new(Mutex::new(sending)), caller, kind })
}

struct Guarded {
    sending: Arc<Mutex<Sending>>,
    caller: Arc<Caller>,
    kind: MethodKind,
}

#[derive(Default)]
struct Sending {
    /// `None` after the timeout.
    body: Option<Body>,
    rest: Bytes,
    awaits_client: bool,
    has_watchdog: bool,
}

impl http_body::Body for Guarded {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let sending = &mut *self.sending.lock().expect("lock poisoned");
        let Some(body) = &mut sending.body else {
            return Poll::Ready(Some(Err(Status::unavailable("the client stopped reading"))));
        };
        sending.awaits_client = false;
        if sending.rest.is_empty() {
            sending.rest = Bytes::new();
            match ready!(Pin::new(body).poll_frame(cx)) {
                Some(Ok(frame)) if frame.is_data() && self.caller.memory.is_held() => {
                    sending.rest = frame.into_data().unwrap_or_default();
                }
                other => return Poll::Ready(other),
            }
        }
        sending.awaits_client = true;
        self.caller.connection.pieces_sent.fetch_add(1, Ordering::Relaxed);
        if !std::mem::replace(&mut sending.has_watchdog, true) {
            tokio::spawn(watchdog(
                Arc::downgrade(&self.sending),
                Arc::clone(&self.caller),
                self.kind,
            ));
        }
        // A slice would keep the whole response in memory for as long as hyper holds it.
        let piece = Bytes::copy_from_slice(&sending.rest[..sending.rest.len().min(PIECE_BYTES)]);
        sending.rest.advance(piece.len());
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.caller.memory.release();
    }
}

async fn watchdog(sending: Weak<Mutex<Sending>>, caller: Arc<Caller>, kind: MethodKind) {
    let Caller { state, connection, memory, .. } = &*caller;
    let mut stalled = Duration::ZERO;
    loop {
        // Responses share the connection's bandwidth, so progress on any large one counts.
        let sent = connection.pieces_sent.load(Ordering::Relaxed);
        state.clock.sleep(TICK).await;
        let Some(sending) = sending.upgrade() else { return };
        let mut sending = sending.lock().expect("lock poisoned");
        if !memory.is_held() {
            sending.has_watchdog = false;
            return;
        }
        let is_stalled =
            sending.awaits_client && sent == connection.pieces_sent.load(Ordering::Relaxed);
        stalled = if is_stalled { stalled + TICK } else { Duration::ZERO };
        let limit = if kind.is_unary() { UNARY_TIMEOUT } else { STREAM_TIMEOUT };
        let limit = match kind {
            _ if memory.total.has_waiters() => limit / PRESSURE,
            // As on a member, a watcher may pause for as long as that delays no other call.
            MethodKind::Events if !memory.share.has_waiters() => continue,
            _ => limit,
        };
        if stalled >= limit {
            tracing::warn!("ending a call whose client stopped reading the response");
            state.counters.stalled.fetch_add(1, Ordering::Relaxed);
            *sending = Sending::default();
            return memory.release();
        }
    }
}
