//! How the writer of the file wins space: it copies segments without their removed records, and gives blocks back.
//! Such a copy also mends a segment.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::{Bound, Range};

use bytes::Bytes;

use super::State;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::Copied;
use crate::mvcc::storage::segments::segment::Label;
use crate::mvcc::storage::segments::tidy;
use crate::probe;

/// The file may keep so many segments' worth of spare blocks, and this part of its size.
const SPARE_SEGMENTS: u64 = 2;
const SPARE_PART: u64 = 64;
/// One step gives back the bytes of so many segments.
const RETURNED_SEGMENTS: u64 = 4;
/// While readers keep so many segments' worth of retired records, a defragmentation waits and a full disk gets no copy.
const READ_SEGMENTS: u64 = 2;

impl State {
    /// The segment from which a compaction is removing records.
    fn spared(&self) -> Option<usize> {
        self.removed.map(|revision| self.tables.segments.position(Bound::Included(revision)))
    }

    fn has_much_spare(&self) -> bool {
        self.space.returnable() > SPARE_SEGMENTS * self.segment_bytes + self.size() / SPARE_PART
    }

    pub(crate) fn is_untidy(&self) -> bool {
        // Whoever asked for the commit still held the tables from before it. A reader that stays is looked for again
        // after each commit.
        let may_free = self.has_committed && !self.read.is_empty();
        let flaw = tidy::flaw(&self.tables.segments, self.segment_bytes, self.spared());
        may_free || self.has_much_spare() || flaw.is_some() && !self.is_full
    }

    /// Gives some spare blocks back, and writes about one segment anew.
    pub(crate) fn tidy(&mut self) -> Result<(), StoreError> {
        self.free_unread();
        if self.has_much_spare() {
            self.give_back()?;
        }
        if !self.is_full {
            self.copy(&BTreeMap::new(), |state| {
                tidy::next(&state.tables.segments, state.segment_bytes, state.spared())
            })?;
        }
        Ok(())
    }

    /// Gives some spare blocks back, and says how many bytes.
    pub(crate) fn give_back(&mut self) -> Result<u64, StoreError> {
        self.free_unread();
        let (before, bytes) = (self.size(), RETURNED_SEGMENTS * self.segment_bytes);
        self.space.give_back(&*self.tables.file, bytes).map_err(StoreError::Storage)?;
        Ok(before - self.size())
    }

    /// Writes the next segment anew that has a removed record, with its small neighbours.
    pub(crate) fn copy_next(&mut self, from: Bound<Revision>) -> Result<Copied, StoreError> {
        self.free_unread();
        self.copy(&BTreeMap::new(), |state| {
            let segments = &state.tables.segments;
            let mut rest = segments.position(from)..segments.waiting().start;
            let at = rest.find(|at| segments[*at].alive.removed_bytes > 0)?;
            Some(tidy::widened(at..at + 1, segments, state.segment_bytes))
        })
    }

    /// Writes the segment of these records anew, with them in the place of its own.
    pub(crate) fn mend(&mut self, whole: &BTreeMap<Revision, Bytes>) -> Result<Copied, StoreError> {
        self.free_unread();
        self.copy(whole, |state| {
            let segments = &state.tables.segments;
            let at = segments.position(Bound::Included(*whole.keys().next()?));
            (at < segments.waiting().start).then_some(at..at + 1)
        })
    }

    /// Writes the segments anew that `choose` names, if the disk has room for that. The records of `whole` are not taken
    /// from the file.
    fn copy(
        &mut self,
        whole: &BTreeMap<Revision, Bytes>,
        choose: impl Fn(&State) -> Option<Range<usize>>,
    ) -> Result<Copied, StoreError> {
        if self.tables.file.is_on_reserve() && choose(self).is_some() && !self.refill_reserve()? {
            self.is_full = true;
            return Ok(Copied::NoRoom);
        }
        // A commit may have given the segments other numbers.
        let Some(old) = choose(self) else { return Ok(Copied::Nothing) };
        let last = self.tables.segments[old.end - 1].last;
        probe!("segments of the state written anew");
        match self.write_anew_with(old, whole) {
            Err(StoreError::Storage(error))
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                self.is_full = true;
                // What was written of the copy took the last blocks of the disk.
                self.give_back()?;
                Ok(Copied::NoRoom)
            }
            written => written.map(|()| Copied::Upto(last)),
        }
    }

    /// Frees the originals of earlier copies, and gives blocks back: the log and the next commit live on the same
    /// reserve. False if readers keep too many originals for another copy.
    fn refill_reserve(&mut self) -> Result<bool, StoreError> {
        if !self.retired.is_empty() {
            self.write_anew(self.tables.segments.waiting())?;
            self.commit()?;
        }
        self.give_back()?;
        Ok(!self.is_much_read())
    }

    /// Whether readers keep many segments that no manifest names any more.
    pub(crate) fn is_much_read(&mut self) -> bool {
        self.free_unread();
        let labels = self.read.iter().filter_map(|segment| segment.label());
        labels.map(Label::record_bytes).sum::<u64>() >= READ_SEGMENTS * self.segment_bytes
    }
}
