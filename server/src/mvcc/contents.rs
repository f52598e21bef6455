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

/// Records of a portion. Many, since keys in order fill the index fast and without gaps; they take about 100 bytes
/// each meanwhile. Few in tests, so that there are several portions.
const PORTION: usize = if cfg!(test) { 7 } else { 2 << 20 };
/// A portion with so many records gets room for a whole one, with keys of at most this length.
const MANY: usize = 32 << 10;
const USUAL_KEY_BYTES: usize = 128;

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
    /// The numbers of the records in the order of their keys; those of one key in their own order. Before each
    /// stands what it was sorted by last.
    order: Vec<(u64, usize)>,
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
        portion.sort();
        let Some(last) = portion.records.last() else { return Ok(false) };
        self.last = Some(last.entry.revision);
        Ok(true)
    }
}

impl Portion {
    fn add(&mut self, outline: &Outline<'_>) {
        if self.records.len() == MANY {
            // Memory that is never touched costs nothing, and each growth would touch more.
            let rest = PORTION + MANY;
            self.keys.reserve(rest * (self.keys.len() / MANY).min(USUAL_KEY_BYTES));
            self.records.reserve(rest);
        }
        self.keys.extend_from_slice(outline.key);
        let (end, lease) = (self.keys.len(), outline.lease);
        self.records.push(Found { end, lease, entry: IndexEntry::outlined(outline) });
    }

    fn key(&self, number: usize) -> &[u8] {
        let begin = number.checked_sub(1).map_or(0, |before| self.records[before].end);
        &self.keys[begin..self.records[number].end]
    }

    /// Sorts by the first bytes of the keys, those that are alike in these by the next ones, and so on. Numbers are
    /// compared so, and no key is looked at for a comparison.
    fn sort(&mut self) {
        let mut order = std::mem::take(&mut self.order);
        order.clear();
        order.extend((0..self.records.len()).map(|number| (0, number)));
        let mut unsorted = vec![(0..order.len(), 0)];
        while let Some((places, depth)) = unsorted.pop() {
            let (mut begin, part) = (places.start, &mut order[places]);
            for (head, number) in part.iter_mut() {
                *head = head_of(&self.key(*number)[depth..]);
            }
            part.sort_unstable();
            for alike in part.chunk_by(|one, next| one.0 == next.0) {
                if alike.len() > 1 && alike[0].0 as u8 == MORE {
                    unsorted.push((begin..begin + alike.len(), depth + HEAD_BYTES));
                }
                begin += alike.len();
            }
        }
        self.order = order;
    }

    /// The records with their keys, in the order of these.
    fn by_key(&self) -> impl Iterator<Item = (&[u8], &Found)> {
        self.order.iter().map(|(_, number)| (self.key(*number), &self.records[*number]))
    }
}

/// So many bytes of a key are sorted by at a time.
const HEAD_BYTES: usize = 7;
/// Stands for the length of a key that has more.
const MORE: u8 = 8;

/// The first bytes of a key and its length, as a number that orders as keys do.
fn head_of(key: &[u8]) -> u64 {
    let mut head = [0; 8];
    let len = key.len().min(HEAD_BYTES);
    head[..len].copy_from_slice(&key[..len]);
    head[HEAD_BYTES] = if key.len() > len { MORE } else { len as u8 };
    u64::from_be_bytes(head)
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
            let Contents { index, leases } = self;
            let (before, mut last) = (planted!("R13").then(|| index.clone()), None);
            let records = portion.by_key().filter(|(key, found)| {
                let Some(before) = &before else { return true };
                let is_known =
                    last.replace(*key) == Some(*key) || before.changes(key, 0).next().is_some();
                is_known || !found.entry.is_tombstone()
            });
            index.add_all(records.map(|(key, found)| {
                leases.attach(key, found.lease);
                (key, found.entry)
            }));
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
            keys in vec(vec(prop_oneof![Just(0), Just(b'a'), Just(0xff)], 0..20), 0..40),
            shared in 0..20usize,
        ) {
            let keys: Vec<Vec<u8>> = keys.into_iter().map(|key| [vec![0; shared], key].concat()).collect();
            let mut portion = Portion::default();
            for (key, main) in keys.iter().zip(1..) {
                let revision = Revision { main, sub: 0 };
                let entry = IndexEntry { revision, create_revision: 1, version: 1, bytes: 9, crc: 0 };
                portion.keys.extend_from_slice(key);
                portion.records.push(Found { end: portion.keys.len(), lease: 0, entry });
            }
            let mut expected: Vec<(&[u8], i64)> = keys.iter().map(Vec::as_slice).zip(1..).collect();
            expected.sort_by_key(|(key, _)| *key);
            portion.sort();
            let found = portion.by_key();
            let found: Vec<_> = found.map(|(key, found)| (key, found.entry.revision.main)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
