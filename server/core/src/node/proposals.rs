//! Tracks local clients' pending proposals, and decides which must be submitted or resubmitted.
//!
//! This module does no I/O. As soon as there is a leader, a proposal is submitted: appended to the local log, or
//! forwarded. It can be lost either way, since a deposed leader may lose its log tail and a broken connection loses
//! messages in flight. The proposing member notices both and resubmits; the state machine applies only the first copy
//! (`mvcc::proposals`). So a client waits for one election instead of for its timeout.
//!
//! # Invariants
//! - Pending proposals total at most [`PROPOSALS_BYTES_MAX`], and their sequence numbers span less than the state
//!   machine's deduplication window.
//! - A rejected proposal uses no sequence number, because each gap costs the state machine another stored range.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::event::{NodeError, Proposal, ProposalWaiter};
use crate::command::{Applied, Command, MemberChangeKind, ProposalId, Rejected};
use crate::consensus::types::{NodeId, Term};
use crate::limits::PROPOSALS_BYTES_MAX;
use crate::mvcc::WINDOW;
use crate::{planted, probe};

/// A term and its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The term.
    pub term: Term,
    /// The leader's id; 0 if there is none.
    pub leader: NodeId,
}

/// The pending proposals of this member's clients.
pub struct Proposals {
    /// The id of the next proposal.
    next: ProposalId,
    waiting: BTreeMap<u64, Waiting>,
    bytes: usize,
    /// The term and leader to which proposals were last submitted.
    office: Leadership,
    /// Number of proposals waiting to be submitted.
    idle: usize,
    /// Whether there was no leader at the last call to `take`.
    is_leaderless: bool,
    /// Maximum number of proposals that may wait for a leader. Further ones are rejected immediately.
    waiting_max: usize,
}

struct Waiting {
    id: ProposalId,
    command: Bytes,
    reply: ProposalWaiter,
    is_submitted: bool,
    /// Whether the proposal had to wait for a leader.
    waited: bool,
}

impl Proposals {
    /// Creates an empty set whose ids start at `first`. At most `waiting_max` proposals may wait for a leader.
    pub fn new(waiting_max: usize, first: ProposalId) -> Proposals {
        Proposals {
            next: first,
            waiting: BTreeMap::new(),
            bytes: 0,
            office: Leadership::default(),
            idle: 0,
            is_leaderless: true,
            waiting_max,
        }
    }

    /// Returns the id that the next proposal will get.
    pub fn next_id(&self) -> ProposalId {
        self.next
    }

    /// Assigns an id to `proposal` and queues it, or rejects it if a limit is reached.
    pub fn join(&mut self, proposal: Proposal) {
        let Proposal { draft, reply } = proposal;
        let id = self.next;
        let oldest = self.waiting.first_key_value().map_or(id.sequence, |(oldest, _)| *oldest);
        let span = id.sequence - oldest;
        let is_full = self.is_leaderless && self.idle >= self.waiting_max
            || self.bytes + draft.size() > PROPOSALS_BYTES_MAX;
        if is_full || span >= WINDOW {
            crate::at_limit!("bound-waiting-proposals", self.idle >= self.waiting_max);
            probe!("proposal refused, too many wait");
            let _ = reply.send(Err(NodeError::TooManyRequests));
            return;
        }
        self.next.sequence += 1;
        let command = draft.named(id);
        self.bytes += command.len();
        self.idle += 1;
        let waiting = Waiting { id, command, reply, is_submitted: false, waited: false };
        let before = self.waiting.insert(id.sequence, waiting);
        assert!(before.is_none(), "duplicate proposal id {id:?}");
    }

    /// Returns the proposals to submit, oldest first. A new term or leader in `office` resubmits all pending ones.
    pub fn take(&mut self, office: Leadership) -> Vec<(ProposalId, Bytes)> {
        self.is_leaderless = office.leader == 0;
        if self.is_leaderless {
            self.waiting.values_mut().for_each(|waiting| waiting.waited |= !waiting.is_submitted);
            return vec![];
        }
        let has_changed = office != self.office;
        let has_changed = if planted!("no_retry_under_same_leader") {
            office.leader != self.office.leader
        } else {
            has_changed
        };
        if has_changed {
            self.office = office;
            self.recall();
        }
        if self.idle == 0 {
            return vec![];
        }
        self.idle = 0;
        let idle = self.waiting.values_mut().filter(|waiting| !waiting.is_submitted);
        idle.map(|waiting| {
            waiting.is_submitted = true;
            if std::mem::take(&mut waiting.waited) {
                probe!("proposal waited for a leader");
            }
            (waiting.id, waiting.command.clone())
        })
        .collect()
    }

