//! The file as redb sees it, and what is learned about the file on the way.
//!
//! redb keeps some errors of its file to itself, and afterwards says only that there was one. The next process mends
//! the state only if the member ended for a corruption. So the first damage that a read meets is remembered here.

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use redb::{BackendError, StorageBackend};

use crate::mvcc::StoreError;
use crate::mvcc::storage::summed::Summed;
use crate::planted;
use crate::platform::{StateFile, Unreadable};

/// What is known of a file that redb owns.
#[derive(Default)]
pub(super) struct Seen {
    bytes: AtomicU64,
    damage: OnceLock<String>,
    unreadable: OnceLock<Unreadable>,
}

impl Seen {
    /// The file's length.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Runs `work` on the file. A file that fails after damage was met is corrupt or unreadable, whatever redb says.
    pub(super) fn told<T>(
        &self,
        work: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        work().map_err(|error| match (error, self.damage.get()) {
            (StoreError::Storage(_), Some(damage)) if !planted!("S43") => {
                StoreError::Corrupt(damage.clone())
            }
            (StoreError::Storage(error), _) => {
                StoreError::Storage(self.unreadable.get().cloned().map_or(error, io::Error::from))
            }
            (error, _) => error,
        })
    }
}

/// Whether the disk has answered, and what it holds is no state file any more, or one without its end.
pub(super) fn is_damage(error: &io::Error) -> bool {
    let lacks_end = error.kind() == ErrorKind::UnexpectedEof && !planted!("S27");
    error.kind() == ErrorKind::InvalidData || lacks_end
}

/// Passes everything on to the file.
pub(super) struct Backend {
    file: Summed,
    seen: Arc<Seen>,
}

impl Backend {
    pub(super) fn new(file: Box<dyn StateFile>) -> io::Result<(Backend, Arc<Seen>)> {
        let seen = Arc::new(Seen { bytes: AtomicU64::new(file.size()?), ..Seen::default() });
        Ok((Backend { file: Summed::new(file)?, seen: Arc::clone(&seen) }, seen))
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.size()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let read = self.file.read(offset, out);
        if let Some(error) = read.as_ref().err().filter(|error| is_damage(error)) {
            self.seen.damage.get_or_init(|| error.to_string());
        }
        if let Some(unreadable) = read.as_ref().err().and_then(Unreadable::of) {
            self.seen.unreadable.get_or_init(|| unreadable.clone());
        }
        Ok(read?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)?;
        self.seen.bytes.store(len, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.file.sync_data()?)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        Ok(self.file.write(offset, bytes)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_after_damage_is_a_corruption() {
        let seen = Seen::default();
        let fails = || seen.told::<()>(|| Err(redb::StorageError::PreviousIo.into())).unwrap_err();
        assert!(!fails().is_corruption());
        seen.damage.set("block 7".to_owned()).unwrap();
        assert!(matches!(fails(), StoreError::Corrupt(damage) if damage == "block 7"));
    }

    #[test]
    fn a_failure_after_an_unreadable_block_is_unreadable() {
        let seen = Seen::default();
        let fails = || seen.told::<()>(|| Err(redb::StorageError::PreviousIo.into())).unwrap_err();
        assert!(!fails().is_unreadable());
        let read = Unreadable { path: "state.redb".to_owned(), offset: 0, len: 4096 };
        seen.unreadable.set(read).unwrap();
        assert!(fails().is_unreadable() && !fails().is_corruption());
    }
}
