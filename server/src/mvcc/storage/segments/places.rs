//! Where each record of a segment lies. Memory holds this for every record of the file, in 16 bytes.

use std::ops::{Bound, Range};

use crate::mvcc::record::Revision;
use crate::mvcc::storage::ScanRange;

/// A record's revision, and where in its segment the record ends. A [`Revision`] and a number would take half more.
#[derive(Clone, Copy, Debug)]
struct Place {
    main: i64,
    sub: u32,
    end: u32,
}

impl Place {
    fn revision(self) -> Revision {
        Revision { main: self.main, sub: self.sub }
    }
}

/// The records of a segment, in order. They are numbered from 0.
#[derive(Debug, Default)]
pub(super) struct Places(Vec<Place>);

impl Places {
    /// Adds the next record, which has so many bytes.
    pub(super) fn push(&mut self, Revision { main, sub }: Revision, len: usize) {
        let end = u32::try_from(self.begin(self.len()) as usize + len);
        self.0.push(Place { main, sub, end: end.expect("a segment is far smaller than 4 GiB") });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// No record is added any more.
    pub(super) fn shrink_to_fit(&mut self) {
        // The allocator keeps the old memory for a vector that shrinks by less than half.
        self.0 = self.0.clone();
    }

    fn begin(&self, number: usize) -> u32 {
        number.checked_sub(1).map_or(0, |before| self.0[before].end)
    }

    /// Where in the segment a record lies.
    pub(super) fn bytes(&self, number: usize) -> Range<u32> {
        self.begin(number)..self.0[number].end
    }

    pub(super) fn bytes_of(&self, number: usize) -> u32 {
        self.0[number].end - self.begin(number)
    }

    pub(super) fn revision(&self, number: usize) -> Revision {
        self.0[number].revision()
    }

    /// The number of a record.
    pub(super) fn find(&self, revision: Revision) -> Option<usize> {
        let (first, last) = (self.0.first()?.main, self.0.last()?.main);
        // Where requests are alike, a record lies at its share of the revisions. Then one look finds it.
        let each = self.len() as f64 / (last - first + 1) as f64;
        let guess = ((revision.main - first) as f64 * each) as usize + revision.sub as usize;
        if self.0.get(guess).is_some_and(|place| place.revision() == revision) {
            return Some(guess);
        }
        self.0.binary_search_by_key(&revision, |place| place.revision()).ok()
    }

    /// The numbers of the records in a range.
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
