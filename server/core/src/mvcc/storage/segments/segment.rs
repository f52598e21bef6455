//! The layout of one segment, and how its records are read and written.
//!
//! The sealed records are stored back to back, followed by a blob with the [`Outline`] of each. Record offsets are kept
//! in memory, so fetching a record takes one read.

use std::ops::Range;
use std::sync::OnceLock;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::{self, Blob};
use super::offsets::Offsets;
use super::space::{Extent, Space};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::storage::{Scanned, Visit};
use crate::platform::StateFile;

/// The maximum size of a coalesced read in bytes. A single record may exceed it.
const READ_BYTES: u32 = 64 << 10;
/// The largest gap, in bytes, that a coalesced read spans. Copying this much costs about as much as another read.
const GAP_BYTES: u32 = 2 << 10;
/// The maximum size of a record that is read inline from the page cache, in bytes.
const SMALL_BYTES: u32 = 16 << 10;

/// The location of a segment in the file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Location {
    /// The file offset of the first record.
    begin: u64,
    outlines: Blob,
}

impl Location {
    pub(super) fn extent(&self) -> Extent {
        Extent::covering(self.begin, self.outlines.end())
    }

    /// Returns the blob of outlines, which follows the last record.
    pub(super) fn outlines(&self) -> Blob {
        self.outlines
    }

    /// Returns the total size of the records in bytes, including removed ones.
    pub(super) fn record_bytes(&self) -> u64 {
        self.outlines.begin - self.begin
    }
}

/// An immutable group of records in revision order.
#[derive(Debug)]
pub(super) enum Segment {
    /// The records of one batch, buffered in memory.
    Buffered(Offsets, Vec<Bytes>),
    /// A segment in the file. After a restart, its offsets are loaded when its outlines are first read.
    Written(OnceLock<Offsets>, Location),
}

impl Segment {
    pub(super) fn buffered(records: &[(Revision, Bytes)]) -> Segment {
        let mut places = Offsets::default();
        for (revision, sealed) in records {
            places.push(*revision, sealed.len());
        }
        Segment::Buffered(places, records.iter().map(|(_, sealed)| sealed.clone()).collect())
    }

    pub(super) fn label(&self) -> Option<&Location> {
        match self {
            Segment::Buffered(..) => None,
            Segment::Written(_, label) => Some(label),
        }
    }

    pub(super) fn places(&self, file: &dyn StateFile) -> Result<&Offsets, StoreError> {
        match self {
            Segment::Buffered(places, _) => Ok(places),
            Segment::Written(places, _) => {
                if places.get().is_none() {
                    self.outlines(file, &mut |_, _| Ok(()))?;
                }
                Ok(places.get().expect("the outlines were read"))
            }
        }
    }

    /// Visits the number and the outline of every record.
    pub(super) fn outlines(
        &self,
        file: &dyn StateFile,
        show: &mut dyn FnMut(usize, &Outline<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let (known, label) = match self {
            Segment::Written(known, label) => (known, label),
            Segment::Buffered(places, records) => {
                return records.iter().enumerate().try_for_each(|(number, sealed)| {
                    show(number, &Outline::of(places.revision(number), sealed)?)
                });
            }
        };
        let bytes = label.outlines.read(file, "a segment's record outlines")?;
        let (mut rest, mut places) = (&bytes[..], Offsets::default());
        while !rest.is_empty() {
            let outline: Outline<'_>;
            (outline, rest) = postcard::take_from_bytes(rest).map_err(|error| {
                StoreError::Corrupt(format!("cannot decode a record outline: {error}"))
            })?;
            show(places.len(), &outline)?;
            places.push(outline.revision, outline.len as usize);
        }
        places.shrink_to_fit();
        known.get_or_init(|| places);
        Ok(())
    }

    pub(super) fn has_intact_outlines(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        self.label().map_or(Ok(true), |label| label.outlines.is_whole(file))
    }

    /// Returns whether a record is small and can be read without disk I/O.
    pub(super) fn is_cached(&self, file: &dyn StateFile, revision: Revision) -> bool {
        let Segment::Written(places, label) = self else { return false };
        let Some(places) = places.get() else { return false };
        places.find(revision).is_some_and(|number| {
            let (begin, len) = (places.bytes(number).start, places.bytes_of(number));
            len <= crate::threshold!(SMALL_BYTES, 32)
                && file.is_cached(label.begin + u64::from(begin), len as usize)
        })
    }

    /// Visits the records with the ascending `numbers`, until `visit` returns false. `read` is a scratch buffer.
    pub(super) fn read(
        &self,
        file: &dyn StateFile,
        mut numbers: impl Iterator<Item = usize> + Clone,
        read: &mut Vec<u8>,
        visit: &mut Visit<'_>,
    ) -> Scanned {
        let places = self.places(file)?;
        // The byte range of the segment that is currently in `read`.
        let mut held = 0..0;
        while let Some(number) = numbers.next() {
            let (bytes, revision) = (places.bytes(number), places.revision(number));
            let sealed = match self {
                Segment::Buffered(_, records) => &records[number],
                Segment::Written(_, label) => {
                    if bytes.end > held.end {
                        held =
                            coalesce(bytes.clone(), numbers.clone().map(|next| places.bytes(next)));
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

/// Extends a record's byte range over the following records that are close enough to fetch in the same read.
fn coalesce(mut bytes: Range<u32>, next: impl Iterator<Item = Range<u32>>) -> Range<u32> {
    for next in next {
        if next.start - bytes.end > crate::threshold!(GAP_BYTES, 8)
            || next.end - bytes.start > crate::threshold!(READ_BYTES, 256)
        {
            break;
        }
        bytes.end = next.end;
    }
    bytes
}

/// A builder for a segment.
pub(super) struct SegmentBuilder {
    places: Offsets,
    records: Vec<u8>,
    outlines: Vec<u8>,
}

impl SegmentBuilder {
    /// Reserves space for `bytes` of records and their outlines. Growing would copy them into new pages repeatedly.
    pub(super) fn with_capacity(bytes: usize) -> SegmentBuilder {
        let records = Vec::with_capacity(bytes + bytes / 4);
        SegmentBuilder { places: Offsets::default(), records, outlines: Vec::new() }
    }

    /// Appends a record, which must be newer than the others.
    pub(super) fn add(&mut self, outline: &Outline<'_>, sealed: &[u8]) {
        self.outlines = postcard::to_extend(outline, std::mem::take(&mut self.outlines))
            .expect("an outline always serializes");
        self.records.extend_from_slice(sealed);
        self.places.push(outline.revision, sealed.len());
    }

    /// Returns the number of records.
    pub(super) fn count(&self) -> usize {
        self.places.len()
    }

    /// Returns the total size of the records in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.records.len() as u64
    }

    /// Writes the non-empty segment to the file, and resets the builder while keeping its buffers.
    pub(super) fn write(
        &mut self,
        file: &dyn StateFile,
        space: &mut Space,
    ) -> Result<Segment, StoreError> {
        let (mut places, record_bytes) = (std::mem::take(&mut self.places), self.records.len());
        self.records.append(&mut self.outlines);
        let written = space.write(file, &mut self.records).map(|begin| {
            let outlines = Blob::of(begin + record_bytes as u64, &self.records[record_bytes..]);
            Location { begin, outlines }
        });
        self.records.clear();
        places.shrink_to_fit();
        Ok(Segment::Written(places.into(), written.map_err(StoreError::Storage)?))
    }
}
