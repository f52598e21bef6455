//! File system profiles, and what a journal like ext4's saves from a power loss.
//!
//! A running disk always tracks what POSIX guarantees. The journal's commits and the background writeback are worked
//! out only at a power loss, from the age and order of the unsynced operations. So a profile affects nothing earlier.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::contents::{FileContents, Moment, Unsynced};
use super::data::Change;
use super::fault::DiskFault;
use super::power::{Keep, Loss};
use super::sparse::{Extents, pieces, whole_pages};
use super::volume::Volume;
use super::{PAGE, SECTOR};

/// The age by which a metadata change is committed (ns): ext4's `commit=5`.
const COMMIT_NS: u64 = 5_000_000_000;
/// The age by which data is written back (ns): Linux's `dirty_expire_centisecs`.
const WRITEBACK_NS: u64 = 30_000_000_000;

/// What a file system guarantees at a power loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Data is durable once its file is synced, and a name once its directory is.
    #[default]
    Posix,
    /// Like ext4 with `data=ordered`. Metadata commits in order, at any sync or after 5 s. Data is written before the
    /// size that exposes it, before its file replaces another, or after 30 s.
    Journalled,
    /// Like `Posix`, but unsynced changes of unrelated names survive in any combination, not only in order.
    Unordered,
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Profile::Posix => "posix",
            Profile::Journalled => "journalled",
            Profile::Unordered => "unordered",
        })
    }
}

/// How far the journal has come.
#[derive(Clone, Copy)]
pub(super) struct Journal {
    /// Metadata changes with a lower ordinal are committed.
    pub(super) committed: u64,
    /// The last time at which the device worked (ns).
    until_ns: u64,
}

impl Journal {
    fn has_saved(self, op: &Unsynced) -> bool {
        match op.change {
            Change::Write { .. } => {
                op.issued_ns + WRITEBACK_NS <= self.until_ns
                    || op.writeback.is_some_and(|it| it.ordinal < self.committed)
            }
            _ => op.ordinal < self.committed,
        }
    }

    /// Adds a last commit, as another program's sync could cause at any time.
    pub(super) fn with_drawn_commit(self, keep: Keep, cut: u64) -> Journal {
        let drawn = match keep {
            Keep::Nothing => 0,
            Keep::Everything => u64::MAX,
            Keep::Prefix | Keep::Subset => cut,
        };
        Journal { committed: self.committed.max(drawn), ..self }
    }
}

impl Volume {
    /// Selects the profile for later power losses.
    pub fn set_profile(&mut self, profile: Profile) {
        self.profile = profile;
    }

    /// Makes the oldest operations durable, as far as the journal has certainly saved them.
    pub(super) fn replay_journal(&mut self, now_ns: u64) -> Journal {
        let stalls = self.faults.iter().filter(|it| it.fault == DiskFault::Stall);
        let until_ns = stalls.map(|it| it.since_ns).min().unwrap_or(now_ns);
        let ops = self.files.values().flat_map(|contents| &contents.unsynced);
        let moments = ops
            .flat_map(|op| {
                op.writeback
                    .into_iter()
                    .chain([Moment { ordinal: op.ordinal, at_ns: op.issued_ns }])
            })
            .chain(
                self.unsynced_names
                    .iter()
                    .map(|op| Moment { ordinal: op.ordinal, at_ns: op.issued_ns }),
            );
        let aged = moments.filter(|it| it.at_ns + COMMIT_NS <= until_ns).map(|it| it.ordinal + 1);
        let journal = Journal { committed: aged.fold(self.last_synced, u64::max), until_ns };
        self.commit_names(|ordinal| ordinal < journal.committed);
        for contents in self.files.values_mut() {
            let first_at_risk = contents.unsynced.iter().find(|op| !journal.has_saved(op));
            contents.sync(first_at_risk.map_or(u64::MAX, |op| op.ordinal));
        }
        journal
    }
}

/// A power loss in one file of a journalled file system.
pub(super) struct OrderedLoss<'a> {
    loss: &'a mut Loss,
    contents: &'a mut FileContents,
    journal: Journal,
    /// Appends below this ordinal survive, because a saved size exposes them.
    exposed: u64,
    /// The offsets that no later write reaches: their blocks are not committed, or they missed an earlier write.
    frozen: Extents,
}

impl OrderedLoss<'_> {
    pub(super) fn apply(
        loss: &mut Loss,
        contents: &mut FileContents,
        ops: &VecDeque<Unsynced>,
        journal: Journal,
    ) {
        let sets_size = |op: &&Unsynced| {
            journal.has_saved(op) && op.change.replaced().end > contents.durable.len()
        };
        let exposed = ops.iter().rfind(sets_size).map_or(0, |op| op.ordinal);
        let mut file = OrderedLoss { loss, contents, journal, exposed, frozen: Extents::default() };
        for op in ops {
            match &op.change {
                change if journal.has_saved(op) => {
                    file.contents.durable.apply(change);
                    file.frozen.remove(change.replaced());
                }
                Change::Write { offset, bytes } => {
                    let reached = offset + file.loss.stream.below(bytes.len() as u64 + 1);
                    for piece in pieces(op.change.replaced(), PAGE) {
                        let new =
                            &bytes[(piece.start - offset) as usize..(piece.end - offset) as usize];
                        file.write_page(op, piece, new, reached);
                    }
                }
                change => file.frozen.insert(change.replaced()),
            }
        }
    }

    /// Applies the part of a write that is in one page. If it was in progress, it had `reached` this offset.
    fn write_page(&mut self, op: &Unsynced, piece: Range<u64>, new: &[u8], reached: u64) {
        let (durable, page) = (&mut self.contents.durable, whole_pages(piece.clone()));
        let old_end = piece.start + durable.stored(piece.start, new.len() as u64).len() as u64;
        // New bytes show only after a commit that follows their write, so they never tear.
        if old_end < piece.end {
            let (len, count) = (durable.len(), pieces(old_end..piece.end, SECTOR).count() as u64);
            let may_survive =
                op.ordinal <= self.journal.committed && self.frozen.overlap(page.clone()) == 0;
            self.loss.effect.unsynced_sectors += count;
            if piece.end > len && op.ordinal < self.exposed
                || may_survive && self.loss.keeps(op, piece.end <= reached)
            {
                self.loss.effect.sectors_kept += count;
                return durable.write(piece.start, new);
            }
            self.loss.effect.sectors_lost += count;
            self.frozen.insert(if piece.end > len { len..u64::MAX } else { page });
        }
        for part in pieces(piece.start..old_end, SECTOR) {
            if self.frozen.overlap(part.clone()) > 0 {
                self.loss.effect.unsynced_sectors += 1;
                self.loss.effect.sectors_lost += 1;
                continue;
            }
            let is_kept = self.loss.keeps(op, part.end <= reached);
            let new = &new[(part.start - piece.start) as usize..(part.end - piece.start) as usize];
            self.loss.sector(self.contents, part.start as usize, new, is_kept);
            if !is_kept {
                self.frozen.insert(part.start / SECTOR * SECTOR..part.end.next_multiple_of(SECTOR));
            }
        }
    }
}
