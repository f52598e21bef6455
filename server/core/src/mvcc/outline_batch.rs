//! Sorts record outlines (all fields but the value) by key, for building the index at startup.
//!
//! Each batch is sorted separately, then all are merged. Inserting keys in order is fast and fills the tree's nodes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use super::index::IndexEntry;
use super::record::{Outline, Revision};

/// The number of key bytes compared in each sorting pass.
const HEAD_BYTES: usize = 7;
/// The length marker for a key that is longer than `HEAD_BYTES`.
const MORE: u8 = 8;

/// A batch of records, reduced to key, lease and index entry.
#[derive(Debug, Default)]
pub struct OutlineBatch {
    /// All keys, concatenated.
    keys: Vec<u8>,
    records: Vec<Found>,
}

/// One record of a batch, without its key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    /// The end offset of its key in `keys`.
    end: usize,
    pub(super) lease: i64,
    pub(super) entry: IndexEntry,
}

impl OutlineBatch {
    /// Removes all records, keeping the allocations.
    pub(super) fn clear(&mut self) {
        self.keys.clear();
        self.records.clear();
    }

    pub(super) fn add(&mut self, outline: &Outline<'_>) {
        let found = Found { end: 0, lease: outline.lease, entry: IndexEntry::of(outline) };
        self.push(outline.key, found);
    }

    fn push(&mut self, key: &[u8], found: Found) {
        self.keys.extend_from_slice(key);
        self.records.push(Found { end: self.keys.len(), ..found });
    }

    /// Returns the revision of the last record added.
    pub(super) fn last(&self) -> Option<Revision> {
        self.records.last().map(|found| found.entry.revision)
    }

    fn key(&self, number: usize) -> &[u8] {
        let begin = number.checked_sub(1).map_or(0, |before| self.records[before].end);
        &self.keys[begin..self.records[number].end]
    }

    /// Returns a copy that is stably sorted by key.
    ///
    /// Records are sorted by the first bytes of their keys, ties by the next bytes, and so on. Each comparison is then
    /// between two integers and does not dereference a key.
    pub(super) fn sorted(&self) -> OutlineBatch {
        let mut order: Vec<(u64, usize)> = (0..self.records.len()).map(|at| (0, at)).collect();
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
        let keys = Vec::with_capacity(self.keys.len());
        let mut sorted = OutlineBatch { keys, records: Vec::with_capacity(order.len()) };
        for (_, number) in order {
            sorted.push(self.key(number), self.records[number]);
        }
        sorted
    }
}

/// Packs a key's first bytes and its length into an integer that sorts like the key.
fn head_of(key: &[u8]) -> u64 {
    if let Some(first) = key.first_chunk() {
        return u64::from_be_bytes(*first) & !0xff | u64::from(MORE);
    }
    let mut head = [0; 8];
    head[..key.len()].copy_from_slice(key);
    head[HEAD_BYTES] = key.len() as u8;
    u64::from_be_bytes(head)
}

/// Merges sorted batches by key. Records with equal keys keep the order of their batches.
pub(super) fn merged(portions: &[OutlineBatch]) -> impl Iterator<Item = (&[u8], &Found)> {
    let filled = portions.iter().enumerate().filter(|(_, portion)| !portion.records.is_empty());
    // A min-heap with one item per batch: its next key, the batch number and the record number.
    let mut next: BinaryHeap<_> = filled.map(|(at, one)| Reverse((one.key(0), at, 0))).collect();
    std::iter::from_fn(move || {
        let mut first = next.peek_mut()?;
        let Reverse((key, at, number)) = *first;
        let portion = &portions[at];
        if number + 1 < portion.records.len() {
            *first = Reverse((portion.key(number + 1), at, number + 1));
        } else {
            PeekMut::pop(first);
        }
        Some((key, &portion.records[number]))
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn records_come_in_the_order_of_their_keys(
            keys in vec(vec(prop_oneof![Just(0), Just(b'a'), Just(0xff)], 0..10), 0..60),
            shared in 0..20usize,
            in_a_portion in 1..60usize,
        ) {
            let keys = keys.into_iter().map(|key| [vec![0; shared], key].concat());
            let mut expected: Vec<(Vec<u8>, i64)> = keys.zip(1..).collect();
            let mut portions = Vec::new();
            for some in expected.chunks(in_a_portion) {
                let mut portion = OutlineBatch::default();
                for (key, main) in some {
                    let revision = Revision { main: *main, sub: 0 };
                    let (create_revision, version, lease, len, crc) = (1, 1, 0, 9, 0);
                    portion.add(&Outline { revision, key, create_revision, version, lease, len, crc });
                }
                portions.push(portion.sorted());
            }
            expected.sort();
            let found = merged(&portions).map(|(key, found)| (key.to_vec(), found.entry.revision.main));
            prop_assert_eq!(found.collect::<Vec<_>>(), expected);
        }
    }
}
