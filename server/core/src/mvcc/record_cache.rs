//! A cache of recently written or read records.
//!
//! The record at a revision never changes, so entries need no invalidation. The size is limited by
//! [`StoreLimits::values_bytes`](crate::limits::StoreLimits::values_bytes), and frequently used records are kept.

use std::hash::BuildHasherDefault;
use std::sync::Arc;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::mix::Mixer;
use super::record::{Record, Revision};

/// The overhead of a cached record beyond its key and value, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 200;
/// The assumed average record size in bytes, used to estimate the number of cache entries.
const TYPICAL_RECORD_BYTES: usize = 1 << 10;

/// An unseeded hasher, so that eviction order is deterministic.
type Hasher = BuildHasherDefault<Mixer>;

/// The record cache. Clones share their contents.
#[derive(Clone)]
pub(crate) struct RecordCache(Arc<Cache<Revision, Record, Weight, Hasher>>);

#[derive(Clone)]
struct Weight;

impl Weighter<Revision, Record> for Weight {
    fn weight(&self, _: &Revision, record: &Record) -> u64 {
        (RECORD_OVERHEAD_BYTES + record.key.len() + record.value.len()) as u64
    }
}

impl RecordCache {
    /// Returns a cache that holds at most `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> RecordCache {
        let options = OptionsBuilder::new()
            .shards(1)
            .estimated_items_capacity(bytes_max / TYPICAL_RECORD_BYTES)
            .weight_capacity(bytes_max as u64)
            .build()
            .expect("all required cache options are set");
        let lifecycle = DefaultLifecycle::default();
        RecordCache(Arc::new(Cache::with_options(options, Weight, Hasher::default(), lifecycle)))
    }

    pub(crate) fn get(&self, revision: Revision) -> Option<Record> {
        self.0.get(&revision)
    }

    pub(crate) fn holds(&self, revision: Revision) -> bool {
        self.0.contains_key(&revision)
    }

    pub(crate) fn keep(&self, revision: Revision, record: Record) {
        crate::at_limit!(
            "bound-values-bytes",
            self.0.weight() + Weight.weight(&revision, &record) > self.0.capacity()
        );
        self.0.insert(revision, record);
    }
}

impl std::fmt::Debug for RecordCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} records in {} bytes", self.0.len(), self.0.weight())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn record(value_bytes: usize) -> Record {
        let value = Bytes::from(vec![b'v'; value_bytes]);
        Record { value, version: 1, ..Record::tombstone(Bytes::from_static(b"k")) }
    }

    #[test]
    fn the_cache_respects_its_size_limit() {
        let values = RecordCache::new(100_000);
        for main in 0..1000 {
            values.keep(Revision { main, sub: 0 }, record(1000));
        }
        assert!(values.0.weight() <= 100_000, "{values:?}");
        assert!(values.0.len() > 40, "{values:?}");
        values.keep(Revision { main: 1000, sub: 0 }, record(200_000));
        assert!(
            !values.holds(Revision { main: 1000, sub: 0 }),
            "the record exceeds the cache size"
        );
    }

    #[test]
    fn without_a_budget_nothing_is_kept() {
        let values = RecordCache::new(0);
        values.keep(Revision { main: 1, sub: 0 }, record(1));
        assert!(!values.holds(Revision { main: 1, sub: 0 }));
    }
}
