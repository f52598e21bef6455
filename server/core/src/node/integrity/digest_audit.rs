//! Detects diverged state machines by comparing state digests through the Raft log.
//!
//! The leader periodically proposes a `DigestReport`: its state digest at a log index. A member with a different digest
//! there proposes its own, then so does every member with a digest for that index. One that differs from a quorum is
//! corrupt, and replaces its store with a peer's without operator action.
//!
//! Only voters count toward the quorum: a learner's store is often a copy of the leader's, including any corruption.
//!
//! If voters differ and no quorum agrees, no repair is possible. That result is final once all voters have published
//! their digests, or after [`DISPUTE_TICKS`].

use std::collections::BTreeMap;

use crate::command::DigestReport;
use crate::consensus::types::{Index, NodeId};

/// Maximum number of log indexes whose published digests are kept, in addition to the one being processed.
const ENTRIES_MAX: usize = 16;

/// Heartbeat intervals to wait for the remaining voters' digests after a mismatch: 5 s by default.
const DISPUTE_TICKS: u32 = 50;

/// The state digests that members have published, by log index.
pub(crate) struct Audit {
    own: NodeId,
    heard: BTreeMap<Index, BTreeMap<NodeId, u64>>,
    /// The last index for which this member started a comparison.
    said: Index,
    /// Indexes at which voters' digests differ and no quorum agrees yet, each with the ticks until its timeout.
    disputes: BTreeMap<Index, u32>,
}

/// The action to take after a published digest is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// No action is needed.
    Nothing,
    /// The digests differ: this member must publish its own.
    Disagree(DigestReport),
    /// A quorum agrees on a digest that differs from this member's.
    Wrong {
        /// The log index of the digests.
        index: Index,
    },
}

impl Audit {
    /// Creates the audit for member `own`.
    pub(crate) fn new(own: NodeId) -> Audit {
        Audit { own, heard: BTreeMap::new(), said: 0, disputes: BTreeMap::new() }
    }

    /// Returns the report that the leader should publish for `newest`, its latest digest, unless it already did.
    pub(crate) fn begin(&mut self, newest: Option<(Index, u64)>) -> Option<DigestReport> {
        let (index, digest) = newest.filter(|(index, _)| *index > self.said)?;
        self.said = index;
        Some(DigestReport::after(self.own, index, digest))
    }

    /// Records an applied digest report. `digest` is this member's own digest at the same index, if known.
    pub(crate) fn record(
        &mut self,
        said: DigestReport,
        digest: Option<u64>,
        voters: &[NodeId],
    ) -> Finding {
        let index = said.entry();
        while self.heard.len() > ENTRIES_MAX {
            self.heard.pop_first();
        }
        let heard = self.heard.entry(index).or_default();
        heard.insert(said.member, said.digest);
        if agreed(heard, voters).is_some() {
            self.disputes.retain(|disputed, _| *disputed > index);
        } else if voters.iter().all(|voter| heard.contains_key(voter)) {
            self.disputes.remove(&index);
        } else if digest.is_some() && is_disputed(heard, voters) {
            // A member without its own digest started after that index and may have missed reports.
            self.disputes.entry(index).or_insert(DISPUTE_TICKS);
        }
        let Some(own) = digest else { return Finding::Nothing };
        let differ = heard.values().any(|other| *other != own);
        if agreed(heard, voters).is_some_and(|agreed| agreed != own) {
            Finding::Wrong { index }
        } else if differ && !heard.contains_key(&self.own) {
            Finding::Disagree(DigestReport::after(self.own, index, own))
        } else {
            Finding::Nothing
        }
    }

    /// Returns whether all voters have published a digest for `index` and no quorum agrees.
    pub(crate) fn is_undecided(&self, index: Index, voters: &[NodeId]) -> bool {
        self.heard.get(&index).is_some_and(|heard| {
            voters.iter().all(|voter| heard.contains_key(voter)) && agreed(heard, voters).is_none()
        })
    }

    /// Advances the timeouts by one heartbeat interval. Returns an index whose mismatch has just timed out.
    pub(crate) fn tick(&mut self, voters: &[NodeId]) -> Option<Index> {
        let mut timed_out = None;
        self.disputes.retain(|index, ticks| {
            *ticks -= 1;
            // The voters may have changed meanwhile.
            if *ticks == 0 && self.heard.get(index).is_none_or(|heard| is_disputed(heard, voters)) {
                timed_out = Some(*index);
            }
            *ticks > 0
        });
        timed_out
    }
}

