//! Compares the logs of two members by their [`Lineage`], without reading the entries.

use serde::{Deserialize, Serialize};

use crate::command::{LeaderTerm, Lineage};
use crate::consensus::types::{Index, Term};
use crate::planted;

/// A log position, ordered as Raft compares candidates' logs: by term, then by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The entry's term.
    pub term: Term,
    /// The entry's index.
    pub index: Index,
}

/// A summary of a member's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Identifies the initial store and each leader's term, as of the log's last lineage marker, committed or not.
    pub lineage: Lineage,
    /// The last entry that is known to be committed.
    pub committed: Position,
    /// The last entry.
    pub last: Position,
}

impl History {
    pub(crate) fn committed_tenures(&self) -> impl Iterator<Item = &LeaderTerm> {
        self.lineage.tenures.iter().filter(|tenure| tenure.index <= self.committed.index)
    }

    /// Returns whether the logs agree trivially: one is empty, or both have the same last lineage marker.
    fn trivially_agrees(&self, other: &History) -> bool {
        let last = self.lineage.tenures.last();
        self.last.index == 0
            || other.last.index == 0
            || last.is_some() && last == other.lineage.tenures.last()
    }

    /// Returns whether the two logs belong to diverged histories, in which case neither may overwrite the other.
    pub fn is_forked_from(&self, other: &History) -> bool {
        if self.trivially_agrees(other) {
            return false;
        }
        let both = self.committed.index.min(other.committed.index);
        let disagrees = |one: &Lineage, two: &Lineage| {
            one.tenures.iter().any(|tenure| {
                let has_rival = two.tenures.iter().any(|it| it.term == tenure.term && it != tenure);
                has_rival || tenure.index <= both && two.lacks(tenure)
            })
        };
        let roots = self.committed_tenures().next().zip(other.committed_tenures().next());
        self.lineage.began_otherwise(&other.lineage)
            || roots.is_some_and(|(own, theirs)| own != theirs)
            || disagrees(&self.lineage, &other.lineage)
            || disagrees(&other.lineage, &self.lineage)
    }

    /// Returns whether `other` lacks an entry committed here, although its log continues past it. That member must not
    /// lead or receive a vote. A leader that never committed anything can be in this state without a fork.
    pub fn overrules(&self, other: &History) -> bool {
        if self.trivially_agrees(other) {
            return false;
        }
        let theirs = &other.lineage;
        let latest_term = theirs.tenures.last().map_or(0, |tenure| tenure.term);
        let is_foreign = |tenure: &LeaderTerm| {
            tenure.index <= self.committed.index && self.lineage.lacks(tenure)
        };
        // Raft itself rejects a log that ends in an earlier term.
        latest_term >= self.committed.term
            && (theirs.tenures.iter().any(is_foreign)
                || self
                    .committed_tenures()
                    .any(|tenure| tenure.term < latest_term && theirs.lacks(tenure)))
    }

    /// Returns whether this log has a committed entry from a later term than any in `other`. If so, what that member
    /// remembers about its peers is stale.
    pub(crate) fn is_ahead_of(&self, other: &History) -> bool {
        self.committed_tenures().any(|tenure| tenure.term > other.last.term)
            && !self.is_forked_from(other)
    }

    /// Returns whether this log began differently from `other`, so that its member ignores a removal recorded there.
    pub fn ignores_removal_by(&self, other: &Lineage) -> bool {
        if planted!("forced_restore_ignores_old_cluster") {
            return false;
        }
        let roots = self.committed_tenures().next().zip(other.tenures.first());
        let roots = if planted!("forced_member_ignores_empty_quorum") { None } else { roots };
        (self.lineage.began_otherwise(other) || roots.is_some_and(|(own, theirs)| own != theirs))
            && !other.was_forced_from(&self.lineage)
    }

    /// Returns whether the log starts from a restored snapshot and no leader has committed anything since.
    pub fn is_fresh_restore(&self) -> bool {
        self.lineage.is_restored() && self.committed_tenures().next().is_none()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds a history from lineage markers given as (term, index, nonce), committed up to `commit`.
    pub(crate) fn history(markers: &[(Term, Index, u64)], commit: Index) -> History {
        let tenure = |&(term, index, nonce)| LeaderTerm { term, index, nonce, is_forced: false };
        let lineage = Lineage {
            origin: Lineage::EMPTY,
            tenures: markers.iter().map(tenure).collect(),
            forgotten: 0,
        };
        let at = |index| Position {
            term: markers.iter().rfind(|it| it.1 <= index).map_or(1, |it| it.0),
            index,
        };
        let last = at(commit.max(markers.last().map_or(0, |it| it.1)));
        History { lineage, committed: at(commit), last }
    }

    const ROOT: (Term, Index, u64) = (1, 2, 11);

    #[test]
    fn a_forced_member_cannot_remove_peers_whose_logs_began_differently() {
        let forced = |markers: &[(Term, Index, u64)], origin| {
            let mut lineage = Lineage { origin, ..history(markers, 50).lineage };
            lineage.tenures.push(LeaderTerm { term: 3, index: 51, nonce: 33, is_forced: true });
            lineage
        };
        let old = history(&[ROOT], 90);
        assert!(old.ignores_removal_by(&forced(&[], 99)));
        assert!(old.ignores_removal_by(&forced(&[(1, 2, 12)], Lineage::EMPTY)));
        assert!(!old.ignores_removal_by(&forced(&[], Lineage::EMPTY)));
        assert!(!old.ignores_removal_by(&forced(&[ROOT], Lineage::EMPTY)));
        assert!(!old.ignores_removal_by(&old.lineage));
    }

    #[test]
    fn a_log_that_lags_or_has_an_uncommitted_tail_is_of_the_same_history() {
        let ahead = history(&[ROOT, (3, 51, 33)], 90);
        for behind in [history(&[], 0), history(&[ROOT], 40), history(&[ROOT, (2, 52, 22)], 50)] {
            assert!(!ahead.is_forked_from(&behind) && !behind.is_forked_from(&ahead));
            assert!(
                ahead.is_ahead_of(&behind)
                    && !behind.overrules(&ahead)
                    && !ahead.overrules(&behind)
            );
        }
    }

    #[test]
    fn two_restores_of_one_snapshot_are_forked_though_their_terms_are_equal() {
        assert!(history(&[(2, 3, 7)], 9).is_forked_from(&history(&[(2, 3, 8)], 1)));
        assert!(history(&[(2, 3, 7)], 9).is_forked_from(&history(&[(5, 20, 8)], 20)));
    }

    #[test]
    fn other_snapshots_are_forked_before_any_election() {
        let mut restored = history(&[], 1);
        restored.lineage.origin = 99;
        assert!(restored.is_fresh_restore() && restored.is_forked_from(&history(&[], 1)));
        assert!(!restored.is_forked_from(&history(&[], 0)));
    }

    #[test]
    fn a_leader_elected_from_old_copies_cannot_replace_committed_entries() {
        let survivor = history(&[ROOT], 90);
        let elected = history(&[ROOT, (2, 52, 22)], 50);
        assert!(survivor.overrules(&elected) && !survivor.is_forked_from(&elected));
        assert!(survivor.is_forked_from(&history(&[ROOT, (2, 52, 22)], 52)));
    }
}
