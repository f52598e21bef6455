//! Collects record outlines during a snapshot import, so that the index can be built without rereading the file.

use crate::mvcc::index_loader::PORTION;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::{LoadedRecords, OutlineBatch, StoreError};

/// The outlines of the records imported so far.
#[derive(Default)]
pub(super) struct ImportedOutlines {
    portions: Vec<OutlineBatch>,
    count: usize,
}

impl ImportedOutlines {
    /// Verifies the next record and keeps its outline.
    pub(super) fn add(&mut self, revision: Revision, sealed: &[u8]) -> Result<(), StoreError> {
        let outline = Outline::of(revision, sealed)?;
        if self.count.is_multiple_of(crate::threshold!(PORTION, 2)) {
            self.portions.push(OutlineBatch::default());
        }
        self.portions[self.count / crate::threshold!(PORTION, 2)].add(&outline);
        self.count += 1;
        Ok(())
    }

    /// Adds all outlines to `contents`, after checking that none is above the current revision `newest`.
    pub(super) fn add_to(
        self,
        contents: &mut LoadedRecords,
        newest: i64,
    ) -> Result<(), StoreError> {
        if let Some(last) = self.portions.last().and_then(OutlineBatch::last)
            && last.main > newest
        {
            let why = format!("record revision {last} is above the current revision {newest}");
            return Err(StoreError::Snapshot(why));
        }
        for portion in self.portions {
            contents.add(&portion);
        }
        Ok(())
    }
}
