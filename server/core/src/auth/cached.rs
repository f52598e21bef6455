//! A lazily computed field of an immutable value.

use std::sync::OnceLock;

/// A value derived from the other fields of its struct. A clone starts empty, so the usual way to change such a struct
/// (clone it, then modify the clone) cannot keep a stale value.
#[derive(Debug)]
pub(super) struct Cached<T>(OnceLock<T>);

impl<T> Cached<T> {
    pub(super) fn get(&self, compute: impl FnOnce() -> T) -> &T {
        self.0.get_or_init(compute)
    }
}

impl Cached<u32> {
    /// Returns the CRC32C of `owner`'s encoding.
    pub(super) fn checksum(&self, owner: &impl serde::Serialize) -> u32 {
        *self.get(|| crc32c::crc32c(&crate::encoding::behind(0, owner)))
    }
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Cached(OnceLock::new())
    }
}

impl<T> Clone for Cached<T> {
    fn clone(&self) -> Self {
        Cached::default()
    }
}

impl<T> PartialEq for Cached<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Cached<T> {}
