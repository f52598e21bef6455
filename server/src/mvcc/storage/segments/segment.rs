//! One segment: how its bytes lie, and how its records are found and read.
//!
//! The sealed records lie one behind another. Behind them lies a blob with the [`Outline`] of each. Memory holds where
//! each record ends, so a record costs one read.

use std::ops::Range;
use std::sync::OnceLock;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::{self, Blob};
use super::places::Places;
use super::space::{Extent, Space};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::storage::{Scanned, Visit};
use crate::platform::StateFile;

/// A walk reads so many bytes of records at a time, or one record.
const READ_BYTES: u32 = 64 << 10;
/// Copying so many bytes that nobody wants costs about as much as another read.
const GAP_BYTES: u32 = 2 << 10;
/// A record of no more bytes is read in next to no time.
const SMALL_BYTES: u32 = 16 << 10;

/// Where a segment lies in the file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Label {
    /// Where the first record lies.
    begin: u64,
    outlines: Blob,
}

impl Label {
    pub(super) fn extent(&self) -> Extent {
        Extent::covering(self.begin, self.outlines.end())
    }

    /// The outlines, which follow the last record.
    pub(super) fn outlines(&self) -> Blob {
        self.outlines
    }

    /// Bytes of all records, removed ones too.
    pub(super) fn record_bytes(&self) -> u64 {
        self.outlines.begin - self.begin
    }
}

/// See the head of the file.
#[derive(Debug)]
pub(super) enum Segment {
    /// Records of one batch, which the file does not have yet.
    Waiting(Places, Vec<Bytes>),
    /// In the file. After a start the places are known from the first reading of the outlines on.
    Written(OnceLock<Places>, Label),
}

impl Segment {
    pub(super) fn waiting(records: &[(Revision, Bytes)]) -> Segment {
        let mut places = Places::default();
        for (revision, sealed) in records {
            places.push(*revision, sealed.len());
        }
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
                return records.iter().enumerate().try_for_each(|(number, sealed)| {
                    show(number, &Outline::of(places.revision(number), sealed)?)
                });
            }
        };
        let bytes = label.outlines.read(file, "the outlines of a segment")?;
        let (mut rest, mut places) = (&bytes[..], Places::default());
        while !rest.is_empty() {
            let outline: Outline<'_>;
            (outline, rest) = postcard::take_from_bytes(rest)
                .map_err(|error| StoreError::Corrupt(format!("an outline: {error}")))?;
            show(places.len(), &outline)?;
            places.push(outline.revision, outline.len as usize);
        }
        places.shrink_to_fit();
        known.get_or_init(|| places);
        Ok(())
    }

    pub(super) fn has_whole_outlines(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        self.label().map_or(Ok(true), |label| label.outlines.is_whole(file))
    }

    /// Whether a record is small, and would be read without waiting for the disk.
    pub(super) fn is_cached(&self, file: &dyn StateFile, revision: Revision) -> bool {
        let Segment::Written(places, label) = self else { return false };
        let Some(places) = places.get() else { return false };
        places.find(revision).is_some_and(|number| {
            let (begin, len) = (places.bytes(number).start, places.bytes_of(number));
            len <= SMALL_BYTES && file.is_cached(label.begin + u64::from(begin), len as usize)
        })
    }

    /// Shows records by their numbers, which rise, until `visit` says that it has enough. `read` is memory for that.
    pub(super) fn read(
        &self,
        file: &dyn StateFile,
        mut numbers: impl Iterator<Item = usize> + Clone,
        read: &mut Vec<u8>,
        visit: &mut Visit<'_>,
    ) -> Scanned {
        let places = self.places(file)?;
        // The bytes of the segment that were read last.
        let mut held = 0..0;
        while let Some(number) = numbers.next() {
            let (bytes, revision) = (places.bytes(number), places.revision(number));
            let sealed = match self {
                Segment::Waiting(_, records) => &records[number],
                Segment::Written(_, label) => {
                    if bytes.end > held.end {
                        held =
                            together(bytes.clone(), numbers.clone().map(|next| places.bytes(next)));
                        read.resize(held.len(), 0);
                        blob::read(file, label.begin + u64::from(held.start), read)?;
                    }
                    &read[(bytes.start - held.start) as usize..][..bytes.len()]
                }
            };
            if !visit(revision, sealed)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The bytes of a record, and of as many of the next ones as are worth being read with it.
fn together(mut bytes: Range<u32>, next: impl Iterator<Item = Range<u32>>) -> Range<u32> {
    for next in next {
        if next.start - bytes.end > GAP_BYTES || next.end - bytes.start > READ_BYTES {
            break;
        }
        bytes.end = next.end;
    }
    bytes
}

/// A segment that is being put together.
#[derive(Default)]
pub(super) struct Draft {
    places: Places,
    records: Vec<u8>,
    outlines: Vec<u8>,
}

impl Draft {
    /// Adds a record that is newer than the others.
    pub(super) fn add(&mut self, outline: &Outline<'_>, sealed: &[u8]) {
        self.outlines = postcard::to_extend(outline, std::mem::take(&mut self.outlines))
            .expect("values of ours always serialize");
        self.records.extend_from_slice(sealed);
        self.places.push(outline.revision, sealed.len());
    }

    /// How many records there are.
    pub(super) fn count(&self) -> usize {
        self.places.len()
    }

    /// Bytes of the records.
    pub(super) fn bytes(&self) -> u64 {
        self.records.len() as u64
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
            Label { begin, outlines }
        });
        self.records.clear();
        places.shrink_to_fit();
        Ok(Segment::Written(places.into(), written.map_err(StoreError::Storage)?))
    }
}
