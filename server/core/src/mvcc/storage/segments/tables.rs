//! A point-in-time view of the segment file: its segments and their removed records, the leases and the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds as _};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::list::List;
use super::segment::Segment;
use crate::mvcc::StoreError;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::storage::{Batch, Damaged, ReadView, ScanRange, Scanned, Visit, VisitOutline};
use crate::platform::StateFile;

/// The size in bytes at which a buffered segment is closed, because offsets within a segment are 32-bit.
const BUFFERED_BYTES_MAX: u64 = 1 << 30;

/// One version of the tables. Holding it keeps its segments from being overwritten.
#[derive(Clone)]
pub(super) struct Tables {
    pub(super) file: Arc<dyn StateFile>,
    /// The segments in revision order, buffered ones last. Each has at least one live record.
    pub(super) segments: List,
    pub(super) leases: Arc<BTreeMap<i64, Bytes>>,
    pub(super) meta: Arc<BTreeMap<String, Bytes>>,
}

/// An entry in the segment list.
#[derive(Clone, Debug)]
pub(super) struct SegmentEntry {
    /// The revision of the segment's last record, even if that is removed.
    pub(super) last: Revision,
    pub(super) segment: Arc<Segment>,
    pub(super) alive: LiveRecords,
}

/// Tracks which records of a segment are live, that is, not removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LiveRecords {
    pub(super) count: usize,
    pub(super) bytes: u64,
    /// The size of the removed records in bytes. Not serialized: it is derived from the segment's size on load.
    #[serde(skip)]
    pub(super) removed_bytes: u64,
    /// A bitmap of removed records. It extends only to the last removed one.
    removed: Option<Arc<Vec<u8>>>,
}

impl LiveRecords {
    /// Returns the state of a new segment, in which all `count` records are live.
    pub(super) fn all(count: usize, bytes: u64) -> LiveRecords {
        LiveRecords { count, bytes, removed_bytes: 0, removed: None }
    }

    pub(super) fn has(&self, number: usize) -> bool {
        let byte = self.removed.as_ref().and_then(|removed| removed.get(number / 8));
        byte.is_none_or(|byte| byte & 1 << (number % 8) == 0)
    }

    pub(super) fn remove(&mut self, number: usize, bytes: u32) {
        let removed = Arc::make_mut(self.removed.get_or_insert_default());
        removed.resize(removed.len().max(number / 8 + 1), 0);
        removed[number / 8] |= 1 << (number % 8);
        self.count -= 1;
        self.bytes -= u64::from(bytes);
        self.removed_bytes += u64::from(bytes);
    }
}

impl SegmentEntry {
    /// Returns the bytes of the segment's live records from revision `from` on.
    pub(super) fn bytes_from(
        &self,
        file: &dyn StateFile,
        from: Bound<Revision>,
    ) -> Result<u64, StoreError> {
        let places = self.segment.places(file)?;
        let numbers = places.within((from, Bound::Unbounded));
        let numbers = numbers.filter(|number| self.alive.has(*number));
        Ok(numbers.map(|number| u64::from(places.bytes_of(number))).sum())
    }

    /// Visits the segment's live records in `range`.
    pub(super) fn scan(
        &self,
        file: &dyn StateFile,
        range: ScanRange,
        visit: &mut Visit<'_>,
    ) -> Scanned {
        let numbers = self.segment.places(file)?.within(range);
        let numbers = numbers.filter(|number| self.alive.has(*number));
        self.segment.read(file, numbers, &mut Vec::new(), visit)
    }

    /// Returns the segment's corrupt live records. Fails if there are any and the outlines are corrupt too.
    pub(super) fn damaged(&self, file: &dyn StateFile) -> Result<Vec<Damaged>, StoreError> {
        let (mut revisions, mut damaged) = (BTreeSet::new(), Vec::new());
        self.scan(file, (Bound::Unbounded, Bound::Unbounded), &mut |revision, sealed| {
            if Record::look(revision, sealed).is_err() {
                revisions.insert(revision);
            }
            Ok(true)
        })?;
        if !revisions.is_empty() {
            self.segment.outlines(file, &mut |_, outline| {
                let (revision, len, crc) = (outline.revision, outline.len, outline.crc);
                if revisions.contains(&revision) {
                    damaged.push(Damaged { revision, len, crc });
                }
                Ok(())
            })?;
        }
        Ok(damaged)
    }
}

