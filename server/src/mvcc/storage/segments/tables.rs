//! The tables as of one moment: the segments in order, and which of their records are removed. Whoever holds the
//! tables keeps their segments from being overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds as _};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::list::List;
use super::segment::Segment;
use crate::mvcc::StoreError;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::storage::{Batch, Damaged, ReadView, ScanRange, Scanned, ShowOutline, Visit};
use crate::platform::StateFile;

/// A segment that waits takes no further record once it has so many bytes: places in a segment have 32 bits.
const WAITING_BYTES: u64 = 1 << 30;

/// See the head of the file.
#[derive(Clone)]
pub(super) struct Tables {
    pub(super) file: Arc<dyn StateFile>,
    /// In the order of their revisions. Each has a record that is not removed. Those that wait come last.
    pub(super) segments: List,
    pub(super) leases: Arc<BTreeMap<i64, Bytes>>,
    pub(super) meta: Arc<BTreeMap<String, Bytes>>,
}

/// A segment of the tables.
#[derive(Clone, Debug)]
pub(super) struct Held {
    /// The revision of its last record, removed or not.
    pub(super) last: Revision,
    pub(super) segment: Arc<Segment>,
    pub(super) alive: Alive,
}

/// The records of a segment that are not removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Alive {
    pub(super) count: usize,
    pub(super) bytes: u64,
    /// Bytes of the others. A manifest leaves that to the label.
    #[serde(skip)]
    pub(super) removed_bytes: u64,
    /// A bit for each record that is removed, up to the last such record.
    removed: Option<Arc<Vec<u8>>>,
}

impl Alive {
    /// Nothing is removed of so many records and bytes.
    pub(super) fn all(count: usize, bytes: u64) -> Alive {
        Alive { count, bytes, removed_bytes: 0, removed: None }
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

impl Held {
    /// Bytes of its records from a revision on that are not removed.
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

    /// Shows its records of a range that are not removed.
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

    /// Its damaged records that are not removed. Damaged outlines of such records are an error.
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
    /// Changes the tables as the batch says. Returns the segments that have no record left.
    pub(super) fn take(&mut self, batch: &Batch<'_>) -> Result<Vec<Held>, StoreError> {
        self.add(batch.records);
        let mut emptied = Vec::new();
        for revision in batch.removed {
            let at = self.segments.position(Bound::Included(*revision));
            let Some(Held { segment, alive, .. }) = self.segments.get(at) else { continue };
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

    /// Adds new records, in segments that wait.
    fn add(&mut self, mut rest: &[(Revision, Bytes)]) {
        while let Some((first, _)) = rest.first() {
            let before = self.segments.last().map(|held| held.last);
            assert!(before < Some(*first), "{first} follows {before:?}");
            let (mut count, mut bytes) = (0, 0);
            while count < rest.len() && bytes < WAITING_BYTES {
                bytes += rest[count].1.len() as u64;
                count += 1;
            }
            let (last, alive) = (rest[count - 1].0, Alive::all(count, bytes));
            let segment = Arc::new(Segment::waiting(&rest[..count]));
            self.segments.append(vec![Held { last, segment, alive }]);
            rest = &rest[count..];
        }
    }

    /// The first segment that ends at a revision or behind it, and all behind that one.
    pub(super) fn from(&self, from: Bound<Revision>) -> impl Iterator<Item = &Held> {
        self.segments.range(self.segments.position(from)..self.segments.len())
    }
}

/// Puts an entry or takes it away.
fn put<K: Ord + Clone>(map: &mut Arc<BTreeMap<K, Bytes>>, key: K, sealed: Option<Vec<u8>>) {
    match sealed {
        // A buffer of the right size: these stay.
        Some(sealed) => Arc::make_mut(map).insert(key, Bytes::copy_from_slice(&sealed)),
        None => Arc::make_mut(map).remove(&key),
    };
}

impl ReadView for Tables {
    fn each(&self, mut revisions: &[Revision], visit: &mut Visit<'_>) -> Scanned {
        let mut read = Vec::new();
        while let Some(first) = revisions.first()
            && let Some(Held { last, segment, alive }) = self.from(Bound::Included(*first)).next()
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
        show: &mut ShowOutline<'_>,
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
