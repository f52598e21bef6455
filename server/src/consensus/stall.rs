//! Storage that hangs: a member leads only as long as no other could do better.
//!
//! Heartbeats and their answers never touch the disk, so a leader whose disk hangs would lead for ever:
//! its followers commit, and the clients at the leader wait. Such a leader steps down when a quorum has
//! held for an election timeout what its own disk lacks, and for as long as the quorum needed to get there.
//! Where all disks are slow nobody could do better, and the leader stays: for three election timeouts at
//! most, since a quorum may have been late for another reason, such as a member that was stopped. Whoever needs the
//! state from that disk would do better too, if another sent it.
//!
//! The state may lie on another disk than the log, and a member that writes its state anew applies nothing
//! meanwhile. A leader that applies nothing soon takes no more writes, whoever asks. So it hands over, if another
//! applies what is committed: whose own state stands still, too, does not take the office.
//!
//! Elections wait for disks too. A vote leaves when it is durable: until then its time does not run, and
//! whoever asked for votes waits longer by what its own vote took, since those of the others take as long; once one
//! of them has come, no longer than that one took.

use super::core::{Core, RoleState};
use super::progress::ProgressState;
use super::types::{AppendToken, Index, Message, MessageBody, NodeId};
use crate::{planted, probe};

/// The most election timeouts for which a leader lacks what a quorum holds, and the least between two attempts to step
/// aside.
const MOST_PATIENCE: u32 = 3;

/// How long the oldest batch has been with storage.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stall {
    oldest: Option<AppendToken>,
    ticks: u32,
    /// Those of the ticks in which a quorum held more than this disk.
    behind_ticks: u32,
    /// Ticks that a candidate waits longer than drawn: twice what the own vote took.
    pub(super) patience_ticks: u32,
    /// The state machine had applied up to here at the last tick.
    applied: Index,
    /// Ticks without a step of the state machine, while it had something to apply.
    pub(super) idle_ticks: u32,
    /// To whom this member tried to hand over when it last stepped aside.
    pub(super) asked: NodeId,
    /// Ticks until it may step aside again.
    rest_ticks: u32,
}

impl Core {
    /// A tick passed; a leader whose disk is left behind by a quorum steps down.
    pub(super) fn watch_storage(&mut self) {
        let oldest = self.outbox.in_flight.front().map(|(token, _)| *token);
        if oldest.is_none() || oldest != self.stall.oldest && !planted!("M54") {
            self.stall = Stall { oldest, ticks: 0, behind_ticks: 0, ..self.stall };
        }
        self.stall.ticks += u32::from(oldest.is_some());
        let is_behind = self.log.commit() > self.log.stable() || self.holds_others_up();
        self.stall.behind_ticks += u32::from(is_behind);
        if self.another_does_better() && matches!(self.role_state, RoleState::Leader(_)) {
            probe!("consensus leader whose storage hangs stepped down");
            self.become_follower(self.term, 0);
        }
    }

    /// A tick passed; a leader whose state machine stands still steps aside.
    pub(super) fn watch_state(&mut self) {
        let applied = self.log.applied_index();
        let is_idle = self.log.is_applying() && applied == self.stall.applied;
        self.stall.applied = applied;
        self.stall.idle_ticks = if is_idle { self.stall.idle_ticks + 1 } else { 0 };
        self.stall.rest_ticks = self.stall.rest_ticks.saturating_sub(1);
        if self.state_hangs() {
            self.step_aside();
        }
    }

    /// Whether the state machine had something to apply for an election timeout, and applied nothing.
    pub fn state_hangs(&self) -> bool {
        self.stall.idle_ticks >= self.config.election_timeout_ticks
    }

    /// Whether the state machine goes on, as far as this member can tell by now.
    pub(super) fn applies(&self) -> bool {
        2 * self.stall.idle_ticks < self.config.election_timeout_ticks
    }

    /// Begins to hand over, if this member leads, since it applies nothing or is about to. Only a follower that holds all
    /// that is committed is worth it, and one attempt in three election timeouts: the others may do no better.
    pub fn step_aside(&mut self) {
        let is_in_step = |to: &NodeId| self.matched(*to) >= Some(self.log.commit());
        let Some(to) = self.heir().filter(is_in_step) else { return };
        if self.stall.rest_ticks == 0 && !self.hands_over() && self.transfer(to).is_ok() {
            probe!("consensus leader that applies nothing hands over");
            self.stall.asked = to;
            self.stall.rest_ticks = MOST_PATIENCE * self.config.election_timeout_ticks;
        }
    }

    /// Whether a quorum would hold more than the disk of this leader, once another member had sent the state to those who
    /// wait for it.
    fn holds_others_up(&self) -> bool {
        let RoleState::Leader(leader) = &self.role_state else { return false };
        let stable = self.log.stable();
        self.storage_hangs()
            && self.membership.deciding(&self.log).quorum_is(|id| {
                leader.progress.get(&id).is_some_and(|follower| {
                    let waits = matches!(follower.state, ProgressState::Snapshot { .. });
                    follower.matched > stable || waits && follower.active && !planted!("S35")
                })
            })
    }

    fn another_does_better(&self) -> bool {
        let Stall { ticks, behind_ticks, .. } = self.stall;
        let election = self.config.election_timeout_ticks;
        let quorum_took = ticks.saturating_sub(behind_ticks);
        let most_ticks = if planted!("S26") { u32::MAX } else { MOST_PATIENCE * election };
        behind_ticks >= quorum_took.clamp(election, most_ticks) && !planted!("S4")
    }

    /// Whether storage has worked on one batch for an election timeout.
    pub fn storage_hangs(&self) -> bool {
        self.stall.ticks >= self.config.election_timeout_ticks
    }

    /// Whether a vote of this member, for itself or another, is on its way to the disk.
    pub(super) fn is_vote_in_flight(&self) -> bool {
        let mut waiting = self.outbox.in_flight.iter().flat_map(|(_, messages)| messages);
        waiting.any(|message| message.body == MessageBody::VoteResponse { granted: true })
    }

    /// Whether an election goes on that waits for disks: the `rival` is promised no other one meanwhile.
    ///
    /// A candidate does not make a rival wait that has refused it. The votes that it still hopes for may be those of
    /// members that are gone, and then only the rival can win.
    pub(super) fn is_election_slow(&self, rival: NodeId) -> bool {
        let makes_wait = match &self.role_state {
            RoleState::Candidate { votes, .. } => {
                votes.get(&rival) != Some(&false) || planted!("S33", "S45")
            }
            _ => false,
        };
        self.is_vote_in_flight() || makes_wait && self.stall.patience_ticks > 0
    }

    /// Another member's vote came: the disks of the others are no slower than that.
    pub(super) fn vote_came(&mut self) {
        self.stall.patience_ticks = self.stall.patience_ticks.min(self.election_elapsed_ticks);
    }

    /// A vote is durable and leaves: the time in which it may bring forth a leader begins.
    pub(super) fn vote_leaves(&mut self, vote: &Message) {
        if vote.term == self.term && self.leader == 0 {
            let taken_ticks = std::mem::take(&mut self.election_elapsed_ticks);
            if vote.to == self.config.id {
                if taken_ticks > 0 {
                    probe!("consensus own vote was slow to be stored");
                }
                self.stall.patience_ticks = 2 * taken_ticks;
            }
        }
    }
}
