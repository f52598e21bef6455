//! The in-memory Raft log, and the indexes that track each entry from append to apply.
//!
//! An entry is submitted to storage (*in progress*), becomes locally durable (*stable*), is *committed* by a quorum,
//! is handed to the state machine (*applying*), and is finally *applied*.
//!
//! Invariants:
//! - `start <= applied <= applying <= commit <= last`, and `stable <= in_progress <= last`.
//! - Index and term identify an entry, because all entries of a term come from one leader (Raft paper §5.3).
//! - `stable` covers only entries whose current version is on disk. Truncation removes the truncated entries from
//!   every batch in flight, even if an identical entry is appended again later.
//! - Entries at or below `commit` are never truncated.
//! - `applying` never exceeds `stable`, except through an installed snapshot, so every entry that the state machine
//!   sees survives a power loss.
//! - Batches in flight are ordered by token, and their last indexes never decrease.

use std::collections::VecDeque;

use super::types::{
    AppendToken, Entry, Index, Membership, NodeId, Payload, SafetyViolation, SnapshotMark, Stored,
    Term,
};
use crate::{planted, probe};

/// Index and term of an entry. Together they identify it across all members' logs (Log Matching, Raft paper §5.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct EntryId {
    pub(super) index: Index,
    pub(super) term: Term,
}

/// A batch submitted to storage. Once `token` is persisted, the log is durable up to `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PendingBatch {
    token: AppendToken,
    last: Index,
}

/// The in-memory Raft log. The module documentation describes its indexes and invariants.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Log {
    /// The entry that precedes the first one in `entries`.
    start: EntryId,
    entries: VecDeque<Entry>,
    /// Memory used by `entries`, in bytes.
    bytes: usize,
    commit: Index,
    applying: Index,
    applied: Index,
    in_progress: Index,
    stable: Index,
    pending_batches: VecDeque<PendingBatch>,
    /// Index up to which the state machine's state came from an installed snapshot.
    installed: Index,
}

impl Log {
    /// Creates the log from the state recovered from storage.
    pub(super) fn new(stored: Stored) -> Self {
        let start = EntryId { index: stored.snapshot.index, term: stored.snapshot.term };
        let last = start.index + stored.entries.len() as Index;
        let commit = stored.hard_state.commit.max(stored.applied);
        assert!(
            start.index <= stored.applied && commit <= last,
            "recovered log [{}, {last}] does not cover applied index {} and commit index {commit}",
            start.index,
            stored.applied,
        );
        Self {
            start,
            bytes: stored.entries.iter().map(Entry::held_bytes).sum(),
            entries: stored.entries.into(),
            commit,
            applying: stored.applied,
            applied: stored.applied,
            in_progress: last,
            stable: last,
            pending_batches: VecDeque::new(),
            installed: 0,
        }
    }

    pub(super) fn first_index(&self) -> Index {
        self.start.index + 1
    }

    pub(super) fn last_index(&self) -> Index {
        self.start.index + self.entries.len() as Index
    }

    pub(super) fn last_term(&self) -> Term {
        self.entries.back().map_or(self.start.term, |entry| entry.term)
    }

    pub(super) fn commit(&self) -> Index {
        self.commit
    }

    pub(super) fn stable(&self) -> Index {
        self.stable
    }

