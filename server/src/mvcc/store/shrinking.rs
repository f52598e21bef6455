//! Makes the file as small as its records allow, in place and in short steps. Others apply and read meanwhile.
//!
//! The work is that of the compactions before it began. What later ones leave is not waited for, so a load does not
//! keep it from ending.

use std::ops::Bound;

use super::Store;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::mvcc::storage::{Copied, Storage};

/// The state becomes durable after so many copies. That frees their originals, and keeps each sync short.
const COPIES_FOR_A_FLUSH: u64 = 8;

/// How far that has come. It names no place in a file: it goes on in a state that takes the place of this one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shrinking {
    /// Removes the records that are unreachable since this compaction.
    Removes { compacted: i64 },
    /// Copies the parts of the file that held those records.
    Copies { compacted: i64, from: Bound<Revision>, copies: u64 },
    /// Gives free space back, at most so many bytes more.
    GivesBack { left: u64, had_room: bool },
    /// Without room for a copy, removed records are left in the file.
    Done { had_room: bool },
}

impl Store {
    /// Whether the file shrinks in place. If the limits want another backend, the state has to be written anew.
    pub(crate) fn shrinks_in_place(&self) -> bool {
        self.ways().shrinks_in_place && !self.limits.is_redb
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
                Shrinking::Copies { compacted, from: Bound::Unbounded, copies: 0 }
            }
            Shrinking::Copies { compacted, from, copies } => {
                match self.rearrange(|storage| storage.copy_next(from))? {
                    Copied::Upto(last) if last.main <= compacted => {
                        let copies = copies + 1;
                        if copies.is_multiple_of(COPIES_FOR_A_FLUSH) {
                            self.flush()?;
                        }
                        Shrinking::Copies { compacted, from: Bound::Excluded(last), copies }
                    }
                    copied => {
                        self.flush()?;
                        let had_room = !matches!(copied, Copied::NoRoom);
                        Shrinking::GivesBack { left: self.storage.size(), had_room }
                    }
                }
            }
            Shrinking::GivesBack { left, had_room } => match self.rearrange(Storage::give_back)? {
                given if given == 0 || given >= left => Shrinking::Done { had_room },
                given => Shrinking::GivesBack { left: left - given, had_room },
            },
            Shrinking::Done { .. } => shrinking,
        })
    }

    /// Whether the storage may still have records that are unreachable since a compaction.
    fn is_removing_upto(&self, compacted: i64) -> Result<bool, StoreError> {
        let memory = self.memory()?;
        Ok(memory.forgetting.is_some_and(|forgetting| forgetting.done < compacted)
            || memory.awaiting_removal.first().is_some_and(|first| first.main <= compacted))
    }
}
