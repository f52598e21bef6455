//! Records kept in memory, so that what was written or read of late needs no file.
//!
//! A revision names one record for ever, so nothing here can be out of date. The bytes are bounded
//! ([`StoreLimits::values_bytes`](crate::limits::StoreLimits::values_bytes)); what is wanted again stays.

use std::hash::BuildHasherDefault;
use std::sync::Arc;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::mix::Mixer;
use super::record::{Record, Revision};

/// What a record costs beside its key and its value.
const RECORD_BYTES: usize = 200;
/// The least that the budget is divided by to guess how many records there will be.
const USUAL_BYTES: usize = 1 << 10;

/// The same places in every process: which record goes first must not depend on chance.
type Hasher = BuildHasherDefault<Mixer>;

/// Clones share what is kept.
#[derive(Clone)]
pub(crate) struct Values(Arc<Cache<Revision, Record, Weight, Hasher>>);

#[derive(Clone)]
struct Weight;

impl Weighter<Revision, Record> for Weight {
    fn weight(&self, _: &Revision, record: &Record) -> u64 {
        (RECORD_BYTES + record.key.len() + record.value.len()) as u64
    }
}

impl Values {
    /// Keeps at most so many bytes.
    pub(crate) fn new(bytes_max: usize) -> Values {
        let options = OptionsBuilder::new()
            .shards(1)
            .estimated_items_capacity(bytes_max / USUAL_BYTES)
            .weight_capacity(bytes_max as u64)
            .build()
            .expect("every option is set");
        let lifecycle = DefaultLifecycle::default();
        Values(Arc::new(Cache::with_options(options, Weight, Hasher::default(), lifecycle)))
    }

    pub(crate) fn get(&self, revision: Revision) -> Option<Record> {
        self.0.get(&revision)
    }

    pub(crate) fn holds(&self, revision: Revision) -> bool {
        self.0.contains_key(&revision)
    }

    pub(crate) fn keep(&self, revision: Revision, record: Record) {
        self.0.insert(revision, record);
    }
}

impl std::fmt::Debug for Values {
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
    fn what_is_kept_is_bounded_in_bytes() {
        let values = Values::new(100_000);
        for main in 0..1000 {
            values.keep(Revision { main, sub: 0 }, record(1000));
        }
        assert!(values.0.weight() <= 100_000, "{values:?}");
        assert!(values.0.len() > 40, "{values:?}");
        values.keep(Revision { main: 1000, sub: 0 }, record(200_000));
        assert!(!values.holds(Revision { main: 1000, sub: 0 }), "larger than all together");
    }

    #[test]
    fn without_a_budget_nothing_is_kept() {
        let values = Values::new(0);
        values.keep(Revision { main: 1, sub: 0 }, record(1));
        assert!(!values.holds(Revision { main: 1, sub: 0 }));
    }
}
