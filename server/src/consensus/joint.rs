//! Joint consensus: several voters change at once, by way of a membership that needs the old majority and the new.
//!
//! The leader writes three entries, each when the one before is committed:
//!
//! 1. The *joint* membership. The old majority commits it, and it is in force from its commit, as any change is.
//! 2. An empty entry, the *barrier*. Both majorities commit it, and whoever holds it knows the joint membership
//!    committed. So a member that still goes by the old voters lacks the barrier, and finds no majority among them.
//!    The first entry of a leader that finds itself in a joint membership is such a barrier.
//! 3. The new membership, the *exit*. It has no command. The new majority decides at a member as soon as the log of
//!    that member holds the exit.
//!
//! The exit cannot wait for its commit. An outgoing voter stops for good when it applies the exit. The new voters may
//! not have heard of that commit, and would wait for the old majority for ever. The barrier makes the early exit
//! safe: without it the old voters and the new could each elect a leader of one term.
//!
//! An outgoing voter stays a member until the exit is committed: it gets entries, votes and may lead. A leader that
//! has no vote after that hands over, and steps down if nobody takes the office.
//!
//! # Source
//! Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", section 6. There every membership is
//! in force from its append, and no barrier is needed.

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::log::Log;
use super::types::{Membership, Payload};

impl Membership {
    /// Whether two majorities decide together.
    pub(super) fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// The joint membership that leads from this one to `wanted`.
    pub(super) fn joint_with(&self, wanted: Membership) -> Membership {
        assert!(!wanted.voters.is_empty(), "nobody would vote after {self:?}");
        Membership { outgoing: self.voters.clone(), ..wanted }
    }

    /// The membership that follows this joint one.
    fn exit(&self) -> Membership {
        Membership { outgoing: Vec::new(), ..self.clone() }
    }

    /// Whose majorities count: those of this membership, or those of its exit once `log` holds that.
    pub(super) fn deciding<'a>(&'a self, log: &'a Log) -> &'a Membership {
        if self.is_joint() { log.open_membership().unwrap_or(self) } else { self }
    }
}

impl Core {
    /// A joint membership came into force at this leader: it writes the barrier.
    pub(super) fn begin_joint(&mut self) {
        self.append_change(Payload::Empty);
    }

    /// A leader in a joint membership writes the exit once the barrier is committed. It waits while it hands over.
    pub(super) fn leave_joint(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let is_due = leader.transfer.is_none() && leader.changes_after <= self.log.commit();
        if self.membership.is_joint() && is_due {
            let membership = Box::new(self.membership.exit());
            self.append_change(Payload::Membership { membership, command: Bytes::new() });
        }
    }

    /// The exit came into force at this leader: it hands over if it has no vote any more.
    pub(super) fn end_joint(&mut self) {
        if self.membership.is_voter(self.config.id) {
            return;
        }
        self.role_state.expect_leader().is_retiring = true;
        if let Some(to) = self.successor() {
            self.begin_transfer(to);
        }
    }

    /// A leader without a vote steps down when nobody has taken the office from it.
    pub(super) fn retire(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        if leader.is_retiring && leader.transfer.is_none() {
            self.become_follower(self.term, 0);
        }
    }

    /// Asserts that only its exit follows a joint membership, and that only a leader without a vote retires.
    pub(super) fn check_joint(&self) {
        let membership = &self.membership;
        if let RoleState::Leader(leader) = &self.role_state {
            let votes = membership.is_voter(self.config.id);
            assert!(!(leader.is_retiring && votes), "a voter of {membership:?} retires");
        }
        if membership.is_joint() {
            // A newcomer goes by the joint membership before it knows that committed.
            let next = membership.deciding(&self.log);
            let fits = next == membership || *next == membership.exit();
            assert!(fits, "{next:?} follows the joint {membership:?}");
        }
    }
}
