//! Watch events.

use crate::command::KeyValue;

/// The type of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The key was created or updated.
    Put,
    /// The key was deleted.
    Delete,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Whether the key was put or deleted.
    pub kind: EventKind,
    /// The key-value pair after the change. For a deletion, only `key` and `mod_revision` are set.
    pub kv: KeyValue,
    /// The previous key-value pair, unless it did not exist, is compacted, or was [omitted](Event::lacks_previous).
    pub prev_kv: Option<KeyValue>,
}

impl Event {
    /// Returns whether the writer skipped reading `prev_kv` from disk because no watcher
    /// [requested](super::Store::want_previous) it. Valid only for events that come directly from the writer.
    pub fn lacks_previous(&self) -> bool {
        self.kv.version != 1 && self.prev_kv.is_none()
    }

    /// Returns the memory that the event takes, in bytes, if it shares nothing.
    pub(crate) fn held_bytes(&self) -> usize {
        let bytes = |kv: &KeyValue| kv.key.len() + kv.value.len();
        size_of::<Event>() + bytes(&self.kv) + self.prev_kv.as_ref().map_or(0, bytes)
    }
}

/// A revision and its events, in the order they happened. The writer leaves the list empty if it would be too
/// large.
pub type Changes = (i64, Vec<Event>);
