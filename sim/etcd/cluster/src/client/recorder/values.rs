//! Deduplicates long values in the history.
//!
//! Every watcher receives every value, often with the previous value too. Without deduplication, a history of large
//! values would use many times the memory of the data written.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use mettle_checker::history::Blob;

/// Values shorter than this many bytes are copied instead of deduplicated.
const SHORT: usize = 256;

/// A pool of the long values in a history. Clones share the same pool.
#[derive(Clone, Debug, Default)]
pub struct Values(Arc<Mutex<BTreeSet<Blob>>>);

impl Values {
    /// Returns `bytes` as a `Blob`, reusing the allocation of an equal long value if there is one.
    pub fn shared(&self, bytes: &[u8]) -> Blob {
        if bytes.len() < SHORT {
            return Blob::from(bytes);
        }
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(blob) = held.get(bytes) {
            return blob.clone();
        }
        let blob = Blob::from(bytes);
        held.insert(blob.clone());
        blob
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_held_once_and_a_short_one_is_copied() {
        let values = Values::default();
        let long = vec![7; SHORT];
        let (first, second) = (values.shared(&long), values.clone().shared(&long));
        assert_eq!(first.as_slice().as_ptr(), second.as_slice().as_ptr());
        assert_eq!(first.as_slice(), &long[..]);
        assert_eq!(values.shared(b"short").as_slice(), b"short");
        assert_eq!(values.0.lock().unwrap().len(), 1);
    }
}
