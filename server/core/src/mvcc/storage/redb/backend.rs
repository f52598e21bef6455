//! Adapts the state file to redb's `StorageBackend`, and records the read errors that pass through.
//!
//! redb swallows some I/O errors and later reports only that one occurred. The next process repairs the state only if
//! the member stopped because of corruption, so the first corruption that a read detects is saved here.

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use redb::{BackendError, StorageBackend};

use crate::mvcc::StoreError;
use crate::mvcc::storage::checksummed_file::ChecksummedFile;
use crate::planted;
use crate::platform::{StateFile, Unreadable};

/// The length of redb's file and the first read errors seen on it.
#[derive(Default)]
pub(super) struct FileStatus {
    bytes: AtomicU64,
    damage: OnceLock<String>,
    unreadable: OnceLock<Unreadable>,
}

impl FileStatus {
    /// Returns the file's length in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Runs `work`, replacing a generic I/O error with the corruption or unreadable block recorded earlier, if any.
    pub(super) fn with_root_cause<T>(
        &self,
        work: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        work().map_err(|error| self.root_cause(error))
    }

    fn root_cause(&self, error: StoreError) -> StoreError {
        let damage = self.damage.get();
        let damage = if planted!("redb_corruption_taken_for_io_error") { None } else { damage };
        match (error, damage) {
            (StoreError::Storage(_), Some(damage)) => StoreError::Corrupt(damage.clone()),
            (StoreError::Storage(error), _) => {
                StoreError::Storage(self.unreadable.get().cloned().map_or(error, io::Error::from))
            }
            (error, _) => error,
        }
    }
}

/// Returns whether an error means invalid or truncated file contents, as opposed to a failing disk.
pub(super) fn is_damage(error: &io::Error) -> bool {
    if planted!("truncated_state_taken_for_io_error") && error.kind() == ErrorKind::UnexpectedEof {
        return false;
    }
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
}

/// Forwards redb's I/O to the checksummed file.
pub(super) struct Backend {
    file: ChecksummedFile,
    seen: Arc<FileStatus>,
}

impl Backend {
    pub(super) fn new(file: Box<dyn StateFile>) -> io::Result<(Backend, Arc<FileStatus>)> {
        let seen =
            Arc::new(FileStatus { bytes: AtomicU64::new(file.size()?), ..FileStatus::default() });
        Ok((Backend { file: ChecksummedFile::new(file)?, seen: Arc::clone(&seen) }, seen))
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
        let seen = FileStatus::default();
        let fails = || {
            seen.with_root_cause::<()>(|| Err(redb::StorageError::PreviousIo.into())).unwrap_err()
        };
        assert!(!fails().is_corruption());
        seen.damage.set("block 7".to_owned()).unwrap();
        assert!(matches!(fails(), StoreError::Corrupt(damage) if damage == "block 7"));
    }

    #[test]
    fn a_failure_after_an_unreadable_block_is_unreadable() {
        let seen = FileStatus::default();
        let fails = || {
            seen.with_root_cause::<()>(|| Err(redb::StorageError::PreviousIo.into())).unwrap_err()
        };
        assert!(!fails().is_unreadable());
        let read = Unreadable { path: "state.redb".to_owned(), offset: 0, len: 4096 };
        seen.unreadable.set(read).unwrap();
        assert!(fails().is_unreadable() && !fails().is_corruption());
    }
}
