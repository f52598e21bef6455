//! Derives each member's [`MemberState`]s from the status that it reports.

use std::collections::BTreeMap;

use mettle_scenarios::fault::MemberState;
use mettle_server::probe::MemberStatus;

use crate::member::Member;

/// A set of states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StateSet(u32);

impl StateSet {
    pub(super) fn has(self, state: MemberState) -> bool {
        self.0 & 1 << state as u32 != 0
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }
}

#[derive(Debug, Default)]
pub(super) struct States(BTreeMap<Member, Known>);

#[derive(Debug, Default)]
struct Known {
    states: StateSet,
    /// The last term that the member led, and its last index when that term began.
    led: (u64, u64),
}

impl States {
    /// Records that a member's process starts. Returns the states that it enters.
    pub(super) fn starts(&mut self, member: Member) -> StateSet {
        let states = StateSet(1 << MemberState::Starting as u32);
        self.0.insert(member, Known { states, ..Known::default() });
        states
    }

    /// Records a member's status. Returns the states that it enters.
    pub(super) fn report(&mut self, member: Member, status: &MemberStatus) -> StateSet {
        let (known, leads) = (self.0.entry(member).or_default(), status.role == "leader");
        if leads && known.led.0 != status.term {
            known.led = (status.term, status.last);
        }
        let sends = |how: &str| status.peers.iter().any(|peer| peer.sending == how);
        let holding = [
            (MemberState::Leaderless, status.leader == 0),
            (MemberState::Candidate, status.role == "candidate"),
            (MemberState::NewLeader, leads && status.commit < known.led.1),
            (MemberState::Uncommitted, leads && status.commit < status.last),
            (MemberState::Unsynced, status.durable < status.last),
            (MemberState::Unapplied, status.applied < status.commit),
            (MemberState::Probing, sends("probe")),
            (MemberState::SendingSnapshot, sends("snapshot")),
            (MemberState::ReplacingState, status.is_beside_taken),
        ];
        let now: u32 =
            holding.iter().map(|(state, holds)| u32::from(*holds) << *state as u32).sum();
        StateSet(now & !std::mem::replace(&mut known.states.0, now))
    }

    /// Returns the states that a member was in when it last reported.
    pub(super) fn of(&self, member: Member) -> StateSet {
        self.0.get(&member).map(|known| known.states).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_new_until_it_commits_in_its_term() {
        let (mut states, m1) = (States::default(), Member::new(1));
        assert!(states.of(m1).is_empty() && states.starts(m1).has(MemberState::Starting));
        let mut entered = |term, commit, last| {
            let status = MemberStatus {
                role: "leader",
                leader: 1,
                term,
                commit,
                last,
                ..MemberStatus::default()
            };
            let entered =
                states.report(m1, &MemberStatus { durable: last, applied: commit, ..status });
            let words = MemberState::ALL.iter().filter(|it| entered.has(it.0)).map(|it| it.1);
            (words.collect::<Vec<_>>().join(" "), states.of(m1).has(MemberState::NewLeader))
        };
        assert_eq!(entered(2, 4, 6), ("new_leader uncommitted".into(), true));
        assert_eq!(entered(2, 4, 7), (String::new(), true));
        assert_eq!(entered(2, 6, 7), (String::new(), false));
        assert_eq!(entered(3, 6, 8), ("new_leader".into(), true));
    }
}
