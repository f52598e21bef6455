//! The offset of each record within a segment. This is kept in memory for all records, at 16 bytes each.

use std::ops::{Bound, Range};

use crate::mvcc::record::Revision;
use crate::mvcc::storage::ScanRange;

/// A record's revision and end offset. [`Revision`] is flattened, because its padding would make this 24 bytes.
#[derive(Clone, Copy, Debug)]
struct Offset {
    main: i64,
    sub: u32,
    end: u32,
}

impl Offset {
    fn revision(self) -> Revision {
        Revision { main: self.main, sub: self.sub }
    }
}

/// The revisions and offsets of a segment's records, in order and numbered from 0.
#[derive(Debug, Default)]
pub(super) struct Offsets(Vec<Offset>);

impl Offsets {
    /// Appends a record of `len` bytes.
    pub(super) fn push(&mut self, Revision { main, sub }: Revision, len: usize) {
        let end = u32::try_from(self.begin(self.len()) as usize + len);
        self.0.push(Offset { main, sub, end: end.expect("a segment is far smaller than 4 GiB") });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Releases spare capacity after the last record was added.
    pub(super) fn shrink_to_fit(&mut self) {
        // Clone, because the allocator keeps the old allocation if a vector shrinks by less than half.
        self.0 = self.0.clone();
    }

    fn begin(&self, number: usize) -> u32 {
        number.checked_sub(1).map_or(0, |before| self.0[before].end)
    }

    /// Returns the byte range of record `number` within the segment.
    pub(super) fn bytes(&self, number: usize) -> Range<u32> {
        self.begin(number)..self.0[number].end
    }

    pub(super) fn bytes_of(&self, number: usize) -> u32 {
        self.0[number].end - self.begin(number)
    }

    pub(super) fn revision(&self, number: usize) -> Revision {
        self.0[number].revision()
    }

    /// Returns the number of the record at `revision`.
    pub(super) fn find(&self, revision: Revision) -> Option<usize> {
        let (first, last) = (self.0.first()?.main, self.0.last()?.main);
        // Try interpolation first. It is exact when all requests have the same number of changes.
        let each = self.len() as f64 / (last - first + 1) as f64;
        let guess = ((revision.main - first) as f64 * each) as usize + revision.sub as usize;
        if self.0.get(guess).is_some_and(|place| place.revision() == revision) {
            return Some(guess);
        }
        self.0.binary_search_by_key(&revision, |place| place.revision()).ok()
    }

    /// Returns the numbers of the records in a revision range.
    pub(super) fn within(&self, (from, to): ScanRange) -> Range<usize> {
        let before = |at| self.0.partition_point(|place| place.revision() < at);
        let upto = |at| self.0.partition_point(|place| place.revision() <= at);
        let first = match from {
            Bound::Included(at) => before(at),
            Bound::Excluded(at) => upto(at),
            Bound::Unbounded => 0,
        };
        let end = match to {
            Bound::Included(at) => upto(at),
            Bound::Excluded(at) => before(at),
            Bound::Unbounded => self.len(),
        };
        first..end
    }
}
