//! What the writer of the file knows and does: it writes segments, commits, and frees what nobody needs.

mod tidying;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::Serialize;

use super::blob::Blob;
use super::list::List;
use super::manifest::{COPIES, MARKS_END, Manifest, Mark};
use super::segment::{Draft, Label, Segment};
use super::space::{Extent, Space};
use super::tables::{Alive, Held, Tables};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Outline, Revision};
use crate::mvcc::storage::Batch;
use crate::planted;
use crate::platform::StateFile;

const MARKS: Extent = Extent { begin: 0, end: MARKS_END };

/// See the head of the file.
pub(super) struct State {
    segment_bytes: u64,
    tables: Arc<Tables>,
    space: Space,
    /// Of the last commit.
    mark: Option<Mark>,
    leases: Option<Blob>,
    has_changed_leases: bool,
    /// Retired since the last commit, whose manifest may name them.
    retired: Vec<Arc<Segment>>,
    /// Retired before the last commit. A reader held them when somebody last looked.
    read: Vec<Arc<Segment>>,
    /// The last commit added to those.
    has_committed: bool,
    /// The last record that the last batch removed.
    removed: Option<Revision>,
    /// The last revisions of segments whose outlines have rotted.
    damaged: BTreeSet<Revision>,
    /// The disk had no room for a copy of a segment since the last commit.
    is_full: bool,
}

impl State {
    pub(super) fn begin(file: Arc<dyn StateFile>, segment_bytes: u64) -> Result<State, StoreError> {
        file.set_len(MARKS_END).map_err(StoreError::Storage)?;
        let (leases, meta) = (Arc::default(), Arc::default());
        let tables = Tables { file, segments: List::default(), leases, meta };
        Ok(State::new(tables, Space::around(vec![MARKS], MARKS_END)?, segment_bytes))
    }

    pub(super) fn open(file: Arc<dyn StateFile>, segment_bytes: u64) -> Result<State, StoreError> {
        let mark = Mark::newest(&*file)?;
        let Manifest { segments, leases: blob, meta } = mark.manifest(&*file)?;
        let leases = blob.map(|blob| blob.decode(&*file, "the leases")).transpose()?;
        let held = |(label, last, mut alive): (Label, Revision, Alive)| {
            alive.removed_bytes = label.record_bytes() - alive.bytes;
            let segment = Arc::new(Segment::Written(OnceLock::new(), label));
            Held { last, segment, alive }
        };
        let mut list = List::default();
        list.append(segments.into_iter().map(held).collect());
        let tables = Tables { file, segments: list, leases: leases.unwrap_or_default(), meta };
        let mut state = State::new(tables, Space::default(), segment_bytes);
        (state.mark, state.leases) = (Some(mark), blob);
        state.space =
            Space::around(state.used(), state.tables.file.size().map_err(StoreError::Storage)?)?;
        mark.mend(&*state.tables.file)?;
        Ok(state)
    }

    fn new(tables: Tables, space: Space, segment_bytes: u64) -> State {
        State {
            segment_bytes,
            tables: Arc::new(tables),
            space,
            mark: None,
            leases: None,
            has_changed_leases: false,
            retired: Vec::new(),
            read: Vec::new(),
            has_committed: false,
            removed: None,
            damaged: BTreeSet::new(),
            is_full: false,
        }
    }

    pub(super) fn tables(&self) -> Arc<Tables> {
        Arc::clone(&self.tables)
    }

    pub(super) fn size(&self) -> u64 {
        self.space.size()
    }

