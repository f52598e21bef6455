//! Checks that a scan of the state file returned every record.
//!
//! A page can be stale after a lost write, or when a sector returns its old contents. Such a page holds records with
//! valid checksums, but not the expected ones. A lookup by revision detects that by itself; a scan must compare its
//! results with the index.

use std::ops::Bound;

use super::StoreError;
use super::index::{Index, share};
use super::record::{Revision, crc_of};
use super::storage::ScanRange;
use crate::planted;

/// A cursor for scanning the whole file, with a running digest of the records seen.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScanCursor {
    last: Option<Revision>,
    sum: u64,
}

impl ScanCursor {
    /// Returns a cursor positioned after the record `last`, or at the start for `None`.
    pub(crate) fn after(last: Option<Revision>) -> ScanCursor {
        ScanCursor { last, ..ScanCursor::default() }
    }

    /// Returns the range of revisions that remains to be scanned.
    pub(crate) fn rest(&self) -> ScanRange {
        (self.last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
    }

    /// Advances the cursor to the record `next`.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if revisions do not increase, since the scan could then loop forever.
    pub(crate) fn meet(&mut self, next: Revision) -> Result<(), StoreError> {
        let last = self.last.replace(next);
        if planted!("unchanged_page_trusted") {
            return Ok(());
        }
        match last {
            Some(last) if last >= next => Err(StoreError::Corrupt(format!(
                "records out of order: revision {next} follows {last}"
            ))),
            _ => Ok(()),
        }
    }

    /// Adds a record that the index contains to the running digest.
    pub(crate) fn count(&mut self, revision: Revision, sealed: &[u8]) {
        self.sum = self.sum.wrapping_add(share(revision, crc_of(sealed)));
    }

    /// Compares the running digest with the index at the end of the scan.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if a record is missing or unexpected.
    pub(crate) fn check(&self, index: &Index) -> Result<(), StoreError> {
        let (met, written) = (self.sum, index.digest());
        if planted!("unchanged_page_trusted") {
            return Ok(());
        }
        if met == written {
            return Ok(());
        }
        let reason =
            format!("digest of the scanned records is {met:016x}, expected {written:016x}");
        Err(StoreError::Corrupt(reason))
    }
}

/// Detects missing records in a scan of uncompacted history. Main and sub revisions are normally consecutive, so the
/// index is consulted only at an apparent gap.
pub(crate) struct GapCheck<'a> {
    index: &'a Index,
    /// The revision of the last record seen, or the position just before the first.
    last: Revision,
}

impl GapCheck<'_> {
    /// Starts checking at the first change of revision `from`.
    pub(crate) fn begin(index: &Index, from: i64) -> GapCheck<'_> {
        GapCheck { index, last: Revision { main: from - 1, sub: u32::MAX } }
    }

    /// Advances to the record `next`.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if `next` is out of order or a record before it is missing.
    pub(crate) fn meet(&mut self, next: Revision) -> Result<(), StoreError> {
        let last = std::mem::replace(&mut self.last, next);
        if next <= last {
            if last.sub != u32::MAX {
                return Err(StoreError::Corrupt(format!(
                    "records out of order: revision {next} follows {last}"
                )));
            }
            // The scan has not reached the checked range yet.
            self.last = last;
            return Ok(());
        }
        let follows = next == Revision { main: last.main + 1, sub: 0 }
            || next.main == last.main && next.sub == last.sub + 1;
        if follows || !self.index.changed_between(last, next) {
            return Ok(());
        }
        Err(StoreError::Corrupt(format!("a record is missing between revisions {last} and {next}")))
    }

    /// Checks that no record is missing up to the end of revision `upto`.
    ///
    /// # Errors
    /// As [`GapCheck::meet`].
    pub(crate) fn end(mut self, upto: i64) -> Result<(), StoreError> {
        if self.last.main < upto { self.meet(Revision { main: upto + 1, sub: 0 }) } else { Ok(()) }
    }
}
