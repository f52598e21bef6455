//! Reserves memory for each message of a forwarded watch before the rest of it is received.
//!
//! Otherwise every stream would decode a large response first, and then hold it while it waits for the budget.

use std::sync::Arc;

use futures_util::stream;
use http_body_util::{BodyExt as _, StreamBody};
use mettle_core::transport::PREFIX_BYTES;
use tonic::body::Body;

use super::caller::Caller;

/// Pauses `body` at the start of each message that does not fit in the caller's memory.
pub(super) fn reserving(body: Body, caller: Arc<Caller>) -> Body {
    let start = (body, caller, Messages::default());
    let frames = stream::unfold(start, |(mut body, caller, mut messages)| async move {
        let frame = body.frame().await?;
        let data = frame.as_ref().ok().and_then(|frame| frame.data_ref());
        let bytes = data.map_or(0, |data| messages.largest_in(data));
        caller.memory.wait_unqueued(&*caller.state.clock, bytes).await;
        Some((frame, (body, caller, messages)))
    });
    Body::new(StreamBody::new(stream::StreamExt::fuse(frames)))
}

/// A position in a sequence of gRPC messages.
#[derive(Default)]
struct Messages {
    prefix: Vec<u8>,
    /// The bytes that remain of the current message.
    rest: usize,
}

impl Messages {
    /// Advances over `data`, and returns the length of the largest message whose prefix ends in it.
    fn largest_in(&mut self, mut data: &[u8]) -> usize {
        let mut largest = 0;
        loop {
            let skipped = self.rest.min(data.len());
            self.rest -= skipped;
            let Some((byte, more)) = data[skipped..].split_first() else { return largest };
            data = more;
            self.prefix.push(*byte);
            if let Ok([_, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(&self.prefix[..]) {
                self.rest = u32::from_be_bytes(length) as usize;
                self.prefix.clear();
                largest = largest.max(self.rest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_found_wherever_frames_end() {
        let data = [0, 0, 0, 0, 2, 9, 9, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 9, 9, 9, 9, 9];
        for size in 1..=7 {
            let mut messages = Messages::default();
            let lengths = data.chunks(size).map(|frame| messages.largest_in(frame));
            assert_eq!(lengths.filter(|it| *it > 0).collect::<Vec<_>>(), [2, 256], "{size}");
        }
    }
}
