//! The members compare their states through the log: one that differs from a quorum knows it.
//!
//! Every so often the leader says what its state adds up to after an entry. A member whose own state adds up to
//! something else says so, and then everybody who can does. Whoever finds a quorum in agreement against
//! itself has a wrong state, takes another member's, and nobody has to act.
//!
//! Only voters make a quorum. A learner's state is often a copy of the leader's, damage included.
//!
//! If voters differ and no quorum agrees, no repair is possible. That is final once all voters have spoken, or after
//! [`DISPUTE_TICKS`].

use std::collections::BTreeMap;

use crate::command::Statement;
use crate::consensus::types::{Index, NodeId};

/// Entries of which statements are remembered, beside the one that is spoken of.
const ENTRIES_MAX: usize = 16;

/// Heartbeat intervals for which voters that differ wait for the digests of the remaining voters: 5 s by default.
const DISPUTE_TICKS: u32 = 50;

/// What members said of their states.
pub(super) struct Audit {
    own: NodeId,
    heard: BTreeMap<Index, BTreeMap<NodeId, u64>>,
    /// The last entry of which this member has said something by itself.
    said: Index,
    /// Entries after which voters differ without a quorum, each with the ticks until its timeout.
    disputes: BTreeMap<Index, u32>,
}

/// What follows from a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// As far as this member can tell, all is well.
    Nothing,
    /// The members disagree: this one is to say what it has.
    Speak(Statement),
    /// A quorum agrees, and this member has something else.
    Wrong {
        /// After this entry.
        index: Index,
    },
}

impl Audit {
    /// For the member `own`.
    pub(super) fn new(own: NodeId) -> Audit {
        Audit { own, heard: BTreeMap::new(), said: 0, disputes: BTreeMap::new() }
    }

    /// What a leader is to say now, if there is news: `newest` is the last entry with a digest.
    pub(super) fn begin(&mut self, newest: Option<(Index, u64)>) -> Option<Statement> {
        let (index, digest) = newest.filter(|(index, _)| *index > self.said)?;
        self.said = index;
        Some(Statement::after(self.own, index, digest))
    }

