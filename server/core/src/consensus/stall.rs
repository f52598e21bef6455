//! Stall detection: a leader with a stalled disk or state machine gives up leadership if another member can do better.
//!
//! **Disk stalls.** Heartbeats never touch the disk, so a leader with a stalled disk would keep its leadership forever.
//! Its followers would commit entries while its own clients wait. Such a leader steps down once a quorum has been ahead
//! of its disk for an election timeout, and for at least as long as the quorum took to get ahead. The second condition
//! keeps the leader in place when all disks are equally slow. It is capped at three election timeouts, because the
//! quorum may have been late for another reason, such as a paused member. A follower that waits for a snapshot from the
//! stalled disk counts as ahead, because another leader could send that snapshot.
//!
//! **Apply stalls.** The state machine may be on a different disk than the WAL, and it applies nothing while it is
//! being defragmented. A leader that stops applying soon rejects all writes, including forwarded ones, so it transfers
//! leadership to an up-to-date follower. A follower whose own state machine is stalled ignores the transfer.
//!
//! **Elections on slow disks.** A vote is sent only once it is durable, and the voter's election timer restarts at that
//! point. A candidate extends its timeout according to how long its own vote took to persist, since the other votes
//! probably take as long. The first vote from another member caps the extension at the time that vote took. A voter
//! ignores pre-votes during its fsync. If that took an election timeout, it then favours the first rival that asks,
//! because all who have waited would otherwise become candidates at once, and split the vote in every term.

use super::core::{Core, RoleState};
use super::progress::{Progress, ProgressState};
use super::types::{AppendToken, Index, Message, MessageBody, NodeId, Term};
use crate::{planted, probe};

/// The longest time that a leader's disk may lag behind a quorum, in election timeouts. Also the minimum interval
/// between two leadership transfers caused by an apply stall.
const MAX_STALL_TIMEOUTS: u32 = 3;

/// Timers that detect a stalled disk or state machine.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stall {
    /// The oldest batch in flight to storage.
    oldest: Option<AppendToken>,
    /// Ticks for which `oldest` has been the oldest batch in flight.
    ticks: u32,
    /// Number of those `ticks` during which a quorum was ahead of this member's disk.
    behind_ticks: u32,
    /// Extension of a candidate's election timeout, in ticks: twice the time its own vote took to persist.
    pub(super) extension_ticks: u32,
    /// The term in which a vote for another member took an election timeout to persist, until a rival is favoured.
    slow_vote_term: Option<Term>,
    /// The only rival whose pre-vote is answered, and for how many more ticks.
    favoured: Option<(NodeId, u32)>,
    /// Applied index at the previous tick.
    applied: Index,
    /// Consecutive ticks during which the state machine had entries to apply but made no progress.
    pub(super) idle_ticks: u32,
    /// Target of the last leadership transfer that timed out, or that this member started unasked.
    pub(super) last_target: NodeId,
    /// Ticks until `step_aside` may start another leadership transfer.
    cooldown_ticks: u32,
}

impl Core {
    /// Updates the disk stall timers on a tick. A leader steps down if its disk has lagged behind a quorum too long.
    pub(super) fn check_disk_stall(&mut self) {
        self.stall.favoured =
            self.stall.favoured.and_then(|(rival, ticks)| Some((rival, ticks.checked_sub(1)?)));
        let oldest = self.outbox.in_flight.front().map(|(token, _)| *token);
        let has_progressed = oldest != self.stall.oldest;
        // Bug: mistakes a continuously busy disk for a stalled one.
        let has_progressed =
            if planted!("busy_disk_taken_for_stalled") { false } else { has_progressed };
        if oldest.is_none() || has_progressed {
            self.stall = Stall { oldest, ticks: 0, behind_ticks: 0, ..self.stall };
        }
        self.stall.ticks += u32::from(oldest.is_some());
        let is_behind = self.log.commit() > self.log.stable() || self.blocks_quorum();
        self.stall.behind_ticks += u32::from(is_behind);
        if self.has_lagged_too_long() && matches!(self.role_state, RoleState::Leader(_)) {
            probe!("consensus leader whose storage hangs stepped down");
            self.become_follower(self.term, 0);
        }
    }

    /// Updates the apply stall timers on a tick. A leader with a stalled state machine tries to transfer leadership.
    pub(super) fn check_apply_stall(&mut self) {
        let applied = self.log.applied_index();
        let is_idle = self.log.is_applying() && applied == self.stall.applied;
        self.stall.applied = applied;
        self.stall.idle_ticks = if is_idle { self.stall.idle_ticks + 1 } else { 0 };
        self.stall.cooldown_ticks = self.stall.cooldown_ticks.saturating_sub(1);
        if self.state_hangs() {
            self.step_aside();
        }
    }

    /// Returns whether the state machine has had entries to apply for an election timeout without making progress.
    pub(crate) fn state_hangs(&self) -> bool {
        self.stall.idle_ticks >= self.config.election_timeout_ticks
    }

    /// Returns whether the state machine seems healthy: it has been stalled for less than half an election timeout.
    pub(super) fn applies(&self) -> bool {
        2 * self.stall.idle_ticks < self.config.election_timeout_ticks
    }