    /// Handles a broken connection to `to`. If `to` is the leader, all proposals in flight are resubmitted.
    pub(crate) fn link_broke(&mut self, to: NodeId) {
        if planted!("proposals_lost_on_reset") {
            return;
        }
        if self.office.leader == to {
            probe!("link to the leader broke");
            self.recall();
        }
    }

    /// Requeues a proposal that could not be appended or forwarded.
    pub fn refused(&mut self, id: ProposalId) {
        if let Some(waiting) = self.waiting.get_mut(&id.sequence)
            && std::mem::take(&mut waiting.is_submitted)
        {
            self.idle += 1;
        }
    }

    fn recall(&mut self) {
        for waiting in self.waiting.values_mut() {
            if std::mem::take(&mut waiting.is_submitted) {
                probe!("proposal resubmitted");
                self.idle += 1;
            }
        }
    }

    /// Completes proposal `id` with the result of applying it.
    pub fn answer(&mut self, id: ProposalId, answer: Result<Applied, Rejected>) {
        if let Some(waiting) = self.remove(id.sequence) {
            // No other error tells a client that its write may have taken effect.
            let is_lost = matches!(answer, Ok(Applied::TooLarge));
            let _ = waiting.reply.send(if is_lost { Err(NodeError::Timeout) } else { Ok(answer) });
        }
    }

    /// Completes pending requests to remove member `own`, after a peer has reported that removal: a removed member may
    /// never receive the entry itself. Returns whether there were any.
    pub fn removed(&mut self, own: NodeId) -> bool {
        let is_it = |waiting: &&Waiting| {
            let change = Command::member_change(&waiting.command);
            change.is_some_and(|(_, change)| change.kind == MemberChangeKind::Remove(own))
        };
        let asked: Vec<ProposalId> =
            self.waiting.values().filter(is_it).map(|waiting| waiting.id).collect();
        for id in &asked {
            self.answer(*id, Ok(Applied::Member(())));
        }
        !asked.is_empty()
    }

    /// Fails the proposals that an installed snapshot already covers (`is_past`) with a timeout, because their results
    /// are unknown here.
    pub(crate) fn jumped(&mut self, is_past: impl Fn(ProposalId) -> bool) {
        let past: Vec<u64> = self
            .waiting
            .values()
            .filter(|waiting| is_past(waiting.id))
            .map(|waiting| waiting.id.sequence)
            .collect();
        for sequence in past {
            probe!("proposal applied by a snapshot");
            if let Some(waiting) = self.remove(sequence) {
                let _ = waiting.reply.send(Err(NodeError::Timeout));
            }
        }
    }

    /// Drops the proposals whose callers have given up; called on every tick.
    pub fn tick(&mut self) {
        let left = self.waiting.values().filter(|waiting| waiting.reply.is_closed());
        let left: Vec<u64> = left.map(|waiting| waiting.id.sequence).collect();
        for sequence in left {
            probe!("proposal abandoned by its caller");
            self.remove(sequence);
        }
        self.check_invariants();
    }

    fn remove(&mut self, sequence: u64) -> Option<Waiting> {
        let waiting = self.waiting.remove(&sequence)?;
        self.bytes -= waiting.command.len();
        self.idle -= usize::from(!waiting.is_submitted);
        Some(waiting)
    }

    /// Asserts the module's invariants, and that the cached counters are correct.
    pub fn check_invariants(&self) {
        let bytes: usize = self.waiting.values().map(|waiting| waiting.command.len()).sum();
        assert_eq!(bytes, self.bytes, "wrong cached size of pending proposals");
        assert!(bytes <= PROPOSALS_BYTES_MAX, "pending proposals exceed the limit: {bytes} bytes");
        let idle = self.waiting.values().filter(|waiting| !waiting.is_submitted).count();
        assert_eq!(idle, self.idle, "wrong cached count of unsubmitted proposals");
        let first = self.waiting.first_key_value().map_or(0, |(first, _)| *first);
        let last = self.waiting.last_key_value().map_or(0, |(last, _)| *last);
        assert!(
            last - first < WINDOW,
            "proposals {first} to {last} exceed the deduplication window"
        );
    }
}

#[cfg(test)]
mod tests;