/// Returns whether voters have published different digests and no quorum agrees.
fn is_disputed(heard: &BTreeMap<NodeId, u64>, voters: &[NodeId]) -> bool {
    let mut digests = voters.iter().filter_map(|voter| heard.get(voter));
    let first = digests.next();
    digests.any(|digest| Some(digest) != first) && agreed(heard, voters).is_none()
}

/// Returns the digest that a quorum of voters has published, if any.
fn agreed(heard: &BTreeMap<NodeId, u64>, voters: &[NodeId]) -> Option<u64> {
    let digests = || voters.iter().filter_map(|voter| heard.get(voter).copied());
    digests().find(|digest| digests().filter(|other| other == digest).count() > voters.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Body, LeaseGrant};
    use crate::limits::StoreLimits;
    use crate::mvcc::Store;
    use crate::mvcc::tests::checkpoints::store_after;

    const THREE: &[NodeId] = &[1, 2, 3];

    /// Returns a store at applied index 64 with one lease and no keys.
    fn with_lease(ttl: i64) -> Store {
        store_after(StoreLimits::default(), vec![Body::LeaseGrant(LeaseGrant { id: 7, ttl })]).0
    }

    /// Compares these digests at index 64, one per member. Returns the members that find themselves corrupt.
    fn outcome(digests: &[u64]) -> Vec<NodeId> {
        outcome_among(digests, &(1..=digests.len() as NodeId).collect::<Vec<_>>())
    }

    /// Like `outcome`, with an explicit set of voters.
    fn outcome_among(digests: &[u64], voters: &[NodeId]) -> Vec<NodeId> {
        let mut members: Vec<(Audit, u64)> =
            (1..).zip(digests).map(|(id, digest)| (Audit::new(id), *digest)).collect();
        let (leader, digest) = &mut members[0];
        let mut log: Vec<DigestReport> = leader.begin(Some((64, *digest))).into_iter().collect();
        assert_eq!(leader.begin(Some((64, *digest))), None, "a digest is published only once");
        let mut wrong = Vec::new();
        for at in 0.. {
            let Some(said) = log.get(at).copied() else { break };
            for (audit, digest) in &mut members {
                match audit.record(said, Some(*digest), voters) {
                    Finding::Nothing => {}
                    Finding::Disagree(statement) => log.push(statement),
                    Finding::Wrong { index } => {
                        assert_eq!(index, 64);
                        wrong.push(audit.own);
                    }
                }
            }
        }
        wrong.sort_unstable();
        wrong.dedup();
        wrong
    }

    #[test]
    fn a_member_that_differs_from_a_quorum_detects_it() {
        assert_eq!(outcome(&[7, 7, 7]), [0; 0]);
        assert_eq!(outcome(&[7, 8, 7]), [2]);
        assert_eq!(outcome(&[8, 7, 7]), [1], "the leader can be the corrupt member");
        assert_eq!(outcome(&[7, 8, 7, 9, 7]), [2, 4]);
        assert_eq!(outcome(&[7, 8]), [0; 0], "two differing members have no quorum");
        assert_eq!(outcome(&[7, 8, 9]), [0; 0]);
        assert_eq!(outcome(&[7]), [0; 0]);
    }

    #[test]
    fn a_damaged_leader_and_its_learner_do_not_outvote_the_others() {
        assert_eq!(outcome_among(&[8, 7, 7, 8], THREE), [1, 4]);
    }

    #[test]
    fn no_timeout_is_needed_once_all_voters_have_published() {
        let is_undecided = |digests: &[u64], voters: &[NodeId]| {
            let mut audit = Audit::new(1);
            for (member, digest) in (1..).zip(digests) {
                audit.record(DigestReport::after(member, 64, *digest), None, voters);
            }
            audit.is_undecided(64, voters)
        };
        assert!(is_undecided(&[7, 8], &[1, 2]) && is_undecided(&[7, 8, 9], &[1, 2, 3]));
        assert!(!is_undecided(&[7, 8, 7], &[1, 2, 3]) && !is_undecided(&[7], &[1]));
        assert!(!is_undecided(&[7, 8, 9], &[1, 2, 4]), "member 3 is a learner");
    }

    /// Returns the audit of member 1, with digest `own`, after it applied `(member, index, digest)` reports.
    fn having_heard(own: Option<u64>, statements: &[(NodeId, Index, u64)]) -> Audit {
        let mut audit = Audit::new(1);
        for &(member, index, digest) in statements {
            audit.record(DigestReport::after(member, index, digest), own, THREE);
        }
        audit
    }

    /// Returns the `(tick, index)` of each mismatch that times out.
    fn timeouts(mut audit: Audit, voters: &[NodeId]) -> Vec<(u32, Index)> {
        (1..=3 * DISPUTE_TICKS).filter_map(|tick| Some((tick, audit.tick(voters)?))).collect()
    }

    #[test]
    fn a_dispute_times_out_once_without_the_missing_voter() {
        let audit = having_heard(Some(7), &[(1, 64, 7), (2, 64, 8)]);
        assert!(!audit.is_undecided(64, THREE));
        assert_eq!(timeouts(audit, THREE), [(DISPUTE_TICKS, 64)]);
    }

    #[test]
    fn only_an_open_dispute_among_voters_times_out() {
        for (why, statements) in [
            ("only the leader has published a digest", vec![(1, 64, 7)]),
            ("member 4 is a learner", vec![(1, 64, 7), (4, 64, 8)]),
            ("a quorum agrees", vec![(1, 64, 7), (2, 64, 8), (3, 64, 7)]),
            ("a quorum agrees later", vec![(1, 64, 7), (2, 64, 8), (1, 128, 7), (3, 128, 7)]),
            ("all voters have published a digest", vec![(1, 64, 7), (2, 64, 8), (3, 64, 9)]),
        ] {
            assert!(timeouts(having_heard(Some(7), &statements), THREE).is_empty(), "{why}");
        }
        let removed = having_heard(Some(7), &[(1, 64, 7), (2, 64, 8)]);
        assert!(timeouts(removed, &[1, 3]).is_empty(), "member 2 was removed");
    }

    #[test]
    fn a_member_that_may_have_missed_statements_starts_no_timeout() {
        assert!(timeouts(having_heard(None, &[(2, 64, 8), (3, 64, 7)]), THREE).is_empty());
    }

    #[test]
    fn a_member_without_a_digest_publishes_nothing() {
        let mut audit = Audit::new(1);
        let said = |member| DigestReport::after(member, 64, member);
        assert_eq!(audit.record(said(2), None, THREE), Finding::Nothing);
        assert_eq!(audit.record(said(3), None, THREE), Finding::Nothing);
        assert_eq!(audit.begin(None), None);
    }

    #[test]
    fn a_member_with_another_lease_is_found() {
        let digests = [10, 11, 10].map(|ttl| with_lease(ttl).digest_after(64).unwrap());
        assert_eq!(outcome(&digests), [2]);
    }

    #[test]
    fn a_quorum_on_the_previous_release_is_ignored() {
        let (store, mut audit) = (with_lease(10), Audit::new(1));
        let other = !store.digest_after(64).unwrap();
        let mut record =
            |said: DigestReport| audit.record(said, store.digest_after(said.entry()), THREE);
        for member in [2, 3] {
            assert_eq!(record(DigestReport { member, index: 64, digest: other }), Finding::Nothing);
        }
        // The old release's reports are still ignored when a current member publishes the same digest.
        assert!(matches!(record(DigestReport::after(2, 64, other)), Finding::Disagree(_)));
    }

    /// The previous release has digests at the same indexes, and looks them up by the raw `index` field.
    #[test]
    fn the_previous_release_ignores_current_statements() {
        let store = with_lease(10);
        let newest = store.newest_digest();
        let begun = Audit::new(1).begin(newest).unwrap();
        let Finding::Disagree(answer) = Audit::new(2).record(begun, Some(!begun.digest), THREE)
        else {
            panic!("a member with a different digest must publish it")
        };
        for said in [begun, answer] {
            assert!(!said.index.is_multiple_of(64), "{said:?}");
            assert_eq!(store.digest_after(said.entry()), Some(begun.digest));
        }
    }

    #[test]
    fn statements_without_a_digest_to_compare_do_not_pile_up() {
        let mut audit = Audit::new(1);
        for round in 1..100 {
            audit.record(DigestReport { member: 2, index: 64 * round, digest: 7 }, None, THREE);
        }
        assert_eq!(audit.heard.len(), ENTRIES_MAX + 1);
    }
}
