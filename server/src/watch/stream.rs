//! A client's stream: the watchers on it, and the outbox of responses.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::message::{WatchBody, WatchResponse};
use super::shared::SharedEvent;
use super::watcher::Watcher;
use crate::limits::WatchLimits;
use crate::planted;

/// A small response is such a part of a large one.
const SMALL_PARTS: usize = 16;

/// Names a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub(crate) u64);

pub(crate) struct Stream {
    pub(crate) watchers: BTreeMap<i64, Watcher>,
    outbox: VecDeque<WatchResponse>,
    outbox_bytes: usize,
    /// What waits for all streams of the hub.
    waiting_bytes: Arc<AtomicUsize>,
    /// The client asked for a response last when there was none.
    wants_more: bool,
    next_watch_id: i64,
    /// Called when the outbox stops being empty.
    wake: Box<dyn Fn() + Send>,
}

impl Stream {
    /// `waiting_bytes` counts what waits for all streams of the hub.
    pub(crate) fn new(wake: Box<dyn Fn() + Send>, waiting_bytes: &Arc<AtomicUsize>) -> Stream {
        Stream {
            watchers: BTreeMap::new(),
            outbox: VecDeque::new(),
            outbox_bytes: 0,
            waiting_bytes: Arc::clone(waiting_bytes),
            wants_more: false,
            next_watch_id: 0,
            wake,
        }
    }

    /// The next free id.
    pub(crate) fn choose_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_watch_id) {
            self.next_watch_id += 1;
        }
        self.next_watch_id += 1;
        self.next_watch_id - 1
    }

    /// Whether events may be queued. Other responses always are: a client's own requests bound
    /// them.
    pub(crate) fn has_room(&self, limits: &WatchLimits) -> bool {
        if self.is_hub_full(limits) {
            return self.wants_more && self.outbox.is_empty();
        }
        self.outbox.len() < limits.outbox_responses && self.outbox_bytes < limits.outbox_bytes
    }

    /// Whether a watcher that has its turn is given something. Others may have filled the hub since the turn began:
    /// then only those are served whose clients wait.
    pub(crate) fn may_be_fed(&self, limits: &WatchLimits) -> bool {
        self.wants_more || !self.is_hub_full(limits)
    }

    /// How many bytes of events are queued at a time, roughly: one response at least, and no more than this `share` of
    /// what may wait for all streams, unless the response is a small one.
    pub(crate) fn room_bytes(&self, limits: &WatchLimits, share: usize) -> usize {
        let responses = limits.outbox_responses.saturating_sub(self.outbox.len());
        let bytes = limits.outbox_bytes.saturating_sub(self.outbox_bytes);
        let room = bytes.min(responses.saturating_mul(limits.response_bytes));
        room.max(limits.response_bytes).min(share).max(limits.response_bytes / SMALL_PARTS)
    }

    /// Bytes of events after which history goes on in another response.
    pub(crate) fn response_bytes(&self, limits: &WatchLimits) -> usize {
        let parts = if self.is_hub_full(limits) { SMALL_PARTS } else { 1 };
        (limits.response_bytes / parts).max(1)
    }

    fn is_hub_full(&self, limits: &WatchLimits) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) >= limits.waiting_bytes
    }

    /// Bytes of the events in the outbox.
    pub(crate) fn outbox_bytes(&self) -> usize {
        self.outbox_bytes
    }

    pub(crate) fn push(&mut self, watch_id: i64, revision: i64, body: WatchBody) {
        let bytes = body_bytes(&body);
        self.outbox_bytes += bytes;
        self.waiting_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.outbox.push_back(WatchResponse { watch_id, revision, body });
        if self.outbox.len() == 1 {
            (self.wake)();
        }
    }

    /// Puts a response ahead of all others (planted bug R5).
    pub(crate) fn push_ahead(&mut self, watch_id: i64, revision: i64, body: WatchBody) {
        self.outbox.push_front(WatchResponse { watch_id, revision, body });
        (self.wake)();
    }

    /// Queues events for a watcher, in fragments when it allows that and they are many.
    pub(crate) fn push_events(
        &mut self,
        watch_id: i64,
        revision: i64,
        events: Vec<SharedEvent>,
        limits: &WatchLimits,
    ) {
        let watcher = self.watchers.get_mut(&watch_id).expect("events are for watchers");
        watcher.quiet = false;
        if !(watcher.request.fragment || planted!("M43")) {
            self.push(watch_id, revision, WatchBody::Events { events, fragment: false });
            return;
        }
        let (mut piece, mut is_cut) = (Vec::new(), false);
        let mut bytes = 0;
        for event in events {
            let more = event.wire_bytes();
            if !piece.is_empty() && bytes + more > limits.fragment_bytes {
                is_cut = true;
                let events = std::mem::take(&mut piece);
                self.push(watch_id, revision, WatchBody::Events { events, fragment: true });
                bytes = 0;
            }
            bytes += more;
            piece.push(event);
        }
        let fragment = planted!("M22") && is_cut;
        self.push(watch_id, revision, WatchBody::Events { events: piece, fragment });
    }

    /// How many events wait in the outbox.
    pub(crate) fn pending_events(&self) -> usize {
        let events = self.outbox.iter().map(|waiting| match &waiting.body {
            WatchBody::Events { events, .. } => events.len(),
            _ => 0,
        });
        events.sum()
    }

    /// Asserts that the outbox takes as many bytes as its responses do.
    pub(crate) fn check_invariants(&self) {
        let bytes: usize = self.outbox.iter().map(|waiting| body_bytes(&waiting.body)).sum();
        assert_eq!(self.outbox_bytes, bytes, "bytes counted and bytes waiting in an outbox");
    }

    pub(crate) fn pop(&mut self) -> Option<WatchResponse> {
        let response = self.outbox.pop_front();
        self.wants_more = response.is_none();
        let response = response?;
        let bytes = body_bytes(&response.body);
        self.outbox_bytes -= bytes;
        self.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
        Some(response)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.waiting_bytes.fetch_sub(self.outbox_bytes, Ordering::Relaxed);
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream")
            .field("watchers", &self.watchers)
            .field("outbox", &self.outbox.len())
            .finish_non_exhaustive()
    }
}

fn body_bytes(body: &WatchBody) -> usize {
    match body {
        WatchBody::Events { events, .. } => events.iter().map(SharedEvent::held_bytes).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "bytes counted and bytes waiting in an outbox")]
    fn bytes_that_nothing_takes_are_noticed() {
        let mut stream = Stream::new(Box::new(|| ()), &Arc::default());
        stream.push(0, 1, WatchBody::Created);
        stream.check_invariants();
        stream.outbox_bytes = 1;
        stream.check_invariants();
    }
}
