//! Moves the revision beyond any that a discarded history can have reached.
//!
//! After a restore, a force or a start from old copies, clients may know revisions that the store has lost. If those
//! were used again, a stale compare-and-swap could succeed, and a watcher could miss events without an error.
//!
//! No member knows how far that history went, and one backup may be restored twice. But no cluster writes a revision
//! per microsecond, so the wall clock is ahead of every history.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};

use super::{Attributes, Lineage};
use crate::identity::BootId;
use crate::platform::Platform;

/// A clock that is less far ahead of the revision is wrong, or an earlier one was.
const LEAD_MIN: i64 = 1 << 20;
/// The smallest skip without a clock: a day of 50,000 writes per second.
const BLIND_SKIP: i64 = 1 << 32;

/// The inputs of a skip, which the first marker of a new history carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionSkip {
    /// The leader's wall clock, in microseconds since 1970.
    pub wall_micros: i64,
    /// Keeps two skips from one backup apart if the clock cannot.
    pub random: u32,
}

impl RevisionSkip {
    /// The reserved member id under which the latest gap is published.
    pub const SLOT: u64 = Lineage::SLOT - 1;

    /// Returns a skip to the current time.
    pub fn new(platform: &Platform) -> RevisionSkip {
        let wall = platform.clock.wall().duration_since(UNIX_EPOCH).unwrap_or_default();
        RevisionSkip {
            wall_micros: wall.as_micros() as i64,
            random: platform.entropy.next_u64() as u32,
        }
    }

    /// Returns the revisions that a store at `revision` skips. It continues at the end of the range.
    pub(crate) fn gap_after(self, revision: i64) -> Range<i64> {
        let is_ahead = self.wall_micros.saturating_sub(revision) >= LEAD_MIN;
        let blind = revision.saturating_add(BLIND_SKIP + i64::from(self.random));
        revision.saturating_add(1)..if is_ahead { self.wall_micros } else { blind }
    }

    /// Extracts the latest gap from the published member attributes. It is empty if there was none.
    pub(crate) fn gap_among(published: &BTreeMap<u64, Attributes>) -> Range<i64> {
        let life = published.get(&RevisionSkip::SLOT).map(|said| said.life).unwrap_or_default();
        life.incarnation as i64..life.boot as i64
    }

    /// Encodes a gap as member attributes, which every format of the state and of snapshots can hold.
    pub(crate) fn attributes(gap: &Range<i64>) -> Attributes {
        let life = BootId { incarnation: gap.start as u64, boot: gap.end as u64 };
        Attributes { member: RevisionSkip::SLOT, life, ..Attributes::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_not_ahead_of_the_revision_is_not_used() {
        let skip = RevisionSkip { wall_micros: 1 << 40, random: 5 };
        assert_eq!(skip.gap_after(7), 8..1 << 40);
        assert_eq!(skip.gap_after(1 << 40).end, (1 << 40) + BLIND_SKIP + 5);
    }
}
