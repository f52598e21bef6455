//! Checks that a leader does not truncate entries that a responsive follower still needs.
//!
//! Such a follower would need a snapshot, and could not respond to its pending writes that the snapshot covers. Clients
//! rarely notice this outside a fault, so the truncation itself is checked.

use std::collections::BTreeMap;

use mettle_excuses::table;
use mettle_platform::hook::{MessageKind, MessageSummary, RaftEvent, RaftState};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment;
use crate::violation::MaybeViolation;

/// A follower that responded within this time counts as responsive. Simulated members allow four times as long.
const RESPONSIVE_NS: u64 = 500_000_000;

/// How long after late timers a leader may still act on what it saw under them (ns).
const SETTLE_NS: u64 = 2_000_000_000;
/// Maximum follower lag that is checked. This many entries of any size fit into the 128 MiB that a leader retains.
const ENTRIES: u64 = 64;

/// Each leader's view of its followers.
#[derive(Debug, Default)]
struct FollowerRetention {
    leaders: BTreeMap<Member, Leader>,
}

#[derive(Debug, Default)]
struct Leader {
    term: u64,
    /// The leader's first log index at its previous event.
    first: u64,
    /// Each follower's match index and the time of its last message (ns). The time is `None` from a rejected append
    /// until the next accepted one.
    followers: BTreeMap<u64, (u64, Option<u64>)>,
}

register!(FollowerRetention, Epoch, rank = 270);

impl Check for FollowerRetention {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Context { now_ns, member, model, .. } = *at;
        let (own, incoming) = match event {
            Event::Raft(RaftEvent::Tick(own)) => (own, None),
            Event::Raft(RaftEvent::Hears(own, incoming)) => (own, Some(*incoming)),
            _ => return None,
        };
        if own.leader != own.id || at.settings.election_ns == 0 {
            return None;
        }
        let (late, since_ns) = (Impairment::LATE_TIMERS, now_ns.saturating_sub(SETTLE_NS));
        let excuses = || {
            let time = (member, since_ns..=now_ns);
            model.excuses_rule(&table::LATE_TIMERS, late, time, checks::FOLLOWER_ENTRIES_KEPT)
        };
        // Forgetting what the leader knew is one use.
        if model.is_impaired(member, late, since_ns)
            && (!self.leaders.contains_key(&member) || excuses())
        {
            self.leaders.remove(&member);
            return None;
        }
        let leader = self.leaders.entry(member).or_default();
        if leader.term != own.term {
            *leader = Leader { term: own.term, first: own.first, ..Leader::default() };
        }
        let is_cut = own.first > leader.first;
        // A truncation exercises this check only while a responsive follower lags.
        let is_case = is_cut && leader.served(now_ns, own).any(|last| last < own.last);
        at.cases.add(checks::FOLLOWER_ENTRIES_KEPT, is_case);
        let left_behind = leader.served(now_ns, own).find(|last| last + 1 < own.first);
        leader.first = own.first;
        if let Some(incoming) = incoming.filter(|incoming| incoming.term == own.term) {
            leader.receive(now_ns, incoming);
        }
        let (accepted, first) = (left_behind?, own.first);
        let reason = format!(
            "{member} truncated its log at index {first}, although a responsive follower had acknowledged only \
             up to {accepted}"
        );
        Some((checks::FOLLOWER_ENTRIES_KEPT, reason))
    }
}

impl Leader {
    fn receive(&mut self, now_ns: u64, MessageSummary { peer, word, .. }: MessageSummary) {
        let (accepted, last_seen_ns) = self.followers.entry(peer).or_default();
        match word {
            // A response to an old append can carry an index below the match index.
            MessageKind::Accepted(index) => {
                (*accepted, *last_seen_ns) = (index.max(*accepted), Some(now_ns));
            }
            // The follower may have lost its log.
            MessageKind::Rejected(_) => *last_seen_ns = None,
            _ => *last_seen_ns = last_seen_ns.and(Some(now_ns)),
        }
    }

    /// Returns the match indexes of the responsive, barely lagging voters that needed no snapshot at the previous
    /// event.
    fn served(&self, now_ns: u64, own: &RaftState<'_>) -> impl Iterator<Item = u64> {
        self.followers.iter().filter_map(move |(id, &(accepted, last_seen_ns))| {
            let is_near = own.last <= accepted + ENTRIES && now_ns <= last_seen_ns? + RESPONSIVE_NS;
            (accepted >= self.first && is_near && own.voters.contains(id)).then_some(accepted)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::MessageKind::{Accepted, Rejected};
    use super::*;
    use crate::fixture::{FOLLOWS, Fixture, M1, M2, message};

    const LEADS: RaftState<'static> = RaftState { leader: 1, last: 30, ..FOLLOWS };

    #[test]
    fn truncation_past_a_responsive_follower_is_reported() {
        let is_found = |words: &[MessageKind], at_ns, own| {
            let mut run = Fixture::of::<FollowerRetention>();
            run.rules.settings.election_ns = 1;
            for &word in words {
                run.raft(&[RaftEvent::Hears(LEADS, message(2, 5, word))]);
            }
            run.now_ns = at_ns;
            run.raft(&[RaftEvent::Tick(own)]).contains(&checks::FOLLOWER_ENTRIES_KEPT)
        };
        let (lags, cut) = ([Accepted(10)], RaftState { first: 20, ..LEADS });
        assert!(is_found(&lags, 0, cut));
        assert!(!is_found(&[Accepted(19)], 0, cut), "the follower has the truncated entries");
        assert!(!is_found(&lags, RESPONSIVE_NS + 1, cut), "the follower is silent");
        assert!(!is_found(&lags, 0, RaftState { last: 100, ..cut }), "the log may be too large");
        assert!(!is_found(&[lags[0], Rejected(0)], 0, cut), "the follower has lost its log");
        assert!(is_found(&[Rejected(0), lags[0]], 0, cut));
        let late = [Accepted(19), Rejected(19), lags[0]];
        assert!(!is_found(&late, 0, cut), "a stale response does not lower the match index");
    }

    #[test]
    fn only_the_leaders_own_pause_excuses_a_truncation() {
        let outcome = |member, impairment| {
            let mut run = Fixture::of::<FollowerRetention>();
            run.rules.settings.election_ns = 1;
            run.raft(&[RaftEvent::Hears(LEADS, message(2, 5, Accepted(10)))]);
            run.rules.model.impair(member, impairment, 0);
            let found = run.raft(&[RaftEvent::Tick(RaftState { first: 20, ..LEADS })]);
            (found.len(), run.rules.model.excuses().of(&table::LATE_TIMERS))
        };
        assert_eq!(outcome(M1, Impairment::Stalled), (0, 1));
        assert_eq!(outcome(M2, Impairment::Stalled), (1, 0));
        assert_eq!(outcome(M1, Impairment::SlowDisk), (1, 0));
    }
}
