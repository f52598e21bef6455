//! A client that trickles its first words or a request, or says nothing, is not waited for.
//!
//! A connection is open once it has brought the preface of HTTP/2 or a whole head of HTTP/1. The handshake of TLS lies
//! before both. A connection that is open may be idle.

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

/// So many bytes of a request earn more time: a large request may come over a thin line.
const PIECE_BYTES: usize = 64 << 10;

/// The probe of a request that is late.
pub(super) const REFUSED: &str = "refused a request that came too slowly";

/// How long a server waits for what a client has to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowClients {
    /// A connection opens within this time, or it ends. The next 64 KiB or the end of a request come within this time,
    /// or the call is refused.
    pub patience: Duration,
    /// The paths whose requests are streams. They may be silent for ever.
    pub streams: &'static [&'static str],
}

/// Whether a connection is open.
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

/// Gives a request the body that tonic knows, with its errors as statuses.
pub(super) fn awaited(
    request: Request<RequestBody>,
    clock: &Arc<dyn Clock>,
    slow: Option<SlowClients>,
) -> Request<Body> {
    let slow = slow.filter(|slow| !slow.streams.contains(&request.uri().path()));
    let patience = slow.map(|slow| (clock.clone(), slow.patience));
    request.map(|body| Body::new(Awaited { body, patience, timer: None, came_bytes: 0 }))
}

/// A body that fails when its next piece is late.
struct Awaited {
    body: RequestBody,
    patience: Option<(Arc<dyn Clock>, Duration)>,
    /// Most requests are whole when they are first read, and need none.
    timer: Option<Pin<Box<dyn Sleep>>>,
    /// What has come of the next piece.
    came_bytes: usize,
}

impl http_body::Body for Awaited {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Awaited { body, patience, timer, came_bytes } = self.get_mut();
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
        let Some((clock, patience)) = patience else { return Poll::Pending };
        ready!(timer.get_or_insert_with(|| clock.sleep(*patience)).as_mut().poll(cx));
        hook::reached(REFUSED);
        let text = format!(
            "the request came too slowly and was not served: send its end or {} KiB within {patience:?}",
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
