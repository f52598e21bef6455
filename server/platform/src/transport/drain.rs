//! Graceful shutdown: a server stops accepting, sends GOAWAY, and waits for the calls in flight.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;

use crate::Clock;

/// How often a drain counts the open connections and calls. Polling saves each call from sending a notification.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A drain ends after this many polls in a row without a call in flight. The delay covers requests that were sent
/// before GOAWAY arrived. It is counted in polls, so that it does not elapse while the process is paused.
const QUIET_POLLS: u32 = 10;

/// Shuts down the listeners that [`serve_with_drain`](super::serve_with_drain) runs. Clones share their state.
#[derive(Clone)]
pub struct Drain {
    is_endless: fn(&str) -> bool,
    has_started: Arc<watch::Sender<bool>>,
    connections: Arc<AtomicUsize>,
    calls: Arc<AtomicUsize>,
}

impl Drain {
    /// Creates a drain. `is_endless` selects, by path, the streams that only a client ends; a drain does not wait for
    /// them.
    pub fn new(is_endless: fn(&str) -> bool) -> Drain {
        Drain {
            is_endless,
            has_started: Arc::new(watch::Sender::new(false)),
            connections: Arc::default(),
            calls: Arc::default(),
        }
    }

    /// Closes the listeners and sends GOAWAY on every connection. An HTTP/1 connection closes after its current
    /// request.
    ///
    /// Returns when all connections are closed, when no call has been in flight for 100 ms, or after `timeout`.
    pub async fn run(&self, clock: &dyn Clock, timeout: Duration) {
        self.has_started.send_replace(true);
        let deadline = clock.now() + timeout;
        let mut quiet_polls = 0;
        while quiet_polls < QUIET_POLLS && self.connections.load(Ordering::Acquire) > 0 {
            if clock.now() >= deadline {
                let calls = self.calls.load(Ordering::Acquire);
                tracing::warn!(calls, "timed out waiting for calls in flight");
                return;
            }
            clock.sleep(POLL_INTERVAL).await;
            let is_quiet = self.calls.load(Ordering::Acquire) == 0;
            quiet_polls = if is_quiet { quiet_polls + 1 } else { 0 };
        }
    }

    /// Completes once [`Drain::run`] has been called.
    pub(super) async fn started(&self) {
        let mut has_started = self.has_started.subscribe();
        // `self` holds the sender, so the wait cannot fail.
        let _ = has_started.wait_for(|has_started| *has_started).await;
    }

    pub(super) fn track_connection(&self) -> Guard {
        Guard::new(&self.connections)
    }

    pub(super) fn track_call(&self, path: &str) -> Option<Guard> {
        (!(self.is_endless)(path)).then(|| Guard::new(&self.calls))
    }
}

/// Counts a connection or a call until dropped.
pub(super) struct Guard(Arc<AtomicUsize>);

impl Guard {
    fn new(count: &Arc<AtomicUsize>) -> Guard {
        count.fetch_add(1, Ordering::AcqRel);
        Guard(count.clone())
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A response body whose call counts as in flight until hyper has taken the last frame.
pub(super) struct InFlight {
    body: Body,
    _call: Option<Guard>,
}

impl InFlight {
    pub(super) fn new(body: Body, call: Option<Guard>) -> InFlight {
        InFlight { body, _call: call }
    }
}

impl http_body::Body for InFlight {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
