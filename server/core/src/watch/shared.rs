//! Reference-counted events, shared by all watchers that receive them.

use std::sync::Arc;

use crate::command::KeyValue;
use crate::mvcc::{Event, EventKind};

/// A revision with all its events, in the order they were made.
pub(crate) type SharedChanges = (i64, Vec<SharedEvent>);

/// A reference-counted [`Event`] that is cheap to clone.
///
/// `prev_kv` has its own reference count, so watchers that did not request it do not keep it in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedEvent {
    change: Arc<Change>,
    prev_kv: Option<Arc<KeyValue>>,
}

#[derive(Debug, PartialEq, Eq)]
struct Change {
    kind: EventKind,
    kv: KeyValue,
    number: Option<u64>,
}

/// Assigns ids to events that go to several watchers, so that their encoding can be cached.
#[derive(Debug, Default)]
pub struct EventIds {
    numbered: u64,
}

impl EventIds {
    /// Wraps an event that will be sent to at most `watchers` watchers.
    pub fn share(&mut self, event: Event, watchers: usize) -> SharedEvent {
        let Event { kind, kv, prev_kv } = event;
        let number = (watchers > 1).then(|| {
            self.numbered += 1;
            self.numbered
        });
        let change = Arc::new(Change { kind, kv, number });
        SharedEvent { change, prev_kv: prev_kv.map(Arc::new) }
    }
}

impl SharedEvent {
    /// Returns whether the event is a put or a delete.
    pub fn kind(&self) -> EventKind {
        self.change.kind
    }

    /// Returns the key-value pair after the change.
    pub fn kv(&self) -> &KeyValue {
        &self.change.kv
    }

    /// Returns the same event without `prev_kv`.
    #[must_use]
    pub fn without_previous(&self) -> SharedEvent {
        SharedEvent { change: Arc::clone(&self.change), prev_kv: None }
    }

    /// Returns the event's id, if it may be sent to several watchers.
    ///
    /// Within one hub, events with the same id are equal. Ids increase in the order in which events are shared.
    pub fn number(&self) -> Option<u64> {
        self.change.number.map(|number| 2 * number + u64::from(self.prev_kv.is_some()))
    }

    /// Returns an owned copy of the event.
    pub fn to_event(&self) -> Event {
        let prev_kv = self.prev_kv.as_deref().cloned();
        Event { kind: self.kind(), kv: self.kv().clone(), prev_kv }
    }

    /// Returns the approximate encoded size in bytes.
    pub fn wire_bytes(&self) -> usize {
        wire_bytes(self.kv(), self.prev_kv.as_deref())
    }

    /// Returns the memory used by the event in bytes, ignoring sharing.
    pub(crate) fn held_bytes(&self) -> usize {
        size_of::<Event>() + self.wire_bytes()
    }
}

fn wire_bytes(kv: &KeyValue, prev_kv: Option<&KeyValue>) -> usize {
    const FIXED_BYTES: usize = 32;
    let bytes = |kv: &KeyValue| kv.key.len() + kv.value.len() + FIXED_BYTES;
    bytes(kv) + prev_kv.map_or(0, bytes)
}
