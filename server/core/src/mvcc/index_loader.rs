//! Rebuilds the index and the lease attachments from the state file at startup.
//!
//! Records are read in batches ([`OutlineBatch`]), so that one batch can be read while the previous one is sorted.

use std::sync::Arc;

use super::StoreError;
use super::index::Index;
use super::leases::Leases;
use super::memory::State;
use super::outline_batch::{Found, OutlineBatch, merged};
use super::record::Revision;
use super::storage::{ReadView, guarded};
use crate::planted;

/// The number of records per batch. Small in tests, to produce several batches.
pub(super) const PORTION: usize = if cfg!(test) { 7 } else { 128 << 10 };

/// Reads the outline (all fields but the value) of every record, in revision order.
pub struct Reader {
    view: Arc<dyn ReadView>,
    state: State,
    last: Option<Revision>,
}

/// All leases, and the record outlines loaded so far. Each record costs its key plus 56 bytes.
#[derive(Debug)]
pub struct LoadedRecords {
    sorted: Vec<OutlineBatch>,
    leases: Leases,
}

impl Reader {
    pub(super) fn new(view: Arc<dyn ReadView>, state: State) -> Reader {
        Reader { view, state, last: None }
    }

    /// Replaces the contents of `portion` with the next records. Returns false, leaving it empty, at the end.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if a record is corrupt.
    pub fn read(&mut self, portion: &mut OutlineBatch) -> Result<bool, StoreError> {
        portion.clear();
        let newest = self.state.revision;
        guarded(|| {
            self.view.outlines(self.last, crate::threshold!(PORTION, 2), &mut |outline| {
                let revision = outline.revision;
                if revision.main > newest {
                    return Err(StoreError::Corrupt(format!(
                        "record revision {revision} is above the current revision {newest}"
                    )));
                }
                portion.add(outline);
                Ok(())
            })
        })?;
        self.last = portion.last().or(self.last);
        Ok(portion.last().is_some())
    }
}

impl LoadedRecords {
    pub(super) fn new(leases: Leases) -> LoadedRecords {
        LoadedRecords { sorted: Vec::new(), leases }
    }

    /// Sorts the next batch of records by key and adds it.
    pub fn add(&mut self, portion: &OutlineBatch) {
        self.sorted.push(portion.sorted());
    }

    /// Builds the index, and attaches keys to their leases.
    pub(super) fn build(self) -> (Index, Leases) {
        let LoadedRecords { sorted, leases } = self;
        // Planted bug: a key's first record is dropped if it is a tombstone.
        if planted!("restart_skips_tombstone_key") {
            let mut last = None;
            let records = merged(&sorted).filter(|(key, found)| {
                last.replace(*key) == Some(*key) || !found.entry.is_tombstone()
            });
            return index_records(records, leases);
        }
        index_records(merged(&sorted), leases)
    }
}

fn index_records<'a>(
    records: impl Iterator<Item = (&'a [u8], &'a Found)>,
    mut leases: Leases,
) -> (Index, Leases) {
    let mut index = Index::default();
    index.add_all(records.map(|(key, found)| {
        leases.attach(key, found.lease);
        (key, found.entry)
    }));
    (index, leases)
}
