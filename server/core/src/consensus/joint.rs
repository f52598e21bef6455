//! Joint consensus: changes several voters at once through a membership that requires both the old and new majority.
//!
//! The leader appends three entries, each after the previous one has committed:
//!
//! 1. The *joint* membership. The old majority commits it, and like any change it takes effect on commit.
//! 2. An empty entry, the *barrier*. Both majorities commit it, and any member that has it knows that the joint
//!    membership is committed. A member that still uses the old voters therefore lacks the barrier and cannot win a
//!    majority of them. If a leader is elected during joint consensus, its initial no-op entry is the barrier.
//! 3. The new membership, the *exit* entry, which has no command. A member uses the new majority alone as soon as the
//!    exit entry is in its log.
//!
//! The exit entry cannot wait for its commit to take effect. An outgoing voter shuts down permanently when it applies
//! that entry, so new voters that missed the commit would wait for the old majority forever. The barrier makes the
//! early switch safe: without it, the old and the new voters could each elect a leader in the same term.
//!
//! An outgoing voter remains a member until the exit entry commits: it receives entries, votes, and may be the leader.
//! A leader that is then no longer a voter transfers leadership, and steps down if the transfer fails.
//!
//! # Source
//! Raft paper §6. There, every membership takes effect when it is appended, so no barrier is needed.

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::log::Log;
use super::types::{Membership, Payload};

impl Membership {
    /// Returns whether this is a joint membership, which requires both the old and the new majority.
    pub(super) fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns the joint membership for the transition from this membership to `wanted`.
    pub(super) fn joint_with(&self, wanted: Membership) -> Membership {
        assert!(!wanted.voters.is_empty(), "the change from {self:?} would leave no voters");
        Membership { outgoing: self.voters.clone(), ..wanted }
    }

    /// Returns the new membership that takes effect when this joint membership is left.
    fn exit(&self) -> Membership {
        Membership { outgoing: Vec::new(), ..self.clone() }
    }

    /// Returns the membership that quorums are computed from: this one, or the new one once `log` has the exit entry.
    pub(super) fn deciding<'a>(&'a self, log: &'a Log) -> &'a Membership {
        if self.is_joint() { log.uncommitted_membership().unwrap_or(self) } else { self }
    }
}

impl Core {
    /// Appends the barrier entry. Called on the leader when a joint membership takes effect.
    pub(super) fn begin_joint(&mut self) {
        // A transfer needs a log that stands still.
        self.cancel_transfer();
        self.append_change(Payload::Empty);
    }

    /// On the leader, appends the entry that leaves joint consensus once the barrier is committed and no transfer runs.
    pub(super) fn leave_joint(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let is_due = leader.transfer.is_none() && leader.changes_after <= self.log.commit();
        if self.membership.is_joint() && is_due {
            let membership = Box::new(self.membership.exit());
            self.append_change(Payload::Membership { membership, command: Bytes::new() });
        }
    }

    /// Starts a leadership transfer if leaving joint consensus has removed this leader from the voters.
    pub(super) fn end_joint(&mut self) {
        if self.membership.is_voter(self.config.id) {
            return;
        }
        self.role_state.expect_leader().is_retiring = true;
        if let Some(to) = self.successor() {
            self.begin_transfer(to);
        }
    }

    /// Makes a leader that is no longer a voter step down once no leadership transfer is in progress.
    pub(super) fn retire(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        if leader.is_retiring && leader.transfer.is_none() {
            self.become_follower(self.term, 0);
        }
    }

    /// Asserts that a joint membership is followed only by its exit entry, and that a retiring leader is not a voter.
    pub(super) fn check_joint(&self) {
        let membership = &self.membership;
        if let RoleState::Leader(leader) = &self.role_state {
            let votes = membership.is_voter(self.config.id);
            assert!(
                !(leader.is_retiring && votes),
                "retiring leader is still a voter of {membership:?}"
            );
        }
        if membership.is_joint() {
            // A joining member adopts the joint membership before it commits, so `next` may be that same membership.
            let next = membership.deciding(&self.log);
            let fits = next == membership || *next == membership.exit();
            assert!(fits, "unexpected {next:?} follows the joint {membership:?}");
        }
    }
}
