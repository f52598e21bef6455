//! The records of the state's file are read in portions, and what is kept of them in memory is built from these. So
//! one portion can be read while the one before is sorted.

use std::sync::Arc;

use super::StoreError;
use super::index::Index;
use super::leases::Leases;
use super::memory::State;
use super::portion::{Portion, merged};
use super::record::Revision;
use super::storage::{ReadView, guarded};
use crate::planted;

/// Records of a portion. Few in tests, so that there are several portions.
pub(super) const PORTION: usize = if cfg!(test) { 7 } else { 128 << 10 };

/// Reads the outline of every record, in order.
pub struct Reader {
    view: Arc<dyn ReadView>,
    state: State,
    last: Option<Revision>,
}

/// The records that were read so far, and all leases. A record takes its key and 56 bytes here.
#[derive(Debug)]
pub struct Contents {
    sorted: Vec<Portion>,
    leases: Leases,
}

impl Reader {
    pub(super) fn new(view: Arc<dyn ReadView>, state: State) -> Reader {
        Reader { view, state, last: None }
    }

    /// Puts the next records in the place of those that the portion had. False at the end: then it has none.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when one is damaged.
    pub fn read(&mut self, portion: &mut Portion) -> Result<bool, StoreError> {
        portion.clear();
        let newest = self.state.revision;
        guarded(|| {
            self.view.outlines(self.last, PORTION, &mut |outline| {
                let revision = outline.revision;
                if revision.main > newest {
                    return Err(StoreError::Corrupt(format!(
                        "revision {revision} lies beyond the current revision {newest}"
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

impl Contents {
    pub(super) fn new(leases: Leases) -> Contents {
        Contents { sorted: Vec::new(), leases }
    }

    /// Adds the records of the next portion.
    pub fn add(&mut self, portion: &Portion) {
        self.sorted.push(portion.sorted());
    }

    /// The index of all records, and the leases with the keys that hang on them.
    pub(super) fn build(self) -> (Index, Leases) {
        let (Contents { sorted, mut leases }, mut index) = (self, Index::default());
        let (drops_tombstones, mut last) = (planted!("R13"), None);
        let records = merged(&sorted).filter(|(key, found)| {
            !drops_tombstones || last.replace(*key) == Some(*key) || !found.entry.is_tombstone()
        });
        index.add_all(records.map(|(key, found)| {
            leases.attach(key, found.lease);
            (key, found.entry)
        }));
        (index, leases)
    }
}
