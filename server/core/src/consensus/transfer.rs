//! Leadership transfer (Raft thesis §3.10).
//!
//! The leader waits until the target has its whole log, then sends `TimeoutNow`. It rejects proposals in the meantime,
//! so that the target can catch up. If the target has not taken over within an election timeout, the leader aborts the
//! transfer and resumes normal operation.

use super::core::{Core, RoleState};
use super::types::{MessageBody, NodeId};
use crate::{planted, probe};

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    to: NodeId,
    ticks: u32,
}

/// Reason why a leadership transfer was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This member is not the leader.
    #[error("not the leader")]
    NotLeader,
    /// The transfer target is not a voter, or is an arbiter.
    #[error("the transfer target is not a voter")]
    NotVoter,
}

impl Core {
    /// Starts a leadership transfer to `to`, replacing any transfer in progress. Use [`status`](Core::status) to see
    /// whether it succeeded.
    ///
    /// # Errors
    /// If this member is not the leader, or `to` is not a voter or is an arbiter.
    pub fn transfer(&mut self, to: NodeId) -> Result<(), TransferError> {
        if !matches!(self.role_state, RoleState::Leader(_)) {
            return Err(TransferError::NotLeader);
        }
        if !self.membership.deciding(&self.log).is_voter(to) || !self.kind_of(to).rules().is_copy {
            return Err(TransferError::NotVoter);
        }
        if to != self.config.id {
            self.begin_transfer(to);
            self.send_timeout_now();
        }
        self.check_after_event();
        Ok(())
    }

    /// Records `to` as the transfer target and starts the transfer timeout.
    pub(super) fn begin_transfer(&mut self, to: NodeId) {
        probe::fact(probe::Fact::Other { what: "begins transfer", number: to });
        self.role_state.expect_leader().transfer = Some(Transfer { to, ticks: 0 });
    }

    /// Returns whether this member is the leader and is transferring leadership.
    pub(crate) fn hands_over(&self) -> bool {
        matches!(&self.role_state, RoleState::Leader(leader) if leader.transfer.is_some())
    }

    /// Returns the best transfer target, if this member is the leader: the active voter with the highest match index.
    ///
    /// Ties rotate, so that a retry picks a different target. Arbiters, and voters that joint consensus is removing, are
    /// excluded, because they would soon have to transfer leadership again.
    pub fn successor(&self) -> Option<NodeId> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        let voters = leader.progress.iter().filter(|(id, _)| self.membership.voters.contains(id));
        let alive =
            voters.filter(|(id, follower)| follower.active && self.kind_of(**id).rules().is_copy);
        let turn = |id: NodeId| (id < self.stall.last_target, id);
        alive.max_by_key(|(id, follower)| (follower.matched, turn(**id))).map(|(id, _)| *id)
    }

    /// Sends `TimeoutNow` to the transfer target if it has the leader's whole log. Repeated on every heartbeat because
    /// the message can be lost.
    pub(super) fn send_timeout_now(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let Some(Transfer { to, .. }) = leader.transfer else { return };
        let holds_all = |matched| matched == self.log.last_index();
        if leader.progress.get(&to).is_some_and(|follower| holds_all(follower.matched)) {
            self.send(to, MessageBody::TimeoutNow);
        }
    }

    /// Cancels a transfer whose target cannot take over. A peer's kind is unknown until it connects.
    pub(super) fn recheck_transfer_target(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let Some(Transfer { to, .. }) = leader.transfer else { return };
        if self.kind_of(to).rules().is_copy {
            return;
        }
        if planted!("transfer_to_arbiter_continues") {
            return;
        }
        self.cancel_transfer();
    }

    /// Ends the leader's transfer, if it has one.
    pub(super) fn cancel_transfer(&mut self) {
        if let Some(Transfer { to, .. }) = self.role_state.expect_leader().transfer.take() {
            probe::fact(probe::Fact::Other { what: "cancels transfer", number: to });
        }
    }

    /// Advances the transfer timer by one tick, and aborts the transfer after an election timeout.
    pub(super) fn age_transfer(&mut self) {
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        transfer.ticks += 1;
        if transfer.ticks >= self.config.election_timeout_ticks {
            probe!("consensus leadership transfer aborted");
            self.stall.last_target = transfer.to;
            leader.transfer = None;
        }
    }
}
