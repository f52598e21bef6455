//! The Raft state recovered from storage at startup, its validation, and the fatal errors of the Raft core.

use super::types::{Entry, HardState, Index, NodeId, SnapshotMark, Term};

/// The Raft state recovered from storage at startup.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The persisted term, vote and commit index.
    pub hard_state: HardState,
    /// Start of the log. The state machine's durable state covers all entries up to this index. Its membership is the
    /// one as of `applied`, not as of this index.
    pub snapshot: SnapshotMark,
    /// The consecutive entries that follow `snapshot`.
    pub entries: Vec<Entry>,
    /// The state machine's durable applied index. At least `snapshot.index`.
    pub applied: Index,
}

impl Stored {
    /// Reconciles the log with a state machine that is durable up to index `applied`, whose entry has term `term`.
    ///
    /// A crash after installing a snapshot but before recording it in the WAL leaves a log that ends before `applied`
    /// or conflicts with it. The log is then discarded and restarts after `applied`. The caller must persist the
    /// updated `snapshot` before it starts a core.
    ///
    /// # Errors
    /// [`SafetyViolation`] if entries that had been durable are missing.
    pub fn settle(mut self, applied: Index, term: Term) -> Result<Self, SafetyViolation> {
        let mut expected = self.snapshot.index;
        for entry in &self.entries {
            expected += 1;
            if entry.index != expected {
                return Err(SafetyViolation::Gap { expected, found: entry.index });
            }
        }
        let start = self.snapshot.index;
        if applied < start {
            return Err(SafetyViolation::LostEntries { known: start, last: applied });
        }
        let held = match applied - start {
            0 => Some(self.snapshot.term),
            offset => self.entries.get(offset as usize - 1).map(|entry| entry.term),
        };
        if held != Some(term) {
            self.snapshot.index = applied;
            self.snapshot.term = term;
            self.entries.clear();
        }
        let last = self.entries.last().map_or(self.snapshot.index, |entry| entry.index);
        let known = self.hard_state.commit;
        if known > last {
            return Err(SafetyViolation::LostEntries { known, last });
        }
        // The commit index is persisted lazily, but every applied entry was committed. An applied entry may also have a
        // higher term than the persisted hard state.
        self.hard_state.commit = known.max(applied);
        if self.hard_state.term < term {
            self.hard_state.term = term;
            self.hard_state.vote = 0;
        }
        self.applied = applied;
        Ok(self)
    }
}

/// A violation of Raft's safety guarantees, caused by a disk fault or a bug. The member must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SafetyViolation {
    /// The log ends before an entry that this member has acknowledged or knows to be committed.
    #[error(
        "committed entries up to index {known} should be on disk, but the log ends at index {last}: the data \
         directory was emptied, truncated or replaced by an older copy; restore the correct files"
    )]
    LostEntries {
        /// Highest index that this member must have.
        known: Index,
        /// Last index that this member actually has.
        last: Index,
    },
    /// The leader sent an entry that conflicts with a committed entry on this member.
    #[error("committed entry {index} of term {ours} would be overwritten by one of term {theirs}")]
    CommittedConflict {
        /// Index of the conflicting entry.
        index: Index,
        /// Term of this member's entry.
        ours: Term,
        /// Term of the leader's entry.
        theirs: Term,
    },
    /// Another member acts as the leader of a term that this member leads.
    #[error("two leaders in term {term}: this member and member {other}")]
    TwoLeaders {
        /// The term that has two leaders.
        term: Term,
        /// ID of the other leader.
        other: NodeId,
    },
    /// The stored entries are not consecutive.
    #[error("gap in the stored log: expected entry {expected}, found entry {found}")]
    Gap {
        /// The index that should come next.
        expected: Index,
        /// The index that was found instead.
        found: Index,
    },
}
