//! Background writes to the backend: buffered records, compaction removals, flushes and garbage collection.

use std::sync::{Arc, MutexGuard};

use super::Store;
use crate::mvcc::storage::{Parts, ReadView, guarded};
use crate::mvcc::write_back::Unstored;
use crate::mvcc::{AppliedMark, StoreError};
use crate::probe::{self, StorageEvent};

impl Store {
    /// Makes all applied changes durable, and returns the last durable log entry.
    pub fn flush(&self) -> Result<AppliedMark, StoreError> {
        self.write_back(true)
    }

    /// Returns whether the backend still holds compacted records.
    pub fn is_removing(&self) -> bool {
        self.shown.fact(|facts| facts.is_removing)
    }

    /// Returns whether the write buffer is large enough (1/16 of its limit) to be written in the background.
    pub(crate) fn has_much_unstored(&self) -> bool {
        self.shown.fact(|facts| facts.unstored_bytes) > self.limits.unstored_bytes / 16
    }

    /// Writes buffered changes to the backend without an fsync, and runs one compaction step.
    pub(crate) fn store_some(&self) -> Result<(), StoreError> {
        self.write_back(false).map(|_| ())
    }

    /// Returns whether the file has space that [`Store::tidy`] can reclaim.
    pub(crate) fn is_untidy(&self) -> bool {
        self.storage.parts().is_some_and(Parts::is_untidy)
    }

    /// Makes the next flush leave a file that earlier releases can open.
    pub(crate) fn consolidate(&self) -> Result<(), StoreError> {
        self.with_parts(|parts| {
            parts.consolidate();
            Ok(())
        })
    }

    /// Runs one short step of garbage collection in the backend.
    pub fn tidy(&self) -> Result<(), StoreError> {
        self.rearrange(Parts::tidy)
    }

    /// Runs backend maintenance that moves no records, so read views stay as they are. Does nothing with redb.
    pub(super) fn with_parts<T: Default>(
        &self,
        work: impl FnOnce(&(dyn Parts + 'static)) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _storing = self.lock_storing();
        self.check_not_failed()?;
        let Some(parts) = self.storage.parts() else { return Ok(T::default()) };
        self.or_fail(guarded(|| work(parts)))
            .inspect(|_| probe::storage(StorageEvent::Step("space released")))
    }

    /// Runs backend maintenance that may move records, then publishes a read view with their new locations.
    pub(super) fn rearrange<T: Default>(
        &self,
        work: impl FnOnce(&(dyn Parts + 'static)) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _storing = self.lock_storing();
        self.check_not_failed()?;
        let Some(parts) = self.storage.parts() else { return Ok(T::default()) };
        let done = guarded(|| Ok((work(parts)?, self.storage.view()?)));
        let (value, stored) = self.or_fail(done)?;
        probe::storage(StorageEvent::Step("segments rearranged"));
        let mut memory = self.memory_mut()?;
        memory.records = memory.records.after(0, stored);
        self.shown.show(&mut memory);
        Ok(value)
    }

    /// Writes buffered changes to the backend while reads and apply continue. Returns the last durable log entry.
    fn write_back(&self, is_durable: bool) -> Result<AppliedMark, StoreError> {
        let _storing = self.lock_storing();
        let meters = self.meters.as_deref();
        let unstored = {
            let mut memory = self.memory_mut()?;
            let pruning = meters.filter(|_| memory.pruning.is_some());
            let _timer = pruning.map(|meters| meters.time(|it| &it.compactions.index_steps));
            memory.take_unstored(self.limits.compaction_step_records)
        };
        let removed = unstored.removed.len();
        let timer = meters.filter(|_| removed > 0).map(|meters| meters.compaction_step(removed));
        let stored = self.or_fail(guarded(|| self.store(&unstored, is_durable)))?;
        drop(timer);
        let mut memory = self.memory_mut()?;
        memory.is_stored(&unstored, stored);
        if let Some(meters) = meters
            && !memory.is_removing()
        {
            meters.compaction_finished();
        }
        if is_durable {
            memory.durable = unstored.state.applied;
        }
        self.shown.show(&mut memory);
        probe::storage(StorageEvent::Step(match (is_durable, memory.is_removing()) {
            (true, _) if memory.pruning.is_some() => "flush while pruning",
            (true, true) => "flush while removing",
            (true, false) => "flush",
            (false, true) => "compaction step",
            (false, false) => "write-back",
        }));
        Ok(memory.durable)
    }

    /// Durably stores `mark` as the applied index without its effects. Used only by planted bugs R1 and X13.
    pub(crate) fn commit_mark_early(&self, mark: AppliedMark) -> Result<(), StoreError> {
        let _storing = self.lock_storing();
        let mut memory = self.memory_mut()?;
        let mut unstored = memory.take_unstored(self.limits.compaction_step_records);
        unstored.state.applied = mark;
        let stored = self.store(&unstored, true)?;
        memory.is_stored(&unstored, stored);
        Ok(())
    }

    /// Writes `unstored` to the backend and returns the backend's new view.
    fn store(
        &self,
        unstored: &Unstored,
        is_durable: bool,
    ) -> Result<Arc<dyn ReadView>, StoreError> {
        self.storage.write(&unstored.batch(self.identity, self.limits.is_keyless), is_durable)?;
        self.storage.view()
    }

    fn lock_storing(&self) -> MutexGuard<'_, ()> {
        self.storing.lock().expect("lock poisoned")
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // Errors are ignored: all unflushed changes are also in the WAL.
        let is_behind =
            self.memory.get_mut().is_ok_and(|memory| memory.durable != memory.state.applied);
        if is_behind {
            let _ = self.write_back(true);
        }
    }
}
