//! What the store gives its storage, beside the writer: recent records, removals, syncs, and time to tidy.

use std::sync::{Arc, MutexGuard};

use super::Store;
use crate::mvcc::storage::{Parts, ReadView, guarded};
use crate::mvcc::unstored::Unstored;
use crate::mvcc::{AppliedMark, StoreError};

impl Store {
    /// Makes everything applied durable and returns how far that is.
    pub fn flush(&self) -> Result<AppliedMark, StoreError> {
        self.put_down(true)
    }

    /// Whether records that were compacted are still in the storage.
    pub fn is_removing(&self) -> bool {
        self.shown.fact(|facts| facts.is_removing)
    }

    /// Whether the storage is to take what it does not have yet: that is much, and will be too much.
    pub fn has_much_unstored(&self) -> bool {
        self.shown.fact(|facts| facts.unstored_bytes) > self.limits.unstored_bytes / 16
    }

    /// Gives the storage what it does not have yet, and has it remove some of what was compacted.
    pub fn store_some(&self) -> Result<(), StoreError> {
        self.put_down(false).map(|_| ())
    }

    /// Whether the file has space that [`Store::tidy`] would win.
    pub fn is_untidy(&self) -> bool {
        self.storage.parts().is_some_and(Parts::is_untidy)
    }

    /// Has the storage take one short step to win that space.
    pub fn tidy(&self) -> Result<(), StoreError> {
        self.rearrange(Parts::tidy)
    }

    /// Has the storage do what moves no record. Readers keep their view. A file without parts does nothing.
    pub(super) fn with_parts<T: Default>(
        &self,
        work: impl FnOnce(&(dyn Parts + 'static)) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _storing = self.lock_storing();
        self.check_whole()?;
        let Some(parts) = self.storage.parts() else { return Ok(T::default()) };
        self.or_fail(guarded(|| work(parts)))
    }

    /// Has the storage move what it holds. Readers go by the new places from then on.
    pub(super) fn rearrange<T: Default>(
        &self,
        work: impl FnOnce(&(dyn Parts + 'static)) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _storing = self.lock_storing();
        self.check_whole()?;
        let Some(parts) = self.storage.parts() else { return Ok(T::default()) };
        let done = guarded(|| Ok((work(parts)?, self.storage.view()?)));
        let (value, stored) = self.or_fail(done)?;
        let mut memory = self.memory_mut()?;
        memory.records = memory.records.after(0, stored);
        self.shown.show(&mut memory);
        Ok(value)
    }

    /// Gives the storage what it does not have yet; returns how far the state is durable then. Others read and apply meanwhile.
    fn put_down(&self, is_durable: bool) -> Result<AppliedMark, StoreError> {
        let _storing = self.lock_storing();
        let unstored = self.memory_mut()?.take_unstored(self.limits.compaction_step_records);
        let stored = self.or_fail(guarded(|| self.store(&unstored, is_durable)))?;
        let mut memory = self.memory_mut()?;
        memory.is_stored(&unstored, stored);
        if is_durable {
            memory.durable = unstored.state.applied;
        }
        self.shown.show(&mut memory);
        Ok(memory.durable)
    }

    /// Makes a mark durable that is not the state's (planted bugs R1 and X13).
    pub(crate) fn commit_mark_early(&self, mark: AppliedMark) -> Result<(), StoreError> {
        let _storing = self.lock_storing();
        let mut memory = self.memory_mut()?;
        let mut unstored = memory.take_unstored(self.limits.compaction_step_records);
        unstored.state.applied = mark;
        let stored = self.store(&unstored, true)?;
        memory.is_stored(&unstored, stored);
        Ok(())
    }

    /// Returns what the storage shows then.
    fn store(
        &self,
        unstored: &Unstored,
        is_durable: bool,
    ) -> Result<Arc<dyn ReadView>, StoreError> {
        self.storage.write(&unstored.batch(), is_durable)?;
        self.storage.view()
    }

    fn lock_storing(&self) -> MutexGuard<'_, ()> {
        self.storing.lock().expect("no writer panics")
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // What only memory has is in the log too: an error here loses nothing.
        let is_behind =
            self.memory.get_mut().is_ok_and(|memory| memory.durable != memory.state.applied);
        if is_behind {
            let _ = self.put_down(true);
        }
    }
}