    pub(super) fn write(&mut self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError> {
        self.free_unread();
        let emptied = Arc::make_mut(&mut self.tables).take(batch)?;
        self.retire(emptied);
        self.has_changed_leases |= !batch.leases.is_empty();
        self.removed = batch.removed.last().copied();
        let waiting = self.tables.segments.waiting();
        if is_durable || self.tables.segments.bytes_of(waiting.clone()) >= self.segment_bytes {
            self.write_anew(waiting)?;
        }
        if is_durable { self.commit() } else { Ok(()) }
    }

    /// Puts new segments in the place of some, with the records of those that are not removed. An error leaves the
    /// tables as they were.
    fn write_anew(&mut self, old: Range<usize>) -> Result<(), StoreError> {
        self.write_anew_with(old, &BTreeMap::new())
    }

    /// The same, with some records in the place of those that the file has.
    fn write_anew_with(
        &mut self,
        old: Range<usize>,
        whole: &BTreeMap<Revision, Bytes>,
    ) -> Result<(), StoreError> {
        let State { tables, space, .. } = self;
        let file = Arc::clone(&tables.file);
        let mut left = tables.segments.bytes_of(old.clone());
        let (mut draft, mut new) = (Draft::default(), Vec::new());
        // What comes from the file is checked: damage is not copied.
        let are_new = old.start >= tables.segments.waiting().start;
        let mut add = |revision: Revision, sealed: &[u8]| {
            let sealed = whole.get(&revision).map_or(sealed, |record| &record[..]);
            let outline = if are_new {
                Outline::of_new(revision, sealed)
            } else {
                Outline::of(revision, sealed)
            };
            draft.add(&outline?, sealed);
            left -= sealed.len() as u64;
            // A small rest stays with the segment before it.
            if left == 0 || draft.bytes() >= self.segment_bytes && left > self.segment_bytes / 2 {
                let alive = Alive::all(draft.count(), draft.bytes());
                let segment = Arc::new(draft.write(&*file, space)?);
                new.push(Held { last: revision, segment, alive });
            }
            Ok(true)
        };
        let all = (Bound::Unbounded, Bound::Unbounded);
        let copy = |held: &Held| held.scan(&*file, all, &mut add).map(drop);
        let copied = tables.segments.range(old.clone()).try_for_each(copy);
        if let Err(error) = copied {
            self.retire(new);
            return Err(error);
        }
        assert_eq!(left, 0, "bytes of records that were counted and not copied");
        let old = Arc::make_mut(tables).segments.splice(old, new);
        self.retire(old);
        Ok(())
    }

    fn retire(&mut self, segments: Vec<Held>) {
        let written = segments.into_iter().filter(|held| held.segment.label().is_some());
        self.retired.extend(written.map(|held| held.segment));
        if planted!("E1") {
            self.read.append(&mut self.retired);
        }
    }

    /// Frees the blocks of the segments that no manifest names and nobody reads.
    fn free_unread(&mut self) {
        self.has_committed = false;
        for segment in self.read.extract_if(.., |segment| Arc::strong_count(segment) == 1) {
            self.space.free(segment.label().expect("it was written").extent());
        }
    }

    fn commit(&mut self) -> Result<(), StoreError> {
        while let Some(last) = self.damaged.pop_first() {
            let at = self.tables.segments.position(Bound::Included(last));
            self.write_anew(at..self.tables.segments.len().min(at + 1))?;
        }
        let mut replaced = vec![self.mark.map(|mark| mark.manifest)];
        let tables = self.tables();
        if std::mem::take(&mut self.has_changed_leases) {
            let leases = self.write_blob(&tables.leases)?;
            replaced.push(self.leases.replace(leases));
        }
        let listed = |held: &Held| {
            (*held.segment.label().expect("none waits"), held.last, held.alive.clone())
        };
        let segments = tables.segments.iter().map(listed).collect();
        let manifest = Manifest { segments, leases: self.leases, meta: Arc::clone(&tables.meta) };
        let mark = Mark::after(self.mark, self.write_blob(&manifest)?);
        if !planted!("E2") {
            self.tables.file.sync_data().map_err(StoreError::Storage)?;
        }
        mark.write(&*self.tables.file, COPIES[0])?;
        self.tables.file.sync_data().map_err(StoreError::Storage)?;
        mark.write(&*self.tables.file, COPIES[1])?;
        replaced.into_iter().flatten().for_each(|blob| self.space.free(blob.extent()));
        (self.mark, self.is_full) = (Some(mark), false);
        self.read.append(&mut self.retired);
        self.free_unread();
        self.has_committed = true;
        Ok(())
    }

    fn write_blob(&mut self, value: &impl Serialize) -> Result<Blob, StoreError> {
        let mut bytes = postcard::to_stdvec(value).expect("values of ours always serialize");
        let begin =
            self.space.write(&*self.tables.file, &mut bytes).map_err(StoreError::Storage)?;
        Ok(Blob::of(begin, &bytes))
    }

    /// The outlines of the segment with this last revision have rotted: the next commit writes the segment anew.
    pub(super) fn note_damage(&mut self, last: Revision) {
        self.damaged.insert(last);
    }

    /// Whether the medium holds marks, manifest and leases. The next commit writes all of them anew if not.
    pub(super) fn has_whole_manifest(&mut self) -> Result<bool, StoreError> {
        let Some(mark) = self.mark else { return Ok(true) };
        let blobs = self.leases.into_iter().chain([mark.manifest]);
        for extent in blobs.map(|blob| blob.extent()).chain([MARKS]) {
            extent.forget_cached(&*self.tables.file)?;
        }
        let has_leases = self.leases.map_or(Ok(true), |blob| blob.is_whole(&*self.tables.file))?;
        self.has_changed_leases |= !has_leases;
        Ok(mark.mend(&*self.tables.file)?
            && has_leases
            && mark.manifest.is_whole(&*self.tables.file)?)
    }

    /// The extents that are not free.
    fn used(&self) -> Vec<Extent> {
        let held = self.tables.segments.iter().map(|held| &held.segment);
        let segments = held.chain(&self.retired).chain(&self.read).filter_map(|one| one.label());
        let blobs = self.mark.map(|mark| mark.manifest).into_iter().chain(self.leases);
        segments.map(Label::extent).chain(blobs.map(|blob| blob.extent())).chain([MARKS]).collect()
    }

    /// Asserts that the segments are in order, and that no block has two uses.
    pub(super) fn check_invariants(&self) {
        self.tables.segments.check_invariants();
        self.space.check_invariants(self.used());
    }
}
