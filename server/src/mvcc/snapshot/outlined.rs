//! The outlines of the records that an import has written. With them the store is made without a read of the file.

use crate::mvcc::contents::PORTION;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::{Contents, Portion, StoreError};

/// See the head of the file.
#[derive(Default)]
pub(super) struct Outlined {
    portions: Vec<Portion>,
    count: usize,
}

impl Outlined {
    /// Checks the next record, and keeps its outline.
    pub(super) fn add(&mut self, revision: Revision, sealed: &[u8]) -> Result<(), StoreError> {
        let outline = Outline::of(revision, sealed)?;
        if self.count.is_multiple_of(PORTION) {
            self.portions.push(Portion::default());
        }
        self.portions[self.count / PORTION].add(&outline);
        self.count += 1;
        Ok(())
    }

    /// Adds all records to the contents of a state whose current revision is `newest`.
    pub(super) fn add_to(self, contents: &mut Contents, newest: i64) -> Result<(), StoreError> {
        if let Some(last) = self.portions.last().and_then(Portion::last)
            && last.main > newest
        {
            let why = format!("revision {last} lies beyond the current revision {newest}");
            return Err(StoreError::Snapshot(why));
        }
        for portion in self.portions {
            contents.add(&portion);
        }
        Ok(())
    }
}
