//! The segment file's writer: it writes segments, commits, and frees unreferenced blocks.

mod gc;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::Serialize;

use super::blob::Blob;
use super::lease_log::LeaseLog;
use super::list::List;
use super::manifest::{COPIES, Manifest, SUPERBLOCKS_END, Superblock};
use super::pins::Pins;
use super::segment::{Location, Segment, SegmentBuilder};
use super::space::{Extent, Space};
use super::tables::{LiveRecords, SegmentEntry, Tables};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::storage::Batch;
use crate::planted;
use crate::platform::StateFile;

const SUPERBLOCKS: Extent = Extent { begin: 0, end: SUPERBLOCKS_END };

/// The writer's state.
pub(super) struct State {
    segment_bytes: u64,
    tables: Arc<Tables>,
    space: Space,
    /// The superblock of the last commit.
    superblock: Option<Superblock>,
    leases: LeaseLog,
    /// Segments dropped from the tables since the last commit. The manifest on disk may still refer to them.
    retired: Vec<Arc<Segment>>,
    /// Segments that the manifest no longer refers to, but that a reader still held when last checked.
    read: Vec<Arc<Segment>>,
    /// Whether a commit has happened since the last attempt to free the segments in `read`.
    has_committed: bool,
    /// The last revision removed by the last batch.
    removed: Option<Revision>,
    /// The segments with corrupt outlines, identified by their last revisions.
    damaged: BTreeSet<Revision>,
    /// Whether a segment rewrite ran out of disk space since the last commit.
    is_full: bool,
    /// Only for [`State::check_invariants`].
    pins: Pins,
}

impl State {
    pub(super) fn begin(file: Arc<dyn StateFile>, segment_bytes: u64) -> Result<State, StoreError> {
        file.set_len(SUPERBLOCKS_END).map_err(StoreError::Storage)?;
        let (leases, meta) = (Arc::default(), Arc::default());
        let tables = Tables { file, segments: List::default(), leases, meta };
        Ok(State::new(tables, Space::around(vec![SUPERBLOCKS], SUPERBLOCKS_END)?, segment_bytes))
    }

    pub(super) fn open(file: Arc<dyn StateFile>, segment_bytes: u64) -> Result<State, StoreError> {
        let superblock = Superblock::newest(&*file)?;
        let (Manifest { segments, meta, .. }, log) = superblock.manifest(&*file)?;
        let leases = Arc::new(log.read(&*file)?);
        let held = |(label, last, mut alive): (Location, Revision, LiveRecords)| {
            alive.removed_bytes = label.record_bytes() - alive.bytes;
            let segment = Arc::new(Segment::Written(OnceLock::new(), label));
            SegmentEntry { last, segment, alive }
        };
        let mut list = List::default();
        list.append(segments.into_iter().map(held).collect());
        let tables = Tables { file, segments: list, leases, meta };
        let mut state = State::new(tables, Space::default(), segment_bytes);
        (state.superblock, state.leases) = (Some(superblock), log);
        state.space =
            Space::around(state.used(), state.tables.file.size().map_err(StoreError::Storage)?)?;
        superblock.mend(&*state.tables.file)?;
        Ok(state)
    }

    fn new(tables: Tables, space: Space, segment_bytes: u64) -> State {
        State {
            segment_bytes,
            tables: Arc::new(tables),
            space,
            superblock: None,
            leases: LeaseLog::default(),
            retired: Vec::new(),
            read: Vec::new(),
            has_committed: false,
            removed: None,
            damaged: BTreeSet::new(),
            is_full: false,
            pins: Pins::default(),
        }
    }

    pub(super) fn tables(&self) -> Arc<Tables> {
        Arc::clone(&self.tables)
    }

    pub(super) fn size(&self) -> u64 {
        self.space.size()
    }

