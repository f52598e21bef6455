//! Measures compactions and their steps.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, UNIX_EPOCH};

use super::Meters;
use crate::histogram::Distribution;

#[derive(Default)]
pub struct Compactions {
    /// When the oldest unfinished compaction was applied. Compactions that overlap finish as one.
    began: Mutex<Option<Instant>>,
    pub index_steps: Distribution<500, 14>,
    pub backend_steps: Distribution<1000, 13>,
    pub totals: Distribution<100_000, 14>,
    pub records: AtomicU64,
    pub last_unix_seconds: AtomicU64,
}

impl Meters {
    /// Starts to time a compaction. Applying it was the first step of pruning the index.
    pub(super) fn compaction_applied(&self, began: Instant) {
        let compactions = &self.readings.compactions;
        compactions.began.lock().expect("lock poisoned").get_or_insert(began);
        compactions.index_steps.record(self.now() - began);
    }

    /// Counts a write that removes compacted records, which lasts until the result is dropped.
    pub(crate) fn compaction_step(&self, records: usize) -> impl Drop {
        self.readings.compactions.records.fetch_add(records as u64, Ordering::Relaxed);
        self.time(|readings| &readings.compactions.backend_steps)
    }

    /// Ends the compaction in progress, if any.
    pub(crate) fn compaction_finished(&self) {
        let compactions = &self.readings.compactions;
        let Some(began) = compactions.began.lock().expect("lock poisoned").take() else { return };
        let now = self.clock.wall().duration_since(UNIX_EPOCH).unwrap_or_default();
        compactions.last_unix_seconds.store(now.as_secs(), Ordering::Relaxed);
        compactions.totals.record(self.now() - began);
    }
}
