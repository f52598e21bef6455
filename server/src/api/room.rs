//! Room for answers: the bytes that clients have asked for and not taken yet are bounded, those of all clients together.
//!
//! A read waits until there is room for its answer, and the answer keeps the room until the client has taken it. A
//! small answer needs none: so small ones go on, whatever slow clients do. A client that takes nothing for a while gives
//! the room back by losing its connection.

use std::sync::Arc;
use std::time::Duration;

use http::Response;
use http_body_util::BodyExt as _;
use tonic::body::Body;

use super::Refusal;
use super::encoded::Encoded;
use super::long_answer::LongAnswer;
use crate::node::Handle;
use crate::peer::{Allowance, Share};
use crate::platform::timeout;
use crate::transport::Patience;

/// A client takes the next piece of a large answer within this time. Whoever waits for room does so for longer.
pub(super) const PATIENCE: Patience = Patience(Duration::from_secs(5));

/// Whoever is given a range in pieces may think about each for longer.
pub(super) const PATIENCE_WITH_PIECES: Patience = Patience(Duration::from_secs(30));

/// The room that an answer takes, among the extensions of its response until somebody writes it.
#[derive(Clone, Debug)]
pub(super) struct Room {
    _share: Arc<Share>,
}

impl Room {
    /// So many bytes of room, if nobody has to wait for them.
    pub(super) fn take(answers: &Allowance, bytes: u64) -> Option<Room> {
        let share = answers.take(usize::try_from(bytes).ok()?)?;
        Some(Room { _share: Arc::new(share) })
    }

    /// Waits for so many bytes of room. Whoever wants more than all gets all.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`] when other answers keep the room for as long as a request may take.
    pub(super) async fn wait(node: &Handle, bytes: u64) -> Result<Room, Refusal> {
        let share = node.answers().wait(usize::try_from(bytes).unwrap_or(usize::MAX));
        let share = timeout(&*node.platform().clock, node.request_timeout(), share).await;
        let share = share.map_err(|_| Refusal::TooManyRequests)?;
        Ok(Room { _share: Arc::new(share) })
    }
}

/// Writes what a service left among the extensions of its response: a long or an encoded answer, and room that is kept
/// until the client has taken the answer.
pub(super) fn written(mut response: Response<Body>) -> Response<Body> {
    let extensions = response.extensions_mut();
    if extensions.is_empty() {
        return response;
    }
    let (room, long) = (extensions.remove::<Room>(), extensions.remove::<LongAnswer>());
    if room.is_some() || long.is_some() {
        extensions.insert(PATIENCE);
    }
    let encoded = extensions.remove::<Encoded>().map(Encoded::into_body);
    let response = response.map(|body| encoded.or(long.map(LongAnswer::into_body)).unwrap_or(body));
    match room {
        Some(room) => response.map(|body| Body::new(body.map_frame(move |frame| (frame, &room).0))),
        None => response,
    }
}
