//! What a change looks like to a watcher.

use crate::command::KeyValue;

/// Which way a key changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// It was put.
    Put,
    /// It was deleted.
    Delete,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Which way.
    pub kind: EventKind,
    /// The key afterwards; of a deletion only `key` and `mod_revision` are set.
    pub kv: KeyValue,
    /// The key before, unless it did not exist, is compacted away, or was [left out](Event::lacks_previous).
    pub prev_kv: Option<KeyValue>,
}

impl Event {
    /// Of an event that the writer has just made: whether the key before was left in the file, since nobody
    /// [wanted](super::Store::want_previous) it.
    pub fn lacks_previous(&self) -> bool {
        self.kv.version > 1 && self.prev_kv.is_none()
    }
}

/// A revision with all its changes, in the order they were made; never none.
pub type Changes = (i64, Vec<Event>);