    /// Starts a leadership transfer because this member has stopped applying entries, or is about to.
    ///
    /// Does nothing unless this member is the leader and the target has every committed entry. Makes at most one
    /// attempt per three election timeouts, because the other members may be stalled too.
    pub(crate) fn step_aside(&mut self) {
        let is_in_step = |to: &NodeId| self.matched(*to) >= Some(self.log.commit());
        let Some(to) = self.heir().filter(is_in_step) else { return };
        if self.stall.cooldown_ticks == 0 && !self.hands_over() && self.transfer(to).is_ok() {
            probe!("consensus leader that applies nothing hands over");
            self.stall.last_target = to;
            self.stall.cooldown_ticks = MAX_STALL_TIMEOUTS * self.config.election_timeout_ticks;
        }
    }

    /// Returns whether this leader's disk is stalled while a quorum is ahead of it, or would be if another leader sent
    /// the pending snapshots.
    fn blocks_quorum(&self) -> bool {
        let RoleState::Leader(leader) = &self.role_state else { return false };
        let stable = self.log.stable();
        self.storage_hangs()
            && self.membership.deciding(&self.log).quorum_is(|id| {
                leader.progress.get(&id).is_some_and(|follower| could_be_ahead(follower, stable))
            })
    }

    /// Returns whether this member's disk has lagged behind a quorum for long enough that a leader should step down.
    fn has_lagged_too_long(&self) -> bool {
        if planted!("stalled_leader_keeps_leading") {
            return false;
        }
        let Stall { ticks, behind_ticks, .. } = self.stall;
        let election = self.config.election_timeout_ticks;
        let quorum_took = ticks.saturating_sub(behind_ticks);
        let max_ticks = MAX_STALL_TIMEOUTS * election;
        let max_ticks =
            if planted!("stalled_leader_steps_down_late") { u32::MAX } else { max_ticks };
        behind_ticks >= quorum_took.clamp(election, max_ticks)
    }

    /// Returns whether storage has spent an election timeout or more on a single batch.
    pub(crate) fn storage_hangs(&self) -> bool {
        self.stall.ticks >= self.config.election_timeout_ticks
    }

    /// Returns whether a vote that this member granted, to itself or to another member, is waiting for its fsync.
    pub(super) fn is_vote_in_flight(&self) -> bool {
        let mut waiting = self.outbox.in_flight.iter().flat_map(|(_, messages)| messages);
        waiting.any(|message| message.body == MessageBody::VoteResponse { granted: true })
    }

    /// Returns whether votes in this election may still be waiting for fsync. If so, the pre-vote of `rival` is
    /// ignored.
    ///
    /// A candidate does not delay a rival that has denied it a vote: the outstanding votes may be those of failed
    /// members, in which case only the rival can win.
    pub(super) fn is_election_slow(&self, rival: NodeId) -> bool {
        let makes_wait = match &self.role_state {
            RoleState::Candidate { votes, .. } => votes.get(&rival) != Some(&false),
            _ => false,
        };
        // Bug: a candidate also delays a rival that has denied it a vote.
        let makes_wait = if planted!("slow_vote_doubles_timeout", "slow_vote_delays_rival") {
            matches!(self.role_state, RoleState::Candidate { .. })
        } else {
            makes_wait
        };
        let favours_another = self.stall.favoured.is_some_and(|(favoured, _)| favoured != rival);
        self.is_vote_in_flight() || makes_wait && self.stall.extension_ticks > 0 || favours_another
    }

    /// Favours `rival` for an election timeout, if its pre-vote is the first that is granted after a slow vote.
    pub(super) fn on_pre_vote_granted(&mut self, rival: NodeId) {
        if self.stall.slow_vote_term.take() == Some(self.term) {
            self.stall.favoured = Some((rival, self.config.election_timeout_ticks));
        }
    }

    /// Caps the election timeout extension when another member's vote arrives, which shows how fast other disks are.
    pub(super) fn on_peer_vote(&mut self) {
        if planted!("slow_vote_doubles_timeout") {
            return;
        }
        self.stall.extension_ticks = self.stall.extension_ticks.min(self.election_elapsed_ticks);
    }

    /// Restarts the election timer when a granted vote becomes durable, so that fsync time does not count against it.
    pub(super) fn on_vote_durable(&mut self, vote: &Message) {
        if vote.term == self.term && self.leader == 0 {
            let taken_ticks = std::mem::take(&mut self.election_elapsed_ticks);
            if vote.to != self.config.id && taken_ticks >= self.config.election_timeout_ticks {
                self.stall.slow_vote_term = Some(self.term);
            }
            // A member that has given up its candidacy waits for no votes.
            if vote.to == self.config.id && matches!(self.role_state, RoleState::Candidate { .. }) {
                if taken_ticks > 0 {
                    probe!("consensus own vote was slow to be stored");
                }
                self.stall.extension_ticks = 2 * taken_ticks;
            }
        }
    }
}
/// Returns whether `follower` is ahead of the leader's durable index `stable`, or is only waiting for a snapshot.
fn could_be_ahead(follower: &Progress, stable: Index) -> bool {
    let awaits_snapshot =
        follower.active && matches!(follower.state, ProgressState::Snapshot { .. });
    let awaits_snapshot =
        if planted!("stalled_leader_blocks_snapshot") { false } else { awaits_snapshot };
    follower.matched > stable || awaits_snapshot
}
