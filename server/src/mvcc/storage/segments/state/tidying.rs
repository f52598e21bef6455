//! How the writer of the file wins space: it copies segments without their removed records, and gives blocks back.

use std::io::ErrorKind;
use std::ops::{Bound, Range};

use super::State;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::Copied;
use crate::mvcc::storage::segments::tidy;
use crate::probe;

/// The file may keep so many segments' worth of spare blocks, and this part of its size.
const SPARE_SEGMENTS: u64 = 2;
const SPARE_PART: u64 = 64;
/// One step gives back the bytes of so many segments.
const RETURNED_SEGMENTS: u64 = 4;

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
        let next = tidy::next(&self.tables.segments, self.segment_bytes, self.spared());
        match next {
            Some(old) if !self.is_full => self.copy(old).map(drop),
            _ => Ok(()),
        }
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
        let segments = &self.tables.segments;
        let mut rest = segments.position(from)..segments.waiting().start;
        let Some(at) = rest.find(|at| segments[*at].alive.removed_bytes > 0) else {
            return Ok(Copied::Nothing);
        };
        let old = tidy::widened(at..at + 1, segments, self.segment_bytes);
        let last = segments[old.end - 1].last;
        Ok(if self.copy(old)? { Copied::Upto(last) } else { Copied::NoRoom })
    }

    /// Writes segments anew. False if the disk has no room for that.
    fn copy(&mut self, old: Range<usize>) -> Result<bool, StoreError> {
        probe!("segments of the state written anew");
        match self.write_anew(old) {
            Err(StoreError::Storage(error)) if error.kind() == ErrorKind::StorageFull => {
                self.is_full = true;
                Ok(false)
            }
            written => written.map(|()| true),
        }
    }
}