    pub(super) fn write(&mut self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError> {
        self.free_unpinned();
        let emptied = Arc::make_mut(&mut self.tables).take(batch)?;
        self.retire(emptied);
        self.leases.changed.extend(batch.leases.iter().map(|(id, _)| id));
        self.removed = batch.removed.last().copied();
        let buffered = self.tables.segments.buffered();
        if is_durable || self.tables.segments.bytes_of(buffered.clone()) >= self.segment_bytes {
            self.rewrite(buffered)?;
        }
        if is_durable { self.commit() } else { Ok(()) }
    }

    /// Replaces the segments in `old` with new ones that contain only their live records. On error, nothing changes.
    fn rewrite(&mut self, old: Range<usize>) -> Result<(), StoreError> {
        self.rewrite_with(old, &BTreeMap::new())
    }

    /// Like `rewrite`, but uses the records in `whole` instead of their stored copies.
    fn rewrite_with(
        &mut self,
        old: Range<usize>,
        whole: &BTreeMap<Revision, Bytes>,
    ) -> Result<(), StoreError> {
        let State { tables, space, .. } = self;
        let file = Arc::clone(&tables.file);
        let mut left = tables.segments.bytes_of(old.clone());
        let mut draft = SegmentBuilder::with_capacity(left.min(self.segment_bytes) as usize);
        let mut new = Vec::new();
        // Verify records that come from the file, so that corruption is not copied.
        let are_new = old.start >= tables.segments.buffered().start;
        let mut add = |revision: Revision, sealed: &[u8]| {
            let sealed = whole.get(&revision).map_or(sealed, |record| &record[..]);
            let outline = if are_new {
                Outline::of_new(revision, sealed)
            } else {
                Outline::of(revision, sealed)
            };
            draft.add(&outline?, sealed);
            left -= sealed.len() as u64;
            // A remainder of up to half a segment is added to the current segment.
            crate::at_limit!("bound-segment-bytes", draft.bytes() >= self.segment_bytes);
            if left == 0 || draft.bytes() >= self.segment_bytes && left > self.segment_bytes / 2 {
                let alive = LiveRecords::all(draft.count(), draft.bytes());
                let segment = Arc::new(draft.write(&*file, space)?);
                new.push(SegmentEntry { last: revision, segment, alive });
            }
            Ok(true)
        };
        let all = (Bound::Unbounded, Bound::Unbounded);
        let copy = |held: &SegmentEntry| held.scan(&*file, all, &mut add).map(drop);
        let copied = tables.segments.range(old.clone()).try_for_each(copy);
        if let Err(error) = copied {
            self.retire(new);
            return Err(error);
        }
        assert_eq!(left, 0, "the segment rewrite did not copy all live bytes");
        let old = Arc::make_mut(tables).segments.splice(old, new);
        self.retire(old);
        Ok(())
    }

    fn retire(&mut self, segments: Vec<SegmentEntry>) {
        let written = segments.into_iter().filter(|held| held.segment.label().is_some());
        self.retired.extend(written.map(|held| held.segment));
        if planted!("live_segment_overwritten") {
            self.read.append(&mut self.retired);
        }
    }

    /// Frees the retired segments that neither the manifest nor a reader refers to.
    fn free_unpinned(&mut self) {
        self.has_committed = false;
        for segment in self.read.extract_if(.., |segment| Arc::strong_count(segment) == 1) {
            self.space.free(segment.label().expect("a retired segment is on disk").extent());
        }
    }

    fn commit(&mut self) -> Result<(), StoreError> {
        while let Some(last) = self.damaged.pop_first() {
            let at = self.tables.segments.position(Bound::Included(last));
            self.rewrite(at..self.tables.segments.len().min(at + 1))?;
        }
        let mut replaced = vec![self.superblock.map(|superblock| superblock.manifest)];
        let tables = self.tables();
        replaced.extend(self.write_leases(&tables.leases)?.into_iter().map(Some));
        let listed = |held: &SegmentEntry| {
            (
                *held.segment.label().expect("all segments are written before a commit"),
                held.last,
                held.alive.clone(),
            )
        };
        let segments = tables.segments.iter().map(listed).collect();
        let manifest =
            Manifest { segments, leases: self.leases.table, meta: Arc::clone(&tables.meta) };
        let blob = match self.leases.changes.clone() {
            changes if changes.is_empty() => self.write_blob(&manifest)?,
            changes => self.write_blob(&(&manifest, changes))?,
        };
        let superblock = Superblock::after(self.superblock, blob, &self.leases);
        self.sync_manifest()?;
        superblock.write(&*self.tables.file, COPIES[0])?;
        self.tables.file.sync_data().map_err(StoreError::Storage)?;
        superblock.write(&*self.tables.file, COPIES[1])?;
        replaced.into_iter().flatten().for_each(|blob| self.space.free(blob.extent()));
        (self.superblock, self.is_full) = (Some(superblock), false);
        if cfg!(any(debug_assertions, madsim)) {
            self.pins.committed =
                manifest.segments.iter().map(|(label, ..)| label.extent()).collect();
        }
        self.read.append(&mut self.retired);
        self.free_unpinned();
        self.has_committed = true;
        Ok(())
    }

    /// Writes the leases that have changed, or all. Returns the blobs that the next commit no longer needs.
    fn write_leases(&mut self, all: &BTreeMap<i64, Bytes>) -> Result<Vec<Blob>, StoreError> {
        if self.leases.changed.is_empty() && !self.leases.is_stale {
            return Ok(Vec::new());
        }
        if self.leases.takes_changes(all.len()) {
            let changes: Vec<_> = self.leases.changed.iter().map(|id| (*id, all.get(id))).collect();
            let blob = self.write_blob(&changes)?;
            self.leases.changes.push(blob);
            self.leases.changed.clear();
            return Ok(Vec::new());
        }
        let whole = LeaseLog { table: Some(self.write_blob(all)?), ..LeaseLog::default() };
        Ok(std::mem::replace(&mut self.leases, whole).blobs().collect())
    }

    /// Makes the next commit write the leases as one table.
    pub(super) fn consolidate(&mut self) {
        self.leases.is_stale |= !self.leases.changes.is_empty() || !self.leases.changed.is_empty();
    }

    /// Makes the manifest and its segments durable. This must happen before a superblock points to them.
    fn sync_manifest(&self) -> Result<(), StoreError> {
        if planted!("superblock_before_segments") {
            return Ok(());
        }
        self.tables.file.sync_data().map_err(StoreError::Storage)
    }

    fn write_blob(&mut self, value: &impl Serialize) -> Result<Blob, StoreError> {
        let mut bytes = postcard::to_stdvec(value).expect("manifest and leases always serialize");
        let begin =
            self.space.write(&*self.tables.file, &mut bytes).map_err(StoreError::Storage)?;
        Ok(Blob::of(begin, &bytes))
    }

    /// Makes the next commit rewrite the segment that ends at revision `last`, whose outlines are corrupt.
    pub(super) fn note_damage(&mut self, last: Revision) {
        self.damaged.insert(last);
    }

    /// Verifies the superblocks, manifest and leases on disk. If any is corrupt, the next commit replaces it.
    pub(super) fn has_intact_manifest(&mut self) -> Result<bool, StoreError> {
        let Some(superblock) = self.superblock else { return Ok(true) };
        let blobs = self.leases.blobs().chain([superblock.manifest]);
        for extent in blobs.map(|blob| blob.extent()).chain([SUPERBLOCKS]) {
            extent.forget_cached(&*self.tables.file)?;
        }
        let mut has_leases = true;
        for blob in self.leases.blobs() {
            has_leases &= blob.is_whole(&*self.tables.file)?;
        }
        self.leases.is_stale |= !has_leases;
        Ok(superblock.mend(&*self.tables.file)?
            && has_leases
            && superblock.manifest.is_whole(&*self.tables.file)?)
    }

    /// Returns the extents that are in use.
    fn used(&self) -> Vec<Extent> {
        let held = self.tables.segments.iter().map(|held| &held.segment);
        let segments = held.chain(&self.retired).chain(&self.read).filter_map(|one| one.label());
        let blobs = self
            .superblock
            .map(|superblock| superblock.manifest)
            .into_iter()
            .chain(self.leases.blobs());
        segments
            .map(Location::extent)
            .chain(blobs.map(|blob| blob.extent()))
            .chain([SUPERBLOCKS])
            .collect()
    }

    /// Asserts that the segments are in order and that no block is allocated twice, or freed while in use.
    pub(super) fn check_invariants(&mut self) {
        self.tables.segments.check_invariants();
        let mut used = self.used();
        self.pins
            .check_invariants(self.tables.segments.iter().map(|held| &held.segment), &mut used);
        self.space.check_invariants(used);
    }
}
