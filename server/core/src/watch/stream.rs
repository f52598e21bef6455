//! A client's watch stream: its watchers and its outbox of responses.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::message::{WatchBody, WatchResponse};
use super::shared::SharedEvent;
use super::watcher::Watcher;
use crate::limits::WatchLimits;
use crate::planted;

/// While the outboxes together are at their byte limit, the response size limit is divided by this number.
const SMALL_PARTS: usize = 16;

/// The id of a watch stream within a hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub(crate) u64);

pub(crate) struct Stream {
    pub watchers: BTreeMap<i64, Watcher>,
    outbox: VecDeque<WatchResponse>,
    outbox_bytes: usize,
    /// Bytes queued across all streams of the hub.
    waiting_bytes: Arc<AtomicUsize>,
    /// Whether the client's last poll found the outbox empty.
    wants_more: bool,
    next_watch_id: i64,
    /// Called when the outbox becomes non-empty.
    pub(super) wake: Box<dyn Fn() + Send>,
}

impl Stream {
    /// Creates a stream. `waiting_bytes` is the hub-wide counter of queued bytes.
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

    /// Allocates the next unused watch id.
    pub(crate) fn choose_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_watch_id) {
            self.next_watch_id += 1;
        }
        self.next_watch_id += 1;
        self.next_watch_id - 1
    }

    /// Returns whether events may be queued. Other responses always may, since the client's requests limit them.
    pub(crate) fn has_capacity(&self, limits: &WatchLimits) -> bool {
        if self.is_hub_full(limits) {
            return self.wants_more && self.outbox.is_empty();
        }
        crate::at_limit!(
            "bound-watch-stream-responses",
            self.outbox.len() >= limits.outbox_responses
        );
        crate::at_limit!("bound-watch-stream-bytes", self.outbox_bytes >= limits.outbox_bytes);
        self.outbox.len() < limits.outbox_responses && self.outbox_bytes < limits.outbox_bytes
    }

    /// Returns whether a watcher picked for catch-up may be served. The bytes queued for all streams may have reached
    /// their limit since it was picked; then only streams whose clients are waiting are served.
    pub(crate) fn may_be_fed(&self, limits: &WatchLimits) -> bool {
        self.wants_more || !self.is_hub_full(limits)
    }

    /// Returns roughly how many event bytes to queue in one catch-up step: at least one response, but capped at the
    /// stream's `share` of the hub's free capacity. One small response is always allowed.
    pub(crate) fn free_bytes(&self, limits: &WatchLimits, share: usize) -> usize {
        let responses = limits.outbox_responses.saturating_sub(self.outbox.len());
        let bytes = limits.outbox_bytes.saturating_sub(self.outbox_bytes);
        let room = bytes.min(responses.saturating_mul(limits.response_bytes));
        room.max(limits.response_bytes).min(share).max(limits.response_bytes / SMALL_PARTS)
    }

    /// Returns the size in bytes at which a catch-up response is closed and the next one starts.
    pub(crate) fn response_bytes(&self, limits: &WatchLimits) -> usize {
        let parts = if self.is_hub_full(limits) { SMALL_PARTS } else { 1 };
        (limits.response_bytes / parts).max(1)
    }

    fn is_hub_full(&self, limits: &WatchLimits) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) >= limits.waiting_bytes
    }

    /// Returns the bytes of the events in the outbox.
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

    /// Replaces the queued responses of a watcher with `last`. It precedes any progress notification for the whole
    /// stream, which would otherwise cover the discarded events.
    pub(super) fn cut_short(&mut self, watch_id: i64, revision: i64, last: WatchBody) {
        // Responses before the creation belong to an earlier watcher with the same id.
        let is_creation =
            |it: &WatchResponse| it.watch_id == watch_id && it.body == WatchBody::Created;
        let start = self.outbox.iter().rposition(is_creation).map_or(0, |at| at + 1);
        let revision = self.outbox.get(start).map_or(revision, |next| next.revision);
        self.discard(|at, response| at >= start && response.watch_id == watch_id);
        self.outbox.insert(start, WatchResponse { watch_id, revision, body: last });
        (self.wake)();
    }

    /// Removes the queued responses that `is_unwanted` selects, given their position.
    pub(super) fn discard(&mut self, is_unwanted: impl Fn(usize, &WatchResponse) -> bool) {
        for (at, response) in std::mem::take(&mut self.outbox).into_iter().enumerate() {
            if is_unwanted(at, &response) {
                self.release(&response);
            } else {
                self.outbox.push_back(response);
            }
        }
    }

    /// Queues a response ahead of all others. Only a planted bug calls this.
    pub(crate) fn push_ahead(&mut self, watch_id: i64, revision: i64, body: WatchBody) {
        self.outbox.push_front(WatchResponse { watch_id, revision, body });
        (self.wake)();
    }

    /// Queues events for a watcher, split into fragments if they are large and the watcher allows it.
    pub(crate) fn push_events(
        &mut self,
        watch_id: i64,
        revision: i64,
        events: Vec<SharedEvent>,
        limits: &WatchLimits,
    ) {
        let watcher = self.watchers.get_mut(&watch_id).expect("the watcher exists");
        watcher.quiet = false;
        let may_fragment = watcher.request.fragment;
        let may_fragment = if planted!("fragments_without_consent") { true } else { may_fragment };
        if !may_fragment {
            self.push(watch_id, revision, WatchBody::Events { events, fragment: false });
            return;
        }
        let (mut pieces, mut piece) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        for event in events {
            let more = event.wire_bytes();
            if !piece.is_empty() && bytes + more > limits.fragment_bytes {
                pieces.push(std::mem::take(&mut piece));
                bytes = 0;
            }
            bytes += more;
            piece.push(event);
        }
        crate::at_limit!("bound-watch-fragment-bytes", !pieces.is_empty());
        let last = pieces.len();
        for (index, events) in pieces.into_iter().chain([piece]).enumerate() {
            let fragment = index < last;
            // The planted bug also marks the last of several fragments as incomplete.
            let fragment = if planted!("last_fragment_marked") { last > 0 } else { fragment };
            self.push(watch_id, revision, WatchBody::Events { events, fragment });
        }
    }

    /// Returns the number of events in the outbox.
    pub(crate) fn pending_events(&self) -> usize {
        let events = self.outbox.iter().map(|waiting| match &waiting.body {
            WatchBody::Events { events, .. } => events.len(),
            _ => 0,
        });
        events.sum()
    }

    /// Asserts that the outbox's byte counter matches its responses.
    pub(crate) fn check_invariants(&self) {
        let bytes: usize = self.outbox.iter().map(|waiting| body_bytes(&waiting.body)).sum();
        assert_eq!(self.outbox_bytes, bytes, "outbox byte counter differs from its responses");
    }

    pub(crate) fn pop(&mut self) -> Option<WatchResponse> {
        let response = self.outbox.pop_front();
        self.wants_more = response.is_none();
        response.inspect(|response| self.release(response))
    }

    fn release(&mut self, response: &WatchResponse) {
        let bytes = body_bytes(&response.body);
        self.outbox_bytes -= bytes;
        self.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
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
    #[should_panic(expected = "outbox byte counter differs from its responses")]
    fn a_wrong_outbox_byte_counter_is_detected() {
        let mut stream = Stream::new(Box::new(|| ()), &Arc::default());
        stream.push(0, 1, WatchBody::Created);
        stream.check_invariants();
        stream.outbox_bytes = 1;
        stream.check_invariants();
    }
}
