//! Online defragmentation: shrinks the file in place in short steps, while reads and writes continue.
//!
//! It reclaims only the space of compactions that preceded it, so it terminates under load. It waits for long-lived
//! readers: they pin the original segments, so further copies would only grow the file.

use std::ops::Bound;

use super::Store;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::{Copied, Parts};

/// The number of segment rewrites between flushes. Flushing often frees the old copies and keeps each fsync short.
const COPIES_PER_FLUSH: u64 = 8;

/// The progress of a defragmentation. It holds no file offsets, so it stays valid if the store is replaced.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DefragState {
    /// Removing the records made unreachable by the compaction at `compacted`.
    Removes { compacted: i64 },
    /// Rewriting the segments that held those records.
    Copies { compacted: i64, from: Bound<Revision>, copies: u64 },
    /// Paused, because readers pin too much space for further rewrites.
    WaitsToCopy { compacted: i64, from: Bound<Revision> },
    /// All segments are rewritten, but readers still pin the originals.
    WaitsToGiveBack,
    /// Releasing free space to the file system, at most `left` more bytes.
    GivesBack { left: u64, had_room: bool },
    /// Finished. If `had_room` is false, the disk was too full for a rewrite and removed records remain in the file.
    Done { had_room: bool },
}

impl DefragState {
    /// Returns whether progress is blocked until a reader finishes.
    pub(crate) fn waits(self) -> bool {
        matches!(self, DefragState::WaitsToCopy { .. } | DefragState::WaitsToGiveBack)
    }
}

impl Store {
    /// Returns whether the file can be defragmented in place. With redb, or to switch backends, it must be rewritten.
    pub(crate) fn shrinks_in_place(&self) -> bool {
        self.has_parts() && !self.limits.is_redb
    }

    /// Returns the initial state of a defragmentation.
    pub(crate) fn shrinking(&self) -> DefragState {
        DefragState::Removes { compacted: self.compact_revision() }
    }

    /// Runs one defragmentation step and returns the next state.
    pub(crate) fn shrink(&self, shrinking: DefragState) -> Result<DefragState, StoreError> {
        Ok(match shrinking {
            DefragState::Removes { compacted } if self.is_removing_upto(compacted)? => {
                self.store_some()?;
                shrinking
            }
            DefragState::Removes { compacted } => {
                // The flush frees the empty segments, which makes space for the rewrites.
                self.flush()?;
                self.before_copies(compacted, Bound::Unbounded)?
            }
            DefragState::Copies { compacted, from, copies } => {
                match self.rearrange(|parts| parts.copy_next(from))? {
                    Copied::Upto(last) if last.main <= compacted => {
                        let (from, copies) = (Bound::Excluded(last), copies + 1);
                        if copies < COPIES_PER_FLUSH {
                            DefragState::Copies { compacted, from, copies }
                        } else {
                            self.flush()?;
                            self.before_copies(compacted, from)?
                        }
                    }
                    Copied::Upto(_) | Copied::Nothing => {
                        self.flush()?;
                        self.before_giving_back()?
                    }
                    Copied::NoRoom => {
                        self.flush()?;
                        DefragState::GivesBack { left: self.storage.size(), had_room: false }
                    }
                }
            }
            DefragState::WaitsToCopy { compacted, from } => self.before_copies(compacted, from)?,
            DefragState::WaitsToGiveBack => self.before_giving_back()?,
            DefragState::GivesBack { left, had_room } => match self.with_parts(Parts::give_back)? {
                given if given == 0 || given >= left => DefragState::Done { had_room },
                given => DefragState::GivesBack { left: left - given, had_room },
            },
            DefragState::Done { .. } => shrinking,
        })
    }

    /// Continues rewriting, unless readers still pin the segments that earlier rewrites replaced.
    fn before_copies(
        &self,
        compacted: i64,
        from: Bound<Revision>,
    ) -> Result<DefragState, StoreError> {
        Ok(if self.with_parts(Parts::has_much_pinned)? {
            DefragState::WaitsToCopy { compacted, from }
        } else {
            DefragState::Copies { compacted, from, copies: 0 }
        })
    }

    /// Starts releasing space, unless readers still pin the segments that the last rewrites replaced.
    fn before_giving_back(&self) -> Result<DefragState, StoreError> {
        Ok(if self.with_parts(Parts::has_much_pinned)? {
            DefragState::WaitsToGiveBack
        } else {
            DefragState::GivesBack { left: self.storage.size(), had_room: true }
        })
    }

    /// Returns whether the backend may still hold records made unreachable by the compaction at `compacted`.
    fn is_removing_upto(&self, compacted: i64) -> Result<bool, StoreError> {
        let memory = self.memory()?;
        Ok(memory.pruning.is_some_and(|pruning| pruning.done < compacted)
            || memory.awaiting_removal.first().is_some_and(|first| first.main <= compacted))
    }
}
