//! Member kinds, and the duties of an arbiter: a voter that keeps the log but no keys.
//!
//! An arbiter votes and acknowledges entries like any voter, so Raft's safety argument is unchanged. It may hold the
//! only reachable copy of committed entries, and then no data member can win an election. The arbiter wins it instead,
//! replicates its log, and transfers leadership.
//!
//! An arbiter cannot send a snapshot. So the leader tells it how much of the log the data members hold, and it keeps
//! the rest.

use super::core::{Core, RoleState};
use super::types::{Held, Index, MemberKind, MessageBody, NodeId};
use crate::probe;

/// Election timeouts for which an arbiter leaves an election to the data members, unless one of them needs its log.
const DEFER_TIMEOUTS: u32 = 3;

/// The state that only an arbiter uses.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Arbiter {
    /// Whether this member has denied a pre-vote to a shorter log since it last had a leader.
    pub(super) is_needed: bool,
    pub(super) held: Held,
}

impl Core {
    /// Records the kind of this member or of a peer. `None` means a peer that has not announced one, such as one that
    /// runs an earlier release. Such a peer counts as a data member, and gets no `Durable` or `Held` messages.
    pub(crate) fn set_kind(&mut self, id: NodeId, kind: Option<MemberKind>) {
        match kind {
            Some(kind) => self.kinds.insert(id, kind),
            None => self.kinds.remove(&id),
        };
        self.recheck_transfer_target();
    }

    /// Returns the kind of member `id`.
    pub fn kind_of(&self, id: NodeId) -> MemberKind {
        self.kinds.get(&id).copied().unwrap_or_default()
    }

    /// Returns whether this member is an arbiter.
    pub fn is_arbiter(&self) -> bool {
        self.kind_of(self.config.id) == MemberKind::Arbiter
    }

    /// Returns how much of the log the data members hold, as far as this arbiter knows.
    pub(crate) fn held_by_data_members(&self) -> Held {
        self.count_held().unwrap_or(self.arbiter.held)
    }

    /// On a leader, returns the data voters whose log reaches `index`.
    pub(crate) fn copies_of(&self, index: Index) -> impl Iterator<Item = NodeId> {
        self.membership.voters.iter().copied().filter(move |id| {
            self.kind_of(*id).rules().is_copy
                && (*id == self.config.id || self.matched(*id) >= Some(index))
        })
    }

    fn count_held(&self) -> Option<Held> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        let followers = leader.progress.iter().map(|(id, follower)| (*id, follower.matched));
        let members = followers.chain([(self.config.id, self.log.stable())]);
        let data = members.filter(|(id, _)| self.kind_of(*id).rules().is_copy);
        let voters = data.clone().filter(|(id, _)| self.membership.is_voter(*id));
        let mut matched: Vec<Index> = voters.map(|(_, index)| index).collect();
        matched.sort_unstable();
        let second_highest = matched.get(matched.len().saturating_sub(2)).copied().unwrap_or(0);
        let commit = self.log.commit();
        Some(Held {
            by_all: data.map(|(_, index)| index).min().unwrap_or(0).min(commit),
            by_two: second_highest.min(commit),
        })
    }

    /// On a leader, tells each arbiter how much of the log the data members hold.
    pub(super) fn send_held(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let followers = leader.progress.keys().copied();
        let arbiters: Vec<NodeId> =
            followers.filter(|id| self.kind_of(*id) == MemberKind::Arbiter).collect();
        for to in arbiters {
            let held = self.count_held().expect("this member is the leader");
            self.send(to, MessageBody::Held(held));
        }
    }

    /// Returns the ticks by which this member defers an election.
    pub(super) fn deferral_ticks(&self) -> u32 {
        let defers = self.is_arbiter() && !self.arbiter.is_needed;
        if defers { DEFER_TIMEOUTS * self.config.election_timeout_ticks } else { 0 }
    }

    /// On an arbiter that leads, starts a leadership transfer to the most up-to-date data member.
    pub(super) fn hand_over_as_arbiter(&mut self) {
        if self.is_arbiter()
            && !self.hands_over()
            && let Some(to) = self.successor()
        {
            probe!("consensus arbiter hands over");
            self.stall.last_target = to;
            self.begin_transfer(to);
        }
    }
}
