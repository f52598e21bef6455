//! Derives a member's [`MemberState`]s from the status that it reports.

use mettle_platform::hook::MemberStatus;
use mettle_scenarios::fault::MemberState;

/// A set of states.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateSet(u32);

impl StateSet {
    pub(crate) fn has(self, state: MemberState) -> bool {
        self.0 & 1 << state as u32 != 0
    }
}

#[derive(Debug, Default)]
pub(crate) struct States {
    /// The states that the member was in when it last reported.
    pub(crate) current: StateSet,
    /// The last term that the member led, and its last index when that term began.
    led: (u64, u64),
}

impl States {
    /// Records that a member's process starts. Returns the states that it enters.
    pub(crate) fn starts(&mut self) -> StateSet {
        *self = States { current: StateSet(1 << MemberState::Starting as u32), led: (0, 0) };
        self.current
    }

    /// Records a member's status. Returns the states that it enters.
    pub(crate) fn report(&mut self, status: &MemberStatus) -> StateSet {
        let leads = status.role == "leader";
        if leads && self.led.0 != status.term {
            self.led = (status.term, status.last);
        }
        let sends = |how: &str| status.peers.iter().any(|peer| peer.sending == how);
        let holding = [
            (MemberState::Leaderless, status.leader == 0),
            (MemberState::Candidate, status.role == "candidate"),
            (MemberState::NewLeader, leads && status.commit < self.led.1),
            (MemberState::Uncommitted, leads && status.commit < status.last),
            (MemberState::Unsynced, status.durable < status.last),
            (MemberState::Unapplied, status.applied < status.commit),
            (MemberState::Probing, sends("probe")),
            (MemberState::SendingSnapshot, sends("snapshot")),
            (MemberState::ReplacingState, status.is_beside_taken),
        ];
        let now: u32 =
            holding.iter().map(|(state, holds)| u32::from(*holds) << *state as u32).sum();
        StateSet(now & !std::mem::replace(&mut self.current.0, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_new_until_it_commits_in_its_term() {
        let mut states = States::default();
        let leader = MemberStatus { role: "leader", leader: 1, ..MemberStatus::default() };
        assert!(states.current == StateSet(0) && states.starts().has(MemberState::Starting));
        let mut entered = |term, commit, last| {
            let status = MemberStatus { term, commit, last, ..leader.clone() };
            let entered = states.report(&MemberStatus { durable: last, applied: commit, ..status });
            let words = MemberState::ALL.iter().filter(|it| entered.has(it.0)).map(|it| it.1);
            (words.collect::<Vec<_>>().join(" "), states.current.has(MemberState::NewLeader))
        };
        assert_eq!(entered(2, 4, 6), ("new_leader uncommitted".into(), true));
        assert_eq!(entered(2, 4, 7), (String::new(), true));
        assert_eq!(entered(2, 6, 7), (String::new(), false));
        assert_eq!(entered(3, 6, 8), ("new_leader".into(), true));
    }
}