    /// A statement was applied; `digest` is this member's own after the same entry, if known.
    pub(super) fn hear(
        &mut self,
        said: Statement,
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
            // Without its own digest the member started after the entry, and may have missed statements.
            self.disputes.entry(index).or_insert(DISPUTE_TICKS);
        }
        let Some(own) = digest else { return Finding::Nothing };
        let differ = heard.values().any(|other| *other != own);
        if agreed(heard, voters).is_some_and(|agreed| agreed != own) {
            Finding::Wrong { index }
        } else if differ && !heard.contains_key(&self.own) {
            Finding::Speak(Statement::after(self.own, index, own))
        } else {
            Finding::Nothing
        }
    }

    /// Whether all voters have spoken of an entry, and no quorum of them agrees.
    pub(super) fn is_undecided(&self, index: Index, voters: &[NodeId]) -> bool {
        self.heard.get(&index).is_some_and(|heard| {
            voters.iter().all(|voter| heard.contains_key(voter)) && agreed(heard, voters).is_none()
        })
    }

    /// A heartbeat interval has passed. Returns an entry whose dispute has timed out, once.
    pub(super) fn tick(&mut self, voters: &[NodeId]) -> Option<Index> {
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

/// Whether voters have stated different digests, and no quorum agrees.
fn is_disputed(heard: &BTreeMap<NodeId, u64>, voters: &[NodeId]) -> bool {
    let mut digests = voters.iter().filter_map(|voter| heard.get(voter));
    let first = digests.next();
    digests.any(|digest| Some(digest) != first) && agreed(heard, voters).is_none()
}

/// The digest that a quorum of the voters has said.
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

    /// A store at entry 64 that has one lease and no record.
    fn with_lease(ttl: i64) -> Store {
        store_after(StoreLimits::default(), vec![Body::LeaseGrant(LeaseGrant { id: 7, ttl })]).0
    }

    /// Members that all hear everything that is said; each knows its digest after entry 64.
    fn outcome(digests: &[u64]) -> Vec<NodeId> {
        outcome_among(digests, &(1..=digests.len() as NodeId).collect::<Vec<_>>())
    }

    /// The same where only some members vote.
    fn outcome_among(digests: &[u64], voters: &[NodeId]) -> Vec<NodeId> {
        let mut members: Vec<(Audit, u64)> =
            (1..).zip(digests).map(|(id, digest)| (Audit::new(id), *digest)).collect();
        let (leader, digest) = &mut members[0];
        let mut log: Vec<Statement> = leader.begin(Some((64, *digest))).into_iter().collect();
        assert_eq!(leader.begin(Some((64, *digest))), None, "it was said");
        let mut wrong = Vec::new();
        for at in 0.. {
            let Some(said) = log.get(at).copied() else { break };
            for (audit, digest) in &mut members {
                match audit.hear(said, Some(*digest), voters) {
                    Finding::Nothing => {}
                    Finding::Speak(statement) => log.push(statement),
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
    fn whoever_differs_from_a_quorum_knows_it() {
        assert_eq!(outcome(&[7, 7, 7]), [0; 0]);
        assert_eq!(outcome(&[7, 8, 7]), [2]);
        assert_eq!(outcome(&[8, 7, 7]), [1], "the leader itself");
        assert_eq!(outcome(&[7, 8, 7, 9, 7]), [2, 4]);
        assert_eq!(outcome(&[7, 8]), [0; 0], "nobody can tell who is right");
        assert_eq!(outcome(&[7, 8, 9]), [0; 0]);
        assert_eq!(outcome(&[7]), [0; 0]);
    }

    #[test]
    fn a_damaged_leader_and_its_learner_do_not_outvote_the_others() {
        assert_eq!(outcome_among(&[8, 7, 7, 8], THREE), [1, 4]);
    }

    #[test]
    fn no_timeout_is_needed_once_all_voters_have_spoken() {
        let is_undecided = |digests: &[u64], voters: &[NodeId]| {
            let mut audit = Audit::new(1);
            for (member, digest) in (1..).zip(digests) {
                audit.hear(Statement::after(member, 64, *digest), None, voters);
            }
            audit.is_undecided(64, voters)
        };
        assert!(is_undecided(&[7, 8], &[1, 2]) && is_undecided(&[7, 8, 9], &[1, 2, 3]));
        assert!(!is_undecided(&[7, 8, 7], &[1, 2, 3]) && !is_undecided(&[7], &[1]));
        assert!(!is_undecided(&[7, 8, 9], &[1, 2, 4]), "member 3 is a learner");
    }

    /// Member 1, whose own digest is `own`, after statements of the form (member, entry, digest).
    fn having_heard(own: Option<u64>, statements: &[(NodeId, Index, u64)]) -> Audit {
        let mut audit = Audit::new(1);
        for &(member, index, digest) in statements {
            audit.hear(Statement::after(member, index, digest), own, THREE);
        }
        audit
    }

    /// The ticks at which a dispute times out, each with its entry.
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
            ("only the leader speaks", vec![(1, 64, 7)]),
            ("member 4 is a learner", vec![(1, 64, 7), (4, 64, 8)]),
            ("a quorum agrees", vec![(1, 64, 7), (2, 64, 8), (3, 64, 7)]),
            ("a quorum agrees later", vec![(1, 64, 7), (2, 64, 8), (1, 128, 7), (3, 128, 7)]),
            ("all voters have spoken", vec![(1, 64, 7), (2, 64, 8), (3, 64, 9)]),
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
    fn without_a_digest_of_its_own_a_member_says_nothing() {
        let mut audit = Audit::new(1);
        let said = |member| Statement::after(member, 64, member);
        assert_eq!(audit.hear(said(2), None, THREE), Finding::Nothing);
        assert_eq!(audit.hear(said(3), None, THREE), Finding::Nothing);
        assert_eq!(audit.begin(None), None);
    }

    #[test]
    fn a_member_with_another_lease_is_found() {
        let digests = [10, 11, 10].map(|ttl| with_lease(ttl).digest_after(64).unwrap());
        assert_eq!(outcome(&digests), [2]);
    }

    #[test]
    fn a_quorum_of_the_program_before_is_ignored() {
        let (store, mut audit) = (with_lease(10), Audit::new(1));
        let other = !store.digest_after(64).unwrap();
        let mut hear = |said: Statement| audit.hear(said, store.digest_after(said.entry()), THREE);
        for member in [2, 3] {
            assert_eq!(hear(Statement { member, index: 64, digest: other }), Finding::Nothing);
        }
        // Nor do their words count when somebody of this program says the same.
        assert!(matches!(hear(Statement::after(2, 64, other)), Finding::Speak(_)));
    }

    /// That program has digests after the same entries, and looks one up by `index` as it stands.
    #[test]
    fn the_program_before_has_no_digest_for_what_this_one_says() {
        let store = with_lease(10);
        let newest = store.newest_digest();
        let begun = Audit::new(1).begin(newest).unwrap();
        let Finding::Speak(answer) = Audit::new(2).hear(begun, Some(!begun.digest), THREE) else {
            panic!("it differs, and says so")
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
            audit.hear(Statement { member: 2, index: 64 * round, digest: 7 }, None, THREE);
        }
        assert_eq!(audit.heard.len(), ENTRIES_MAX + 1);
    }
}
