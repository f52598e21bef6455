//! A leader spares the entries that a follower still lacks, as long as the leader hears that follower.
//!
//! A follower behind the cut needs a snapshot, and can no longer answer the writes that the snapshot holds. Clients
//! seldom see that outside a fault, so the cut itself is judged.

use std::collections::BTreeMap;

use mettle_scenarios::checks::Cases;
use mettle_scenarios::{Plan, checks};
use mettle_server::probe::{Note, Own, Talk, Word};

use super::durable::Broken;
use crate::member::Member;

/// A follower that was heard within this time is not absent. Members of a run wait four times as long.
const HEARD_NS: u64 = 500_000_000;

/// So many entries fit into the 128 MiB that a leader keeps for followers, however large the entries are.
const ENTRIES: u64 = 64;

/// What leaders know of their followers.
#[derive(Debug, Default)]
pub(super) struct Spared {
    /// Cuts are judged until this time (ns): later, members are frozen on purpose.
    until_ns: u64,
    leaders: BTreeMap<Member, Leader>,
    /// The cuts at which a follower had to be spared.
    pub(super) cases: Cases,
}

#[derive(Debug, Default)]
struct Leader {
    term: u64,
    /// Where the log began at the last look.
    first: u64,
    /// The highest entry that each follower has accepted, and when the follower was heard last (ns). A follower has no
    /// such time from a rejection to its next acceptance.
    followers: BTreeMap<u64, (u64, Option<u64>)>,
}

impl Spared {
    /// Judges nothing where a fault may make a member's time another than the observer's.
    pub(super) fn of(plan: &Plan) -> Spared {
        let until_ns = if plan.holds_up_members() { 0 } else { plan.duration_ns };
        Spared { until_ns, ..Spared::default() }
    }

    /// Takes in what happens in a member.
    pub(super) fn hear(&mut self, now_ns: u64, member: Member, talk: &Talk<'_>) -> Broken {
        let (own, heard) = match talk {
            Talk::Tick(own) => (own, None),
            Talk::Hears(own, heard) => (own, Some(*heard)),
            _ => return None,
        };
        if now_ns >= self.until_ns || own.leader != own.id {
            return None;
        }
        let leader = self.leaders.entry(member).or_default();
        if leader.term != own.term {
            *leader = Leader { term: own.term, first: own.first, ..Leader::default() };
        }
        let is_cut = own.first > leader.first;
        self.cases.add(
            checks::FOLLOWER_ENTRIES_KEPT,
            is_cut && leader.served(now_ns, own).any(|last| last < own.last),
        );
        let left_behind = leader.served(now_ns, own).find(|last| last + 1 < own.first);
        leader.first = own.first;
        if let Some(heard) = heard.filter(|heard| heard.term == own.term) {
            leader.hears(now_ns, heard);
        }
        let (accepted, first) = (left_behind?, own.first);
        let reason = format!(
            "{member} cuts its log at entry {first}; a follower that answers has accepted up to {accepted}"
        );
        Some((checks::FOLLOWER_ENTRIES_KEPT, reason))
    }
}

impl Leader {
    fn hears(&mut self, now_ns: u64, Note { peer, word, .. }: Note) {
        let (accepted, heard_ns) = self.followers.entry(peer).or_default();
        match word {
            // An answer to an old append names less than the follower has.
            Word::Accepted(index) => (*accepted, *heard_ns) = (index.max(*accepted), Some(now_ns)),
            // The follower may have lost its log.
            Word::Rejected(_) => *heard_ns = None,
            _ => *heard_ns = heard_ns.and(Some(now_ns)),
        }
    }

    /// The last entry of each voter that is near, and that the log could serve at the last look.
    fn served(&self, now_ns: u64, own: &Own<'_>) -> impl Iterator<Item = u64> {
        self.followers.iter().filter_map(move |(id, &(accepted, heard_ns))| {
            let is_near = own.last <= accepted + ENTRIES && now_ns <= heard_ns? + HEARD_NS;
            (accepted >= self.first && is_near && own.voters.contains(id)).then_some(accepted)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADS: Own<'static> = Own {
        id: 1,
        term: 5,
        leader: 1,
        first: 1,
        last: 30,
        last_term: 5,
        durable: 30,
        commit: 30,
        applied: 30,
        idle_ticks: 0,
        voters: &[1, 2, 3],
        election_ticks: 10,
        heartbeat_ticks: 1,
    };

    #[test]
    fn a_cut_behind_a_follower_that_answers_is_found() {
        let is_found = |words: &[Word], at_ns, own| {
            let mut rule = Spared { until_ns: u64::MAX, ..Spared::default() };
            for &word in words {
                rule.hear(0, Member::new(1), &Talk::Hears(LEADS, Note { peer: 2, term: 5, word }));
            }
            rule.hear(at_ns, Member::new(1), &Talk::Tick(own)).is_some()
        };
        let (lags, cut) = ([Word::Accepted(10)], Own { first: 20, ..LEADS });
        assert!(is_found(&lags, 0, cut));
        assert!(!is_found(&[Word::Accepted(19)], 0, cut), "the follower has all that is cut");
        assert!(!is_found(&lags, HEARD_NS + 1, cut), "the follower is silent");
        assert!(!is_found(&lags, 0, Own { last: 100, ..cut }), "the log may be too large");
        assert!(!is_found(&[lags[0], Word::Rejected(0)], 0, cut), "the follower has lost its log");
        assert!(is_found(&[Word::Rejected(0), lags[0]], 0, cut));
        let late = [Word::Accepted(19), Word::Rejected(19), lags[0]];
        assert!(!is_found(&late, 0, cut), "an answer to an old append takes nothing back");
    }
}
