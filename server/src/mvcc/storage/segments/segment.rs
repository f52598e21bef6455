//! One segment: how its bytes lie, and how its records are found and read.
//!
//! The sealed records lie one behind another. Behind them lies a blob with the [`Outline`] of each. Memory holds where
//! each record ends, so a record costs one read.

use std::ops::{Bound, Range};
use std::sync::OnceLock;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::{self, Blob};
use super::space::{Extent, Space};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::storage::{ScanRange, Scanned, Visit};
use crate::platform::StateFile;

/// A walk reads so many bytes of records at a time, or one record.
const READ_BYTES: u32 = 64 << 10;

/// What a manifest says of a segment.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Label {
    /// Where the first record lies.
    begin: u64,
    outlines: Blob,
    /// The revision of the last record.
    pub(super) last: Revision,
}

impl Label {
    pub(super) fn extent(&self) -> Extent {
        Extent::covering(self.begin, self.outlines.end())
    }

    /// Bytes of all records, removed ones too.
    pub(super) fn record_bytes(&self) -> u64 {
        self.outlines.begin - self.begin
    }
}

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

/// Where each record of a segment lies, in order. Records are numbered from 0.
#[derive(Debug, Default)]
pub(super) struct Places(Vec<Place>);

impl Places {
    fn push(&mut self, Revision { main, sub }: Revision, len: usize) {
        let end = u32::try_from(self.begin(self.0.len()) as usize + len);
        self.0.push(Place { main, sub, end: end.expect("a segment is far smaller than 4 GiB") });
    }

    fn begin(&self, number: usize) -> u32 {
        number.checked_sub(1).map_or(0, |before| self.0[before].end)
    }

    pub(super) fn bytes_of(&self, number: usize) -> u32 {
        self.0[number].end - self.begin(number)
    }

    pub(super) fn find(&self, revision: Revision) -> Option<usize> {
        self.0.binary_search_by_key(&revision, |place| place.revision()).ok()
    }

    /// The numbers of the records in a range.
    fn within(&self, (from, to): ScanRange) -> Range<usize> {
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
            Bound::Unbounded => self.0.len(),
        };
        first..end
    }
}

/// See the head of the file.
#[derive(Debug)]
pub(super) enum Segment {
    /// The records of one batch, which the file does not have yet.
    Waiting(Places, Vec<Bytes>),
    /// In the file. After a start the places are known from the first reading of the outlines on.
    Written(OnceLock<Places>, Label),
}

impl Segment {
    pub(super) fn waiting(records: &[(Revision, Bytes)]) -> Segment {
        let mut places = Places::default();
        records.iter().for_each(|(revision, sealed)| places.push(*revision, sealed.len()));
        Segment::Waiting(places, records.iter().map(|(_, sealed)| sealed.clone()).collect())
    }

    pub(super) fn label(&self) -> Option<&Label> {
        match self {
            Segment::Waiting(..) => None,
            Segment::Written(_, label) => Some(label),
        }
    }

    pub(super) fn places(&self, file: &dyn StateFile) -> Result<&Places, StoreError> {
        match self {
            Segment::Waiting(places, _) => Ok(places),
            Segment::Written(places, _) => {
                if places.get().is_none() {
                    self.outlines(file, &mut |_, _| Ok(()))?;
                }
                Ok(places.get().expect("the outlines were read"))
            }
        }
    }

    /// Shows every record's number and outline.
    pub(super) fn outlines(
        &self,
        file: &dyn StateFile,
        show: &mut dyn FnMut(usize, &Outline<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let (known, label) = match self {
            Segment::Written(known, label) => (known, label),
            Segment::Waiting(places, records) => {
                let mut records = places.0.iter().zip(records).enumerate();
                return records.try_for_each(|(number, (place, sealed))| {
                    show(number, &Outline::of(place.revision(), sealed)?)
                });
            }
        };
        let bytes = label.outlines.read(file, "the outlines of a segment")?;
        let (mut rest, mut places) = (&bytes[..], Places::default());
        while !rest.is_empty() {
            let outline: Outline<'_>;
            (outline, rest) = postcard::take_from_bytes(rest)
                .map_err(|error| StoreError::Corrupt(format!("an outline: {error}")))?;
            show(places.0.len(), &outline)?;
            places.push(outline.revision, outline.len as usize);
        }
        places.0.shrink_to_fit();
        known.get_or_init(|| places);
        Ok(())
    }

    pub(super) fn has_whole_outlines(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        self.label().map_or(Ok(true), |label| label.outlines.is_whole(file))
    }

    /// Shows those records of a range whose numbers are wanted, until `visit` says that it has enough.
    pub(super) fn scan(
        &self,
        file: &dyn StateFile,
        range: ScanRange,
        is_wanted: impl Fn(usize) -> bool,
        visit: &mut Visit<'_>,
    ) -> Scanned {
        let places = self.places(file)?;
        let numbers = places.within(range);
        // What was read last, and where in the segment that begins.
        let (mut read, mut from) = (Vec::new(), 0);
        for number in numbers.clone().filter(|number| is_wanted(*number)) {
            let (begin, place) = (places.begin(number), places.0[number]);
            let sealed = match self {
                Segment::Waiting(_, records) => &records[number],
                Segment::Written(_, label) => {
                    if (place.end - from) as usize > read.len() {
                        let rest = places.begin(numbers.end) - begin;
                        read.resize(rest.min(READ_BYTES).max(place.end - begin) as usize, 0);
                        blob::read(file, label.begin + u64::from(begin), &mut read)?;
                        from = begin;
                    }
                    &read[(begin - from) as usize..(place.end - from) as usize]
                }
            };
            if !visit(place.revision(), sealed)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// A segment that is being put together.
#[derive(Default)]
pub(super) struct Draft {
    places: Places,
    records: Vec<u8>,
    outlines: Vec<u8>,
}

impl Draft {
    /// Adds a record that is newer than the others. The record is checked: damage is not copied.
    pub(super) fn add(&mut self, revision: Revision, sealed: &[u8]) -> Result<(), StoreError> {
        let outline = Outline::of(revision, sealed)?;
        self.outlines = postcard::to_extend(&outline, std::mem::take(&mut self.outlines))
            .expect("values of ours always serialize");
        self.records.extend_from_slice(sealed);
        self.places.push(revision, sealed.len());
        Ok(())
    }

    /// How many records there are, and their bytes.
    pub(super) fn holds(&self) -> (usize, u64) {
        (self.places.0.len(), self.records.len() as u64)
    }

    /// Writes the segment, which has a record. The draft is empty then, and keeps its memory.
    pub(super) fn write(
        &mut self,
        file: &dyn StateFile,
        space: &mut Space,
    ) -> Result<Segment, StoreError> {
        let (mut places, record_bytes) = (std::mem::take(&mut self.places), self.records.len());
        self.records.append(&mut self.outlines);
        let written = space.write(file, &mut self.records).map(|begin| {
            let outlines = Blob::of(begin + record_bytes as u64, &self.records[record_bytes..]);
            Label { begin, outlines, last: places.0.last().expect("it has a record").revision() }
        });
        self.records.clear();
        places.0.shrink_to_fit();
        Ok(Segment::Written(places.into(), written.map_err(StoreError::Storage)?))
    }
}
