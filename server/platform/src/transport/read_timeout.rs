//! Timeouts for clients that send their connection preface or a request too slowly.
//!
//! A connection counts as open once the HTTP/2 preface or complete HTTP/1 request headers have arrived, after any TLS
//! handshake. An open connection may stay idle.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use super::coalesce::RequestBody;
use super::error;
use crate::{Clock, Sleep, hook};

/// Each time this many bytes of a request arrive, the timeout restarts. This allows large requests on slow links.
const PIECE_BYTES: usize = 64 << 10;

/// The coverage probe that is hit when a request times out.
pub(super) const REFUSED: &str = "refused a request that came too slowly";

/// Read timeouts that protect a server from slow clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowClients {
    /// The time allowed for a connection to open, and for the next 64 KiB or the end of a request to arrive. On expiry
    /// the connection is closed, or the call is rejected.
    pub patience: Duration,
    /// The paths of client-streaming RPCs, which are exempt and may stay idle indefinitely.
    pub streams: &'static [&'static str],
}

/// A shared flag, set once the connection's HTTP/2 preface or first request has arrived.
#[derive(Clone, Default)]
pub(super) struct Opening(Arc<AtomicBool>);

impl Opening {
    pub(super) fn finish(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Completes only if the connection does not open in time.
    pub(super) async fn missed(&self, clock: &dyn Clock, slow: Option<SlowClients>) {
        if let Some(slow) = slow {
            clock.sleep(slow.patience).await;
            if !self.0.load(Ordering::Relaxed) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

/// Converts the request body to tonic's body type, and applies the read timeout unless the path is exempt.
pub(super) fn with_read_timeout(
    request: Request<RequestBody>,
    clock: &Arc<dyn Clock>,
    slow: Option<SlowClients>,
) -> Request<Body> {
    let slow = slow.filter(|slow| !slow.streams.contains(&request.uri().path()));
    let timeout = slow.map(|slow| (clock.clone(), slow.patience));
    request.map(|body| Body::new(TimedBody { body, timeout, timer: None, came_bytes: 0 }))
}

/// A request body that fails if the next [`PIECE_BYTES`] do not arrive in time.
struct TimedBody {
    body: RequestBody,
    timeout: Option<(Arc<dyn Clock>, Duration)>,
    /// Created lazily, because most requests are already complete when first read.
    timer: Option<Pin<Box<dyn Sleep>>>,
    /// Bytes received since the timeout last restarted.
    came_bytes: usize,
}

impl http_body::Body for TimedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let TimedBody { body, timeout, timer, came_bytes } = self.get_mut();
        if let Poll::Ready(frame) = Pin::new(body).poll_frame(cx) {
            if let Some(Ok(frame)) = &frame {
                *came_bytes += frame.data_ref().map_or(0, Bytes::len);
            }
            if *came_bytes >= PIECE_BYTES {
                *came_bytes = 0;
                *timer = None;
            }
            return Poll::Ready(frame.map(|frame| frame.map_err(|cause| error::status(&cause))));
        }
        let Some((clock, timeout)) = timeout else { return Poll::Pending };
        ready!(timer.get_or_insert_with(|| clock.sleep(*timeout)).as_mut().poll(cx));
        hook::reached(REFUSED);
        let text = format!(
            "the request came too slowly and was not served: finish it, or send {} KiB within {timeout:?}",
            PIECE_BYTES >> 10
        );
        Poll::Ready(Some(Err(Status::deadline_exceeded(text))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
