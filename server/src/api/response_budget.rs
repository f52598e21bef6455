//! Limits the total memory of responses that clients have requested but not yet received.
//!
//! A read waits for a memory permit, and its response holds the permit until the client has received it. Small
//! responses need no permit, so slow clients cannot block them. A client that stops reading is disconnected, which
//! releases its permits. So is one that reads slowly while others wait.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Response;
use http_body_util::BodyExt as _;
use mettle_core::limits::RESPONSE_BYTES_MAX;
use mettle_core::node::Handle;
use mettle_core::peer::BytePermit;
use mettle_core::platform::timeout;
use mettle_core::transport::{Contention, SendTimeout};
use tonic::body::Body;

use super::encoded::Encoded;
use super::large_range::StreamedRange;
use super::{ProtocolError, Refusal};

/// Time within which a client must accept the next chunk of a large response. Reads wait longer than this for a permit.
pub(super) const CHUNK_TIMEOUT: SendTimeout = SendTimeout(Duration::from_secs(5));

/// The same timeout for `RangeStream`, whose clients may process each chunk before reading the next.
pub(super) const STREAM_CHUNK_TIMEOUT: SendTimeout = SendTimeout(Duration::from_secs(30));

/// Time for which a request waits for memory before slow clients are disconnected to free some.
const PATIENCE: Duration = Duration::from_secs(1);

/// A response no larger than the chunk size divided by this number needs no memory permit.
const SMALL_PARTS: u64 = 16;

/// Returns the size up to which a response needs no permit.
pub(super) fn small_bytes(node: &Handle) -> u64 {
    node.config().limits.watch.response_bytes as u64 / SMALL_PARTS
}

/// Rejects a request whose response would have to be built in more memory than any may take.
pub(super) fn check_size(bytes: u64) -> Result<(), ProtocolError> {
    if bytes > RESPONSE_BYTES_MAX as u64 {
        let (bytes, bytes_max) = (bytes as usize, RESPONSE_BYTES_MAX);
        return Err(ProtocolError::ResponseTooLarge { bytes, bytes_max });
    }
    Ok(())
}

/// A response's memory permit, passed to the body writer as a response extension.
#[derive(Clone, Debug)]
pub(super) struct ResponsePermit {
    _share: Arc<BytePermit>,
    contention: Contention,
}

impl ResponsePermit {
    /// Acquires a permit for `bytes` without waiting, or returns `None`.
    pub(super) fn take(node: &Handle, bytes: u64) -> Option<ResponsePermit> {
        Some(ResponsePermit::of(node, node.answers().take(usize::try_from(bytes).ok()?)?))
    }

    fn of(node: &Handle, share: BytePermit) -> ResponsePermit {
        ResponsePermit { _share: Arc::new(share), contention: node.shared().contention.clone() }
    }

    /// Waits for a permit for `bytes`. A request larger than the whole budget takes the whole budget.
    ///
    /// # Errors
    /// Returns [`Refusal::TooManyRequests`] if the memory does not become available within the request timeout.
    pub(super) async fn wait(node: &Handle, bytes: u64) -> Result<ResponsePermit, Refusal> {
        mettle_core::at_limit!(
            "bound-answers-bytes",
            bytes > (node.answers().bytes_max() - node.answers().taken_bytes()) as u64
        );
        let clock = &*node.platform().clock;
        let mut share = pin!(node.answers().wait(usize::try_from(bytes).unwrap_or(usize::MAX)));
        if let Ok(share) = timeout(clock, PATIENCE, &mut share).await {
            return Ok(ResponsePermit::of(node, share));
        }
        let _waiting = node.shared().contention.enter();
        let share = timeout(clock, node.request_timeout().saturating_sub(PATIENCE), share).await;
        Ok(ResponsePermit::of(node, share.map_err(|_| Refusal::TooManyRequests)?))
    }
}

/// Finalizes a response from its extensions: swaps in a streamed or pre-encoded body, and ties the memory permit to the
/// body so that it is released once the client has received the response.
pub(super) fn written(mut response: Response<Body>) -> Response<Body> {
    let extensions = response.extensions_mut();
    if extensions.is_empty() {
        return response;
    }
    let (room, long) =
        (extensions.remove::<ResponsePermit>(), extensions.remove::<StreamedRange>());
    if room.is_some() || long.is_some() {
        extensions.insert(CHUNK_TIMEOUT);
    }
    if let Some(room) = &room {
        extensions.insert(room.contention.clone());
    }
    let encoded = extensions.remove::<Encoded>().map(Encoded::into_body);
    let response =
        response.map(|body| encoded.or(long.map(StreamedRange::into_body)).unwrap_or(body));
    match room {
        Some(room) => response.map(|body| Body::new(body.map_frame(move |frame| (frame, &room).0))),
        None => response,
    }
}
