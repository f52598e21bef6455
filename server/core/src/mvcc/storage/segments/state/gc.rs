//! Garbage collection: rewrites segments without their removed records, and releases free blocks. Repairing a segment
//! uses the same rewrite.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::{Bound, Range};

use bytes::Bytes;

use super::State;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::Copied;
use crate::mvcc::storage::segments::gc_policy;
use crate::mvcc::storage::segments::segment::Location;
use crate::probe;

/// The spare space that the file may keep: `SPARE_SEGMENTS` segments plus 1/`SPARE_PART` of its size.
const SPARE_SEGMENTS: u64 = 2;
const SPARE_PART: u64 = 64;
/// The space released per step, in segments.
const RETURNED_SEGMENTS: u64 = 4;
/// Defragmentation, and rewrites on a full disk, pause while readers pin this many segments' worth of retired data.
const READ_SEGMENTS: u64 = 2;

impl State {
    /// Returns the segment from which compaction is currently removing records.
    fn spared(&self) -> Option<usize> {
        self.removed.map(|revision| self.tables.segments.position(Bound::Included(revision)))
    }

    fn has_much_spare(&self) -> bool {
        self.space.returnable() > SPARE_SEGMENTS * self.segment_bytes + self.size() / SPARE_PART
    }

    pub(crate) fn is_untidy(&self) -> bool {
        // Retry freeing retired segments after each commit: the committer itself still pinned them during the commit,
        // and long-lived readers may have finished since.
        let may_free = self.has_committed && !self.read.is_empty();
        let gc_reason =
            gc_policy::gc_reason(&self.tables.segments, self.segment_bytes, self.spared());
        may_free || self.has_much_spare() || gc_reason.is_some() && !self.is_full
    }

    /// Releases excess spare blocks, and rewrites about one segment.
    pub(crate) fn tidy(&mut self) -> Result<(), StoreError> {
        self.free_unpinned();
        if self.has_much_spare() {
            self.give_back()?;
        }
        if !self.is_full {
            self.copy(&BTreeMap::new(), |state| {
                gc_policy::next(&state.tables.segments, state.segment_bytes, state.spared())
            })?;
        }
        Ok(())
    }

    /// Releases some spare blocks, and returns the number of bytes released.
    pub(crate) fn give_back(&mut self) -> Result<u64, StoreError> {
        self.free_unpinned();
        let (before, bytes) = (self.size(), RETURNED_SEGMENTS * self.segment_bytes);
        self.space.give_back(&*self.tables.file, bytes).map_err(StoreError::Storage)?;
        Ok(before - self.size())
    }

    /// Rewrites the next segment that has a removed record, merging it with small neighbours.
    pub(crate) fn copy_next(&mut self, from: Bound<Revision>) -> Result<Copied, StoreError> {
        self.free_unpinned();
        self.copy(&BTreeMap::new(), |state| {
            let segments = &state.tables.segments;
            let mut rest = segments.position(from)..segments.buffered().start;
            let at = rest.find(|at| segments[*at].alive.removed_bytes > 0)?;
            Some(gc_policy::widened(at..at + 1, segments, state.segment_bytes))
        })
    }

    /// Rewrites the segment that contains the records in `whole`, using these replacements.
    pub(crate) fn mend(&mut self, whole: &BTreeMap<Revision, Bytes>) -> Result<Copied, StoreError> {
        self.free_unpinned();
        self.copy(whole, |state| {
            let segments = &state.tables.segments;
            let at = segments.position(Bound::Included(*whole.keys().next()?));
            (at < segments.buffered().start).then_some(at..at + 1)
        })
    }

    /// Rewrites the segments that `choose` selects, if there is enough disk space. Records in `whole` replace their
    /// stored copies.
    fn copy(
        &mut self,
        whole: &BTreeMap<Revision, Bytes>,
        choose: impl Fn(&State) -> Option<Range<usize>>,
    ) -> Result<Copied, StoreError> {
        if self.tables.file.is_on_reserve() && choose(self).is_some() && !self.refill_reserve()? {
            self.is_full = true;
            return Ok(Copied::NoRoom);
        }
        // Choose again, because a commit may have changed the segment indexes.
        let Some(old) = choose(self) else { return Ok(Copied::Nothing) };
        let last = self.tables.segments[old.end - 1].last;
        probe!("state segments rewritten");
        match self.rewrite_with(old, whole) {
            Err(StoreError::Storage(error))
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                self.is_full = true;
                // The partial copy used up the disk's last free blocks, so release them.
                self.give_back()?;
                Ok(Copied::NoRoom)
            }
            written => written.map(|()| Copied::Upto(last)),
        }
    }

    /// Frees the segments that earlier rewrites replaced and releases blocks, because the WAL and the next commit need
    /// the same free disk space. Returns false if readers pin too many of those segments to allow another rewrite.
    fn refill_reserve(&mut self) -> Result<bool, StoreError> {
        if !self.retired.is_empty() {
            self.rewrite(self.tables.segments.buffered())?;
            self.commit()?;
        }
        self.give_back()?;
        Ok(!self.has_much_pinned())
    }

    /// Returns whether readers pin many retired segments.
    pub(crate) fn has_much_pinned(&mut self) -> bool {
        self.free_unpinned();
        let labels = self.read.iter().filter_map(|segment| segment.label());
        labels.map(Location::record_bytes).sum::<u64>() >= READ_SEGMENTS * self.segment_bytes
    }
}
