//! An event as the hub hands it out: all watchers that are told of it hold the same one.

use std::sync::Arc;

use crate::command::KeyValue;
use crate::mvcc::{Event, EventKind};

/// A revision with all its events, in the order they were made.
pub(crate) type SharedChanges = (i64, Vec<SharedEvent>);

/// An [`Event`] of which a clone costs a reference count, and another one with the key before.
///
/// The key before is held by itself. So it does not stay in memory for a watcher that has not asked for it.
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

/// Numbers the events that go to several watchers.
#[derive(Debug, Default)]
pub struct Sharing {
    numbered: u64,
}

impl Sharing {
    /// Makes an event ready for at most so many watchers.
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
    /// Which way the key changed.
    pub fn kind(&self) -> EventKind {
        self.change.kind
    }

    /// The key afterwards.
    pub fn kv(&self) -> &KeyValue {
        &self.change.kv
    }

    /// The same event without the key before.
    #[must_use]
    pub fn without_previous(&self) -> SharedEvent {
        SharedEvent { change: Arc::clone(&self.change), prev_kv: None }
    }

    /// The number of an event that may go to several watchers.
    ///
    /// Events of one hub with the same number are equal. An event that was shared later has a higher number.
    pub fn number(&self) -> Option<u64> {
        self.change.number.map(|number| 2 * number + u64::from(self.prev_kv.is_some()))
    }

    /// The event by itself.
    pub fn to_event(&self) -> Event {
        let prev_kv = self.prev_kv.as_deref().cloned();
        Event { kind: self.kind(), kv: self.kv().clone(), prev_kv }
    }

    /// What it takes on the wire, roughly.
    pub fn wire_bytes(&self) -> usize {
        wire_bytes(self.kv(), self.prev_kv.as_deref())
    }

    /// Bytes of memory that the event takes, if it is not shared.
    pub(crate) fn held_bytes(&self) -> usize {
        size_of::<Event>() + self.wire_bytes()
    }
}

/// What an event that is not shared yet takes in memory.
pub(crate) fn held_bytes(event: &Event) -> usize {
    size_of::<Event>() + wire_bytes(&event.kv, event.prev_kv.as_ref())
}

fn wire_bytes(kv: &KeyValue, prev_kv: Option<&KeyValue>) -> usize {
    const FIXED_BYTES: usize = 32;
    let bytes = |kv: &KeyValue| kv.key.len() + kv.value.len() + FIXED_BYTES;
    bytes(kv) + prev_kv.map_or(0, bytes)
}
