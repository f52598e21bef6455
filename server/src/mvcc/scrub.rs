//! Looks at records that nobody has asked for in a while: what has rotted is found before it is wanted.

use std::ops::Bound;

use super::record::{Record, Revision};
use super::{Store, StoreError, Walk};

impl Store {
    /// Whether the file has what only a start reads of the records after `last` and `upto` one; `upto` none is the
    /// end, and all else in the file. If not, the next [`Store::flush`] writes it anew.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn is_file_whole(
        &self,
        last: Option<Revision>,
        upto: Option<Revision>,
    ) -> Result<bool, StoreError> {
        self.check_whole()?;
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let range = (from, upto.map_or(Bound::Unbounded, Bound::Included));
        self.storage().parts().map_or(Ok(true), |parts| parts.is_whole(range))
    }

    /// Reads about so many bytes of records after `last`, in order of revision. Returns the last one that was
    /// read; none at the end. The records come from the medium, if the backend knows where they lie.
    ///
    /// # Errors
    /// [`StoreError::Record`] when a record is not what was written.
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
            let (mut walk, mut bytes, mut read) = (Walk::after(last), 0, None);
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
