//! The records of the state's file are read in portions, and what is kept of them in memory is built from these. So
//! one portion can be read while the one before finds its place.

use std::sync::Arc;

use super::StoreError;
use super::index::{Index, IndexEntry};
use super::leases::Leases;
use super::memory::State;
use super::record::{Outline, Revision};
use super::storage::{ReadView, guarded};
use crate::planted;

/// Records of a portion. Few in tests, so that there are several portions.
const PORTION: usize = if cfg!(test) { 7 } else { 32 << 10 };

/// Reads the outline of every record, in order.
pub struct Reader {
    view: Arc<dyn ReadView>,
    state: State,
    last: Option<Revision>,
}

/// Records that were read and checked. Its memory is used again for the next ones.
#[derive(Debug, Default)]
pub struct Portion {
    /// The keys, one behind another.
    keys: Vec<u8>,
    records: Vec<Found>,
}

#[derive(Debug)]
struct Found {
    /// Where its key ends.
    end: usize,
    lease: i64,
    entry: IndexEntry,
}

/// What is kept in memory of the records that were read so far, and of all leases.
#[derive(Debug)]
pub struct Contents {
    pub(super) index: Index,
    pub(super) leases: Leases,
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
        portion.keys.clear();
        portion.records.clear();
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
        let Some(last) = portion.records.last() else { return Ok(false) };
        self.last = Some(last.entry.revision);
        Ok(true)
    }
}

impl Portion {
    fn add(&mut self, outline: &Outline<'_>) {
        self.keys.extend_from_slice(outline.key);
        let (end, lease) = (self.keys.len(), outline.lease);
        self.records.push(Found { end, lease, entry: IndexEntry::outlined(outline) });
    }

    /// The records with their keys, in the order of these; those of one key in their own order.
    fn by_key(&self) -> Vec<(&[u8], &Found)> {
        let mut begin = 0;
        let first = &self.keys[..self.records.first().map_or(0, |found| found.end)];
        let mut shared = first.len();
        let mut records = Vec::with_capacity(self.records.len());
        for found in &self.records {
            let key = &self.keys[begin..found.end];
            begin = found.end;
            shared = first.iter().zip(key).take(shared).take_while(|(a, b)| a == b).count();
            records.push((0, key, found));
        }
        // Keys begin alike. What follows tells nearly all of them apart, and is compared as one number.
        for (head, key, _) in &mut records {
            *head = number(&key[shared..]);
        }
        records.sort_by(|(a, one, _), (b, other, _)| a.cmp(b).then_with(|| one.cmp(other)));
        records.into_iter().map(|(_, key, found)| (key, found)).collect()
    }
}

/// The first eight bytes as a number that orders as they do.
fn number(bytes: &[u8]) -> u64 {
    let mut first = [0; 8];
    let len = bytes.len().min(first.len());
    first[..len].copy_from_slice(&bytes[..len]);
    u64::from_be_bytes(first)
}

impl Contents {
    pub(super) fn new(leases: Leases) -> Contents {
        Contents { index: Index::default(), leases }
    }

    /// Adds the records of the next portion, and notes which keys hang on leases.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when a record cannot follow those before it.
    pub fn add(&mut self, portion: &Portion) -> Result<(), StoreError> {
        guarded(|| {
            let mut records = portion.by_key();
            if planted!("R13") {
                let mut last = None;
                records.retain(|(key, found)| {
                    let is_known = last.replace(*key) == Some(*key)
                        || self.index.changes(key, 0).next().is_some();
                    is_known || !found.entry.is_tombstone()
                });
            }
            for (key, found) in &records {
                self.leases.attach(key, found.lease);
            }
            self.index.add_all(records.into_iter().map(|(key, found)| (key, found.entry)));
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn records_come_in_the_order_of_their_keys(
            keys in vec(vec(prop_oneof![Just(0), Just(b'a'), Just(0xff)], 0..12), 0..40),
        ) {
            let mut portion = Portion::default();
            for (key, main) in keys.iter().zip(1..) {
                let revision = Revision { main, sub: 0 };
                let entry = IndexEntry { revision, create_revision: 1, version: 1, bytes: 9, crc: 0 };
                portion.keys.extend_from_slice(key);
                portion.records.push(Found { end: portion.keys.len(), lease: 0, entry });
            }
            let mut expected: Vec<(&[u8], i64)> = keys.iter().map(Vec::as_slice).zip(1..).collect();
            expected.sort_by_key(|(key, _)| *key);
            let found = portion.by_key().into_iter();
            let found: Vec<_> = found.map(|(key, found)| (key, found.entry.revision.main)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
