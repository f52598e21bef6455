//! Leadership transfer: a leader hands over to a follower that holds its whole log.
//!
//! Meanwhile the leader takes no proposals, or the follower would never catch up. When the follower does not
//! lead within an election timeout, the leader goes on as before.
//!
//! # Source
//! Raft's dissertation, section 3.10.

use super::core::{Core, RoleState};
use super::types::{MessageBody, NodeId};
use crate::probe;

/// A transfer that is going on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    to: NodeId,
    ticks: u32,
}

/// Why leadership is not handed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This member does not lead.
    #[error("not the leader")]
    NotLeader,
    /// The other is no voter of the cluster.
    #[error("the other is no voter")]
    NotVoter,
}

impl Core {
    /// Begins to hand leadership to `to`; a later call means another follower. Whether it came to that
    /// shows in [`status`](Core::status).
    ///
    /// # Errors
    /// When this member does not lead, or `to` cannot.
    pub fn transfer(&mut self, to: NodeId) -> Result<(), TransferError> {
        if !matches!(self.role_state, RoleState::Leader(_)) {
            return Err(TransferError::NotLeader);
        }
        if !self.membership.deciding(&self.log).is_voter(to) {
            return Err(TransferError::NotVoter);
        }
        if to != self.config.id {
            self.begin_transfer(to);
            self.hand_over();
        }
        self.check_after_event();
        Ok(())
    }

    /// Notes to whom this leader hands over.
    pub(super) fn begin_transfer(&mut self, to: NodeId) {
        self.role_state.expect_leader().transfer = Some(Transfer { to, ticks: 0 });
    }

    /// Whether leadership is being handed over.
    pub fn hands_over(&self) -> bool {
        matches!(&self.role_state, RoleState::Leader(leader) if leader.transfer.is_some())
    }

    /// The follower that would lead soonest: a voter that answers, and holds the most of the log. Of equals it is the
    /// next one after whoever was asked last. An outgoing voter is none: it would soon hand over again.
    pub fn successor(&self) -> Option<NodeId> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        let voters = leader.progress.iter().filter(|(id, _)| self.membership.voters.contains(id));
        let alive = voters.filter(|(_, follower)| follower.active);
        let turn = |id: NodeId| (id < self.stall.asked, id);
        alive.max_by_key(|(id, follower)| (follower.matched, turn(**id))).map(|(id, _)| *id)
    }

    /// Tells the follower to campaign, once it holds the whole log. Said again at each heartbeat: the
    /// message may be lost.
    pub(super) fn hand_over(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else { return };
        let Some(Transfer { to, .. }) = leader.transfer else { return };
        let holds_all = |matched| matched == self.log.last_index();
        if leader.progress.get(&to).is_some_and(|follower| holds_all(follower.matched)) {
            self.send(to, MessageBody::TimeoutNow);
        }
    }

    /// A tick passed; a transfer that takes an election timeout is given up.
    pub(super) fn age_transfer(&mut self) {
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(transfer) = &mut leader.transfer else { return };
        transfer.ticks += 1;
        if transfer.ticks >= self.config.election_timeout_ticks {
            probe!("consensus transfer given up");
            leader.transfer = None;
        }
    }
}
