//! Limits the total memory of responses that clients have requested but not yet received.
//!
//! A read waits for a memory permit, and its response holds the permit until the client has received it. Small
//! responses need no permit, so slow clients cannot block them. A client that stops reading is disconnected, which
//! releases its permits.

use std::sync::Arc;
use std::time::Duration;

use http::Response;
use http_body_util::BodyExt as _;
use mettle_core::node::Handle;
use mettle_core::peer::{ByteBudget, BytePermit};
use mettle_core::platform::timeout;
use mettle_core::transport::SendTimeout;
use tonic::body::Body;

use super::Refusal;
use super::encoded::Encoded;
use super::large_range::StreamedRange;

/// Time within which a client must accept the next chunk of a large response. Reads wait longer than this for a permit.
pub(super) const CHUNK_TIMEOUT: SendTimeout = SendTimeout(Duration::from_secs(5));

/// The same timeout for `RangeStream`, whose clients may process each chunk before reading the next.
pub(super) const STREAM_CHUNK_TIMEOUT: SendTimeout = SendTimeout(Duration::from_secs(30));

/// A response's memory permit, passed to the body writer as a response extension.
#[derive(Clone, Debug)]
pub(super) struct ResponsePermit {
    _share: Arc<BytePermit>,
}

impl ResponsePermit {
    /// Acquires a permit for `bytes` without waiting, or returns `None`.
    pub(super) fn take(answers: &ByteBudget, bytes: u64) -> Option<ResponsePermit> {
        let share = answers.take(usize::try_from(bytes).ok()?)?;
        Some(ResponsePermit { _share: Arc::new(share) })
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
        let share = node.answers().wait(usize::try_from(bytes).unwrap_or(usize::MAX));
        let share = timeout(&*node.platform().clock, node.request_timeout(), share).await;
        let share = share.map_err(|_| Refusal::TooManyRequests)?;
        Ok(ResponsePermit { _share: Arc::new(share) })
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
    let encoded = extensions.remove::<Encoded>().map(Encoded::into_body);
    let response =
        response.map(|body| encoded.or(long.map(StreamedRange::into_body)).unwrap_or(body));
    match room {
        Some(room) => response.map(|body| Body::new(body.map_frame(move |frame| (frame, &room).0))),
        None => response,
    }
}
