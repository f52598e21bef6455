//! Opens a store in two phases, so that the caller can schedule the reading of records in between.

use super::file::{begin, begin_reading, load};
use super::index_loader::{LoadedRecords, Reader};
use super::outline_batch::OutlineBatch;
use super::record_cache::RecordCache;
use super::storage::{Storage, guarded, open};
use super::{Store, StoreError};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::platform::StateFile;

/// A state file that its backend has opened and validated, but whose records are not loaded yet.
pub struct Opened {
    storage: Box<dyn Storage>,
    identity: Identity,
    limits: StoreLimits,
}

impl Opened {
    /// Opens or creates the file. The caller must add everything from the reader to the contents, then call `finish`.
    pub fn open(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<(Opened, Reader, LoadedRecords), StoreError> {
        guarded(|| {
            let (storage, is_new) = open(file, limits)?;
            if is_new {
                begin(&*storage, identity, limits.is_keyless)?;
            }
            Opened::of(storage, identity, limits)
        })
    }

    /// Like [`Opened::open`], for a backend that is already open.
    pub(super) fn of(
        storage: Box<dyn Storage>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<(Opened, Reader, LoadedRecords), StoreError> {
        let (reader, contents) = begin_reading(&*storage, identity, limits.is_keyless)?;
        Ok((Opened { storage, identity, limits }, reader, contents))
    }

    /// Loads all records on the current thread and builds the store.
    pub(super) fn read(
        self,
        mut reader: Reader,
        mut contents: LoadedRecords,
    ) -> Result<Store, StoreError> {
        let mut portion = OutlineBatch::default();
        while reader.read(&mut portion)? {
            contents.add(&portion);
        }
        drop(reader);
        self.finish(contents)
    }

    /// Builds the store from the fully loaded contents.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the records do not match the stored digest.
    pub fn finish(self, contents: LoadedRecords) -> Result<Store, StoreError> {
        let Opened { storage, identity, limits } = self;
        guarded(|| {
            let values = RecordCache::new(limits.values_bytes);
            let memory = load(&*storage, identity, values, contents)?;
            Ok(Store::new(storage, identity, limits, memory))
        })
    }
}
