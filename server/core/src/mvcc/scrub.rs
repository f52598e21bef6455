//! Scrubbing: verifies stored data in the background, to find corruption before a client reads it.

use std::ops::Bound;

use super::record::{Record, Revision};
use super::{ScanCursor, Store, StoreError};

impl Store {
    /// Verifies the record outlines in `(last, upto]`, which are otherwise read only at startup. Without `upto`,
    /// verifies to the end, and the file's metadata too. Returns false on corruption, which the next [`Store::flush`]
    /// repairs.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub(crate) fn is_file_whole(
        &self,
        last: Option<Revision>,
        upto: Option<Revision>,
    ) -> Result<bool, StoreError> {
        self.check_not_failed()?;
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let range = (from, upto.map_or(Bound::Unbounded, Bound::Included));
        self.storage().parts().map_or(Ok(true), |parts| parts.is_whole(range))
    }

    /// Verifies about `bytes_max` bytes of records after `last`, in revision order. Returns the last revision verified,
    /// or `None` at the end. Bypasses the page cache if the backend supports that.
    ///
    /// # Errors
    /// [`StoreError::Record`] if a record is corrupt.
    pub fn scrub(
        &self,
        last: Option<Revision>,
        bytes_max: usize,
    ) -> Result<Option<Revision>, StoreError> {
        self.read(|view| {
            let from = last.map_or(Bound::Unbounded, Bound::Excluded);
            if let Some(parts) = self.storage().parts() {
                parts.forget_cached(from, bytes_max as u64)?;
            }
            let (mut walk, mut bytes, mut read) = (ScanCursor::after(last), 0, None);
            let scanned = view.records.scan(walk.rest(), &mut |revision, sealed| {
                walk.meet(revision)?;
                Record::look(revision, sealed)?;
                bytes += sealed.len();
                read = Some(revision);
                let is_enough = bytes >= bytes_max;
                Ok(!is_enough)
            })?;
            Ok(read.filter(|_| !scanned))
        })
    }
}
