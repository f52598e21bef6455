//! Key range helpers that implement etcd's special `range_end` values.

use crate::command::KeyRange;

/// The `range_end` that selects every key from `key` on.
const FROM_KEY: &[u8] = b"\0";

impl KeyRange {
    /// Returns a range that contains only `key`.
    pub fn single(key: impl Into<bytes::Bytes>) -> KeyRange {
        KeyRange { key: key.into(), range_end: bytes::Bytes::new() }
    }

    /// Returns whether the range is a single key rather than an interval.
    pub fn is_single(&self) -> bool {
        self.range_end.is_empty()
    }

    /// Returns whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.range_end.is_empty() {
            key == self.key
        } else {
            key >= &self.key[..] && (self.range_end == FROM_KEY || key < &self.range_end[..])
        }
    }

    /// Returns whether the range cannot contain any key.
    pub fn is_empty(&self) -> bool {
        !self.is_single() && self.range_end != FROM_KEY && self.range_end <= self.key
    }

    /// Returns the exclusive end of an interval, or `None` if it is unbounded.
    pub(crate) fn end(&self) -> Option<&[u8]> {
        (self.range_end != FROM_KEY).then_some(&self.range_end[..])
    }
}
