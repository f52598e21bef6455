//! Whether a walk through the file has met every record.
//!
//! A page of the file can be older than its neighbours: a write was lost, or a sector answers with what it held
//! before. Such a page holds whole records with good checksums, and others than those that belong there. Who asks
//! for a record by its revision finds out. Who walks has to hold what he met against the index.

use std::ops::Bound;

use super::StoreError;
use super::index::{Index, share};
use super::record::{Revision, crc_of};
use super::storage::ScanRange;
use crate::planted;

/// A walk through the whole file: how far it has come, and what the records add up to that it has met.
#[derive(Clone, Copy, Debug, Default)]
pub struct Walk {
    last: Option<Revision>,
    sum: u64,
}

impl Walk {
    /// Goes on after this record, or begins.
    pub(crate) fn after(last: Option<Revision>) -> Walk {
        Walk { last, ..Walk::default() }
    }

    /// Where the walk goes on.
    pub(crate) fn rest(&self) -> ScanRange {
        (self.last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
    }

    /// The next record is this one.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when the walk was there already: it would never end.
    pub(crate) fn meet(&mut self, next: Revision) -> Result<(), StoreError> {
        match self.last.replace(next) {
            Some(last) if last >= next && !planted!("S22") => {
                Err(StoreError::Corrupt(format!("after revision {last} comes {next}")))
            }
            _ => Ok(()),
        }
    }

    /// Counts a record that can be read.
    pub(crate) fn count(&mut self, revision: Revision, sealed: &[u8]) {
        self.sum = self.sum.wrapping_add(share(revision, crc_of(sealed)));
    }

    /// Asked at the end, when every record was counted.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when a record is missing or does not belong there.
    pub(crate) fn check(&self, index: &Index) -> Result<(), StoreError> {
        let (met, written) = (self.sum, index.digest());
        if met == written || planted!("S22") {
            return Ok(());
        }
        let reason =
            format!("the records add up to {met:016x}, what was written to {written:016x}");
        Err(StoreError::Corrupt(reason))
    }
}

/// A walk through a piece of history, of which no compaction has taken anything. Revisions count on from one
/// to the next, and so do the changes of one request; only where they do not, the index is asked.
pub(crate) struct Unbroken<'a> {
    index: &'a Index,
    /// The last record, or the place before the first.
    last: Revision,
}

impl Unbroken<'_> {
    /// The walk begins with the first change of the revision `from`.
    pub(crate) fn begin(index: &Index, from: i64) -> Unbroken<'_> {
        Unbroken { index, last: Revision { main: from - 1, sub: u32::MAX } }
    }

    /// The next record is this one.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when one between it and the last is missing.
    pub(crate) fn meet(&mut self, next: Revision) -> Result<(), StoreError> {
        let last = std::mem::replace(&mut self.last, next);
        if next <= last {
            if last.sub != u32::MAX {
                return Err(StoreError::Corrupt(format!("after revision {last} comes {next}")));
            }
            // The walk has not come to the piece yet.
            self.last = last;
            return Ok(());
        }
        let follows = next == Revision { main: last.main + 1, sub: 0 }
            || next.main == last.main && next.sub == last.sub + 1;
        if follows || !self.index.changed_between(last, next) {
            return Ok(());
        }
        Err(StoreError::Corrupt(format!(
            "after revision {last} comes {next}, one between is missing"
        )))
    }

    /// The walk ends with the last change of the revision `upto`.
    ///
    /// # Errors
    /// As [`Unbroken::meet`].
    pub(crate) fn end(mut self, upto: i64) -> Result<(), StoreError> {
        if self.last.main < upto { self.meet(Revision { main: upto + 1, sub: 0 }) } else { Ok(()) }
    }
}