    /// Returns the entry at `index`, if it is in memory.
    pub(super) fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.first_index())? as usize)
    }

    /// Returns the term at `index`, which is known from `first_index() - 1` to `last_index()`.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.entry(index).map(|entry| entry.term)
    }

    /// Returns whether a log ending at (`last_index`, `last_term`) is at least as up to date (Raft paper §5.4.1).
    pub(super) fn is_covered_by(&self, last_index: Index, last_term: Term) -> bool {
        // Bug: accepts a longer log regardless of its last term.
        if planted!("vote_ignores_term") && last_index >= self.last_index() {
            return true;
        }
        (last_term, last_index) >= (self.last_term(), self.last_index())
    }

    /// Returns the last entry whose index and term are both at most those of `bound`.
    ///
    /// After a rejected append, follower and leader both use this to backtrack by whole terms (Raft paper §5.3).
    pub(super) fn last_at_or_below(&self, bound: EntryId) -> EntryId {
        let mut at = bound.index.min(self.last_index());
        while let Some(found) = self.term_at(at) {
            if found <= bound.term || at == 0 {
                return EntryId { index: at, term: found };
            }
            at -= 1;
        }
        EntryId { index: at, term: 0 }
    }

    /// Returns up to `bytes_max` bytes of entries, starting at index `from`. The first entry may exceed the limit.
    pub(super) fn slice(&self, from: Index, bytes_max: usize) -> Vec<Entry> {
        let skip = from.saturating_sub(self.first_index()) as usize;
        let skip = skip.min(self.entries.len());
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += entry.size();
            is_first || bytes <= bytes_max
        };
        self.entries.range(skip..).take_while(fits).cloned().collect()
    }

    /// Appends an entry, which must have the next index.
    pub(super) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1, "appended entry must have the next index");
        self.bytes += entry.held_bytes();
        self.entries.push_back(entry);
    }

    /// Appends entries from the leader, truncating the log at the first conflict (Raft paper §5.3). The caller has
    /// checked that the preceding entry matches.
    pub(super) fn splice(&mut self, entries: Vec<Entry>) -> Result<(), SafetyViolation> {
        let last = entries.last().map_or(Index::MAX, |entry| entry.index);
        // Bug: a delayed append truncates the entries that follow it.
        if planted!("late_append_truncates") && (self.commit..self.last_index()).contains(&last) {
            self.truncate(last + 1);
        }
        for entry in entries {
            match self.term_at(entry.index) {
                Some(ours) if ours == entry.term => {}
                Some(ours) if entry.index <= self.commit => {
                    let (index, theirs) = (entry.index, entry.term);
                    return Err(SafetyViolation::CommittedConflict { index, ours, theirs });
                }
                Some(_) => {
                    probe!("consensus conflicting entries cut");
                    self.truncate(entry.index);
                    self.push(entry);
                }
                None => self.push(entry),
            }
        }
        Ok(())
    }

    /// Removes the entries from `index` on, and lowers the durable and in-flight indexes to match.
    fn truncate(&mut self, index: Index) {
        let keep = index - 1;
        let gone = self.entries.drain((keep - self.start.index) as usize..);
        self.bytes -= gone.map(|entry| entry.held_bytes()).sum::<usize>();
        self.in_progress = self.in_progress.min(keep);
        self.stable = self.stable.min(keep);
        for batch in &mut self.pending_batches {
            batch.last = batch.last.min(keep);
        }
    }

    /// Advances the commit index and returns the newly committed entries.
    pub(super) fn commit_to(&mut self, index: Index) -> impl Iterator<Item = &Entry> {
        let from = self.commit;
        let to = index.min(self.last_index());
        self.commit = from.max(to);
        (from + 1..=to).filter_map(|index| self.entry(index))
    }

    /// Returns whether any entry has not been submitted to storage yet.
    pub(super) fn has_next_unstable(&self) -> bool {
        self.in_progress < self.last_index()
    }

    /// Returns the entries not yet submitted to storage, and marks them as in flight under `token`.
    pub(super) fn take_next_unstable(&mut self, token: AppendToken) -> Vec<Entry> {
        let entries = self.slice(self.in_progress + 1, usize::MAX);
        self.in_progress = self.last_index();
        self.pending_batches.push_back(PendingBatch { token, last: self.in_progress });
        entries
    }

    /// Marks all batches up to and including `token` as durable.
    pub(super) fn persisted(&mut self, token: AppendToken) {
        while let Some(batch) = self.pending_batches.pop_front_if(|batch| batch.token <= token) {
            self.stable = self.stable.max(batch.last);
        }
    }

    /// Returns the highest index that may be applied: it must be both committed and locally durable.
    fn appliable(&self) -> Index {
        if planted!("ack_before_durable") {
            return self.commit;
        }
        self.commit.min(self.stable)
    }

    /// Returns whether there are entries to hand to the state machine.
    pub(super) fn has_committed(&self) -> bool {
        self.applying < self.appliable()
    }

    /// Returns whether the state machine has been handed entries that it has not applied yet.
    pub(super) fn is_applying(&self) -> bool {
        self.applied < self.applying
    }

    /// Returns the committed, locally durable entries that the state machine has not been handed yet.
    pub(super) fn take_committed(&mut self) -> Vec<Entry> {
        let (from, to) = (self.applying + 1, self.appliable());
        self.applying = self.applying.max(to);
        (from..=to).filter_map(|index| self.entry(index).cloned()).collect()
    }

    /// Records that the state machine has applied all entries up to `index`.
    pub(super) fn applied(&mut self, index: Index) {
        self.applied = self.applied.max(index.min(self.applying));
    }

    /// Discards entries up to `index`, but none that is not yet applied and durable.
    pub(super) fn compact(&mut self, index: Index) {
        let index = index.min(self.applied).min(self.stable);
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= index) {
            self.start = EntryId { index: entry.index, term: entry.term };
            self.bytes -= entry.held_bytes();
        }
        // Release excess capacity left over from a temporarily long log.
        self.entries.shrink_to(4 * self.entries.len());
    }

    /// Returns the memory used by the entries, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the lowest index such that the entries after it use at most `bytes_max` bytes of memory.
    pub(super) fn place_of_tail(&self, bytes_max: usize) -> Index {
        let mut bytes = self.bytes;
        let too_many = self.entries.iter().take_while(|entry| {
            let is_over = bytes > bytes_max;
            bytes -= entry.held_bytes();
            is_over
        });
        self.start.index + too_many.count() as Index
    }

    /// Advances the applied index to an installed snapshot that matches this log. The entries are kept.
    pub(super) fn skip_to(&mut self, mark: &SnapshotMark) {
        self.applying = self.applying.max(mark.index);
        self.applied = self.applied.max(mark.index);
        self.installed = mark.index;
    }

    /// Discards all entries and restarts the log after an installed snapshot.
    pub(super) fn restart_at(&mut self, mark: &SnapshotMark) {
        self.start = EntryId { index: mark.index, term: mark.term };
        self.entries.clear();
        self.bytes = 0;
        self.commit = mark.index;
        self.applying = mark.index;
        self.applied = mark.index;
        self.in_progress = mark.index;
        self.stable = mark.index;
        self.installed = mark.index;
        for batch in &mut self.pending_batches {
            batch.last = 0;
        }
    }

    /// Returns the number of batches in flight to storage.
    pub(super) fn pending_batches(&self) -> usize {
        self.pending_batches.len()
    }

    /// Returns the index of the last entry that the state machine has applied.
    pub(super) fn applied_index(&self) -> Index {
        self.applied
    }

    /// Returns the unapplied membership changes with their indexes, newest first.
    fn memberships(&self) -> impl Iterator<Item = (Index, &Membership)> {
        let entries = self.entries.iter().rev().take_while(|entry| entry.index > self.applied);
        entries.filter_map(|entry| match &entry.payload {
            Payload::Membership { membership, .. } => Some((entry.index, &**membership)),
            Payload::Empty | Payload::Command(_) => None,
        })
    }

    /// Returns the newest unapplied membership change, if any.
    pub(super) fn last_membership(&self) -> Option<&Membership> {
        self.memberships().next().map(|(_, membership)| membership)
    }

    /// Returns the uncommitted membership change, if any. The log has at most one.
    pub(super) fn uncommitted_membership(&self) -> Option<&Membership> {
        let last = self.memberships().next();
        last.filter(|(index, _)| *index > self.commit).map(|(_, membership)| membership)
    }

    /// Returns the newest membership change that is committed but not yet applied, if any.
    pub(super) fn committed_membership(&self) -> Option<&Membership> {
        let mut committed = self.memberships().filter(|(index, _)| *index <= self.commit);
        committed.next().map(|(_, membership)| membership)
    }

    /// Returns the oldest unapplied membership that includes `id`. No leader replicates to `id` before that entry.
    pub(super) fn first_membership_of(&self, id: NodeId) -> Option<&Membership> {
        let all = self.memberships().filter(|(_, membership)| membership.everyone().contains(&id));
        all.last().map(|(_, membership)| membership)
    }

    /// Asserts the log invariants that are cheap to check.
    pub(super) fn check_invariants(&self) {
        let Log { commit, applying, applied, in_progress, stable, .. } = *self;
        let (start, last) = (self.start.index, self.last_index());
        assert!(start <= applied, "expected start {start} <= applied {applied}");
        assert!(applied <= applying, "expected applied {applied} <= applying {applying}");
        assert!(applying <= commit, "expected applying {applying} <= commit {commit}");
        assert!(commit <= last, "expected commit {commit} <= last {last}");
        assert!(start <= stable, "expected start {start} <= stable {stable}");
        assert!(stable <= in_progress, "expected stable {stable} <= in progress {in_progress}");
        assert!(in_progress <= last, "expected in progress {in_progress} <= last {last}");
        let durable = stable.max(self.installed);
        // Disables the assertion, so that the simulator's checkers have to find the bug.
        let durable = if planted!("ack_before_durable") { applying } else { durable };
        assert!(
            applying <= durable,
            "expected applying {applying} <= stable {stable} or installed snapshot index {}",
            self.installed
        );
        for (batch, next) in self.pending_batches.iter().zip(self.pending_batches.iter().skip(1)) {
            assert!(batch.token < next.token, "batch tokens out of order: {batch:?}, {next:?}");
            assert!(batch.last <= next.last, "{batch:?} ends after the next batch {next:?}");
        }
        let pending = self.pending_batches.back().map_or(0, |batch| batch.last);
        assert!(
            pending <= in_progress,
            "expected last batch's end {pending} <= in progress {in_progress}"
        );
    }

    /// Asserts that at most one membership change is uncommitted (Raft thesis §4.1).
    pub(super) fn check_changes(&self) {
        let memberships = self.memberships().map(|(index, _)| index);
        let open: Vec<Index> = memberships.take_while(|index| *index > self.commit).collect();
        assert!(
            open.len() <= 1,
            "more than one uncommitted membership change, at indexes {open:?}"
        );
    }

    /// Scans the whole log and asserts that indexes are consecutive, terms never decrease, and the byte count is right.
    pub(super) fn scan_entries(&self) {
        let bytes: usize = self.entries.iter().map(Entry::held_bytes).sum();
        assert_eq!(self.bytes, bytes, "tracked log size differs from the sum of its entries");
        let mut before = self.start;
        for entry in &self.entries {
            let EntryId { index, term } = before;
            assert_eq!(entry.index, index + 1, "gap in the log after entry {index}");
            // Disables the assertion, so that the simulator's checkers have to find the bug.
            let term = if planted!("append_ignores_previous_entry") { 0 } else { term };
            assert!(
                term <= entry.term,
                "term decreases in the log: entry {} of term {} follows one of term {term}",
                entry.index,
                entry.term
            );
            before = EntryId { index: entry.index, term: entry.term };
        }
    }
}

#[cfg(test)]
mod tests;
