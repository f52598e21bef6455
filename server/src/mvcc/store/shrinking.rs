//! Makes the file as small as its records allow, in place and in short steps. Others apply and read meanwhile.
//!
//! The work is that of the compactions before it began. What later ones leave is not waited for, so a load does not
//! keep it from ending. A long reader is waited for: it keeps the originals, so copies would only make the file larger.

use std::ops::Bound;

use super::Store;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::{Copied, Parts};

/// The state becomes durable after so many copies. That frees their originals, and keeps each sync short.
const COPIES_FOR_A_FLUSH: u64 = 8;

/// How far that has come. It names no place in a file: it goes on in a state that takes the place of this one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shrinking {
    /// Removes the records that are unreachable since this compaction.
    Removes { compacted: i64 },
    /// Copies the parts of the file that held those records.
    Copies { compacted: i64, from: Bound<Revision>, copies: u64 },
    /// Readers keep too much for more copies.
    WaitsToCopy { compacted: i64, from: Bound<Revision> },
    /// All is copied, and readers keep the originals.
    WaitsToGiveBack,
    /// Gives free space back, at most so many bytes more.
    GivesBack { left: u64, had_room: bool },
    /// Without room for a copy, removed records are left in the file.
    Done { had_room: bool },
}

impl Shrinking {
    /// Whether the next step does nothing unless a reader has ended.
    pub(crate) fn waits(self) -> bool {
        matches!(self, Shrinking::WaitsToCopy { .. } | Shrinking::WaitsToGiveBack)
    }
}

impl Store {
    /// Whether the file shrinks in place. If the limits want another backend, the state has to be written anew.
    pub(crate) fn shrinks_in_place(&self) -> bool {
        self.has_parts() && !self.limits.is_redb
    }

    /// The beginning.
    pub(crate) fn shrinking(&self) -> Shrinking {
        Shrinking::Removes { compacted: self.compact_revision() }
    }

    /// Takes the next step.
    pub(crate) fn shrink(&self, shrinking: Shrinking) -> Result<Shrinking, StoreError> {
        Ok(match shrinking {
            Shrinking::Removes { compacted } if self.is_removing_upto(compacted)? => {
                self.store_some()?;
                shrinking
            }
            Shrinking::Removes { compacted } => {
                // That frees the parts without any record, and so makes room for the copies.
                self.flush()?;
                self.before_copies(compacted, Bound::Unbounded)?
            }
            Shrinking::Copies { compacted, from, copies } => {
                match self.rearrange(|parts| parts.copy_next(from))? {
                    Copied::Upto(last) if last.main <= compacted => {
                        let (from, copies) = (Bound::Excluded(last), copies + 1);
                        if copies < COPIES_FOR_A_FLUSH {
                            Shrinking::Copies { compacted, from, copies }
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
                        Shrinking::GivesBack { left: self.storage.size(), had_room: false }
                    }
                }
            }
            Shrinking::WaitsToCopy { compacted, from } => self.before_copies(compacted, from)?,
            Shrinking::WaitsToGiveBack => self.before_giving_back()?,
            Shrinking::GivesBack { left, had_room } => match self.with_parts(Parts::give_back)? {
                given if given == 0 || given >= left => Shrinking::Done { had_room },
                given => Shrinking::GivesBack { left: left - given, had_room },
            },
            Shrinking::Done { .. } => shrinking,
        })
    }

    /// Copies go on once the originals of earlier ones are free.
    fn before_copies(
        &self,
        compacted: i64,
        from: Bound<Revision>,
    ) -> Result<Shrinking, StoreError> {
        Ok(if self.with_parts(Parts::is_much_read)? {
            Shrinking::WaitsToCopy { compacted, from }
        } else {
            Shrinking::Copies { compacted, from, copies: 0 }
        })
    }

    /// Space is given back once the originals of the last copies are free.
    fn before_giving_back(&self) -> Result<Shrinking, StoreError> {
        Ok(if self.with_parts(Parts::is_much_read)? {
            Shrinking::WaitsToGiveBack
        } else {
            Shrinking::GivesBack { left: self.storage.size(), had_room: true }
        })
    }

    /// Whether the storage may still have records that are unreachable since a compaction.
    fn is_removing_upto(&self, compacted: i64) -> Result<bool, StoreError> {
        let memory = self.memory()?;
        Ok(memory.forgetting.is_some_and(|forgetting| forgetting.done < compacted)
            || memory.awaiting_removal.first().is_some_and(|first| first.main <= compacted))
    }
}
