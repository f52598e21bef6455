//! A state file that is open and checked by its backend, before its records are read.

use super::contents::{Contents, Reader};
use super::file::{begin, begin_reading, load};
use super::portion::Portion;
use super::storage::{Storage, guarded, open};
use super::values::Values;
use super::{Store, StoreError};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::platform::StateFile;

/// See the head of the file.
pub struct Opened {
    storage: Box<dyn Storage>,
    identity: Identity,
    limits: StoreLimits,
}

impl Opened {
    /// Opens the file, or makes a fresh one. What the reader reads is to be added to the contents, all of it.
    pub fn open(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<(Opened, Reader, Contents), StoreError> {
        guarded(|| {
            let (storage, is_new) = open(file, limits)?;
            if is_new {
                begin(&*storage, identity)?;
            }
            Opened::of(storage, identity, limits)
        })
    }

    /// The same for a file that is open.
    pub(super) fn of(
        storage: Box<dyn Storage>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<(Opened, Reader, Contents), StoreError> {
        let (reader, contents) = begin_reading(&*storage, identity)?;
        Ok((Opened { storage, identity, limits }, reader, contents))
    }

    /// Reads the records, one portion after another, and makes the store.
    pub(super) fn read(
        self,
        mut reader: Reader,
        mut contents: Contents,
    ) -> Result<Store, StoreError> {
        let mut portion = Portion::default();
        while reader.read(&mut portion)? {
            contents.add(&portion);
        }
        drop(reader);
        self.finish(contents)
    }

    /// Makes the store of all contents.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when they are not what was written.
    pub fn finish(self, contents: Contents) -> Result<Store, StoreError> {
        let Opened { storage, identity, limits } = self;
        guarded(|| {
            let values = Values::new(limits.values_bytes);
            let memory = load(&*storage, identity, values, contents)?;
            Ok(Store::new(storage, identity, limits, memory))
        })
    }
}