impl Tables {
    /// Applies a batch to the tables, and returns the segments that have no live record left.
    pub(super) fn take(&mut self, batch: &Batch<'_>) -> Result<Vec<SegmentEntry>, StoreError> {
        self.add(batch.records);
        let mut emptied = Vec::new();
        for revision in batch.removed {
            let at = self.segments.position(Bound::Included(*revision));
            let Some(SegmentEntry { segment, alive, .. }) = self.segments.get(at) else { continue };
            let places = segment.places(&*self.file)?;
            if let Some(number) = places.find(*revision).filter(|number| alive.has(*number)) {
                let bytes = places.bytes_of(number);
                if self.segments.remove_record(at, number, bytes).count == 0 {
                    emptied.extend(self.segments.splice(at..at + 1, Vec::new()));
                }
            }
        }
        for (id, sealed) in &batch.leases {
            put(&mut self.leases, *id, sealed.clone());
        }
        for (name, sealed) in &batch.meta {
            put(&mut self.meta, (*name).to_owned(), sealed.clone());
        }
        Ok(emptied)
    }

    /// Appends new records as buffered segments.
    fn add(&mut self, mut rest: &[(Revision, Bytes)]) {
        while let Some((first, _)) = rest.first() {
            let before = self.segments.last().map(|held| held.last);
            assert!(before < Some(*first), "revision {first} is not above {before:?}");
            let (mut count, mut bytes) = (0, 0);
            while count < rest.len() && bytes < crate::threshold!(BUFFERED_BYTES_MAX, 1024) {
                bytes += rest[count].1.len() as u64;
                count += 1;
            }
            let (last, alive) = (rest[count - 1].0, LiveRecords::all(count, bytes));
            let segment = Arc::new(Segment::buffered(&rest[..count]));
            self.segments.append(vec![SegmentEntry { last, segment, alive }]);
            rest = &rest[count..];
        }
    }

    /// Iterates over the segments, starting at the first whose last revision is not before `from`.
    pub(super) fn from(&self, from: Bound<Revision>) -> impl Iterator<Item = &SegmentEntry> {
        self.segments.range(self.segments.position(from)..self.segments.len())
    }
}

/// Inserts an entry, or removes it if `sealed` is `None`.
fn put<K: Ord + Clone>(map: &mut Arc<BTreeMap<K, Bytes>>, key: K, sealed: Option<Vec<u8>>) {
    match sealed {
        // Copy to an exact-size buffer, because these values are long-lived.
        Some(sealed) => Arc::make_mut(map).insert(key, Bytes::copy_from_slice(&sealed)),
        None => Arc::make_mut(map).remove(&key),
    };
}

impl ReadView for Tables {
    fn each(&self, mut revisions: &[Revision], visit: &mut Visit<'_>) -> Scanned {
        let mut read = Vec::new();
        while let Some(first) = revisions.first()
            && let Some(SegmentEntry { last, segment, alive }) =
                self.from(Bound::Included(*first)).next()
        {
            let here;
            (here, revisions) = revisions.split_at(revisions.partition_point(|at| at <= last));
            let places = segment.places(&*self.file)?;
            let numbers = here.iter().filter_map(|revision| places.find(*revision));
            let numbers: Vec<usize> = numbers.filter(|number| alive.has(*number)).collect();
            if !segment.read(&*self.file, numbers.into_iter(), &mut read, visit)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_cached(&self, revision: Revision) -> bool {
        let held = self.from(Bound::Included(revision)).next();
        held.is_some_and(|held| held.segment.is_cached(&*self.file, revision))
    }

    fn records(&self, range: ScanRange, visit: &mut Visit<'_>) -> Scanned {
        for held in self.from(range.0) {
            if !held.scan(&*self.file, range, visit)? {
                return Ok(false);
            }
            if !range.contains(&held.last) {
                break;
            }
        }
        Ok(true)
    }

    fn outlines(
        &self,
        after: Option<Revision>,
        enough: usize,
        show: &mut VisitOutline<'_>,
    ) -> Result<(), StoreError> {
        let mut shown = 0;
        for held in self.from(after.map_or(Bound::Unbounded, Bound::Excluded)) {
            held.segment.outlines(&*self.file, &mut |number, outline| {
                let is_new = held.alive.has(number) && after < Some(outline.revision);
                shown += usize::from(is_new);
                if is_new { show(outline) } else { Ok(()) }
            })?;
            if shown >= enough {
                break;
            }
        }
        Ok(())
    }

    fn leases(&self) -> Result<Vec<(i64, Vec<u8>)>, StoreError> {
        Ok(self.leases.iter().map(|(id, sealed)| (*id, sealed.to_vec())).collect())
    }

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.meta.get(name).map(|sealed| sealed.to_vec()))
    }
}
