//! Builds `Ready`, the core's output: messages to send, batches to persist and entries to apply.
//!
//! Storage is asynchronous. A message that depends on state that is not yet durable is attached to the batch that
//! persists this state (or to the last batch in flight, if there is nothing new to write), and is released once that
//! batch is durable. Messages from a member to itself take the same path, so a candidate's own vote counts only once
//! it is durable.

use std::collections::VecDeque;

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::types::{
    AppendBatch, AppendToken, HardState, Index, Message, MessageBody, NodeId, ReadState, Ready,
    Role, SafetyViolation, SnapshotMark, Term,
};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

/// Role, term and leader as reported to the event loop. Not persisted, like `SoftState` in etcd's `raft` library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SoftState {
    role: Role,
    term: Term,
    leader: NodeId,
}

/// Accumulates the output for the next [`Ready`].
///
/// Invariants:
/// - Batches in flight are ordered by token, and `next_token` is greater than all of their tokens.
/// - After each call to `ready`, every message that waits for durability is attached to a batch in flight.
#[derive(Clone, Debug)]
pub(super) struct Outbox {
    /// Messages that can be sent immediately.
    pub(super) messages: Vec<Message>,
    /// Messages that must wait until the current hard state and log are durable, and are not yet attached to a batch.
    pub(super) deferred: Vec<Message>,
    /// Batches in flight to storage, each with the messages to release once it is durable.
    pub(super) in_flight: VecDeque<(AppendToken, Vec<Message>)>,
    /// Hard states in flight to storage, each with the token of its batch.
    new_states: VecDeque<(AppendToken, HardState)>,
    /// The last durable hard state, which this member would recover after a crash.
    durable: HardState,
    pub(super) reads: Vec<ReadState>,
    pub(super) dropped_reads: Vec<Bytes>,
    pub(super) snapshots_to: Vec<NodeId>,
    /// An installed snapshot that has not yet been included in a batch for storage.
    pub(super) snapshot: Option<SnapshotMark>,
    pub(super) broken: Option<SafetyViolation>,
    next_token: AppendToken,
    /// The hard state most recently submitted to storage.
    prev_hard_state: HardState,
    /// The soft state most recently reported to the event loop.
    reported: SoftState,
    is_broken_reported: bool,
}

impl Outbox {
    pub(super) fn new(stored: HardState) -> Self {
        Self {
            messages: Vec::new(),
            deferred: Vec::new(),
            in_flight: VecDeque::new(),
            new_states: VecDeque::new(),
            durable: stored,
            reads: Vec::new(),
            dropped_reads: Vec::new(),
            snapshots_to: Vec::new(),
            snapshot: None,
            broken: None,
            next_token: AppendToken(1),
            prev_hard_state: stored,
            reported: SoftState { role: Role::Follower, term: stored.term, leader: 0 },
            is_broken_reported: false,
        }
    }

    /// Returns the hard state most recently submitted to storage.
    pub(super) fn prev_hard_state(&self) -> HardState {
        self.prev_hard_state
    }

    /// Asserts that batch tokens are strictly increasing.
    pub(super) fn check_invariants(&self) {
        let mut before = AppendToken(0);
        for &(token, _) in &self.in_flight {
            assert!(
                before < token,
                "tokens out of order: batch {token:?} is in flight after {before:?}"
            );
            before = token;
        }
        let next = self.next_token;
        assert!(before < next, "next token {next:?} is not above in-flight token {before:?}");
    }

    fn has_something(&self) -> bool {
        !self.messages.is_empty()
            || !self.deferred.is_empty()
            || !self.reads.is_empty()
            || !self.dropped_reads.is_empty()
            || !self.snapshots_to.is_empty()
            || (self.broken.is_some() && !self.is_broken_reported)
    }
}

impl Core {
    /// Returns whether [`ready`](Core::ready) has any work to return.
    pub fn has_ready(&self) -> bool {
        self.outbox.has_something()
            || self.needs_batch()
            || self.wants_broadcast()
            || self.log.has_committed()
            || self.outbox.reported != self.soft_state()
    }

    /// Returns the pending work for the event loop. Each item is returned only once.
    pub fn ready(&mut self) -> Ready {
        loop {
            self.broadcast();
            let may_release = !self.needs_batch() && self.outbox.in_flight.is_empty();
            if !may_release || self.outbox.deferred.is_empty() {
                break;
            }
            for message in std::mem::take(&mut self.outbox.deferred) {
                self.release(message);
            }
        }
        let append = self.make_batch();
        let now = self.soft_state();
        let status = (self.outbox.reported != now).then(|| self.status());
        let outbox = &mut self.outbox;
        outbox.reported = now;
        outbox.is_broken_reported = outbox.broken.is_some();
        let ready = Ready {
            messages: std::mem::take(&mut outbox.messages),
            append,
            committed: self.log.take_committed(),
            reads: std::mem::take(&mut outbox.reads),
            dropped_reads: std::mem::take(&mut outbox.dropped_reads),
            status,
            snapshots_to: std::mem::take(&mut outbox.snapshots_to),
            broken: outbox.broken,
        };
        self.check_after_event();
        ready
    }

    /// Reports that all batches up to and including `token` are durable. Tokens must increase, but may be skipped.
    pub fn persisted(&mut self, token: AppendToken) {
        self.log.persisted(token);
        while let Some((_, messages)) = self.outbox.in_flight.pop_front_if(|sent| sent.0 <= token) {
            for message in messages {
                self.release(message);
            }
        }
        let told = self.advertised_commit();
        while let Some((_, state)) = self.outbox.new_states.pop_front_if(|given| given.0 <= token) {
            self.outbox.durable = state;
        }
        let may_announce = self.allows_follower_commit && self.log.stable() > self.log.commit();
        let has_advanced = told < self.advertised_commit() || may_announce;
        if let RoleState::Leader(leader) = &mut self.role_state {
            leader.needs_broadcast |= has_advanced;
        }
        self.advance_commit();
        self.commit_as_follower();
        self.check_after_event();
    }

    /// Returns the last durable term, which this member would recover after a crash.
    pub fn durable_term(&self) -> Term {
        self.outbox.durable.term
    }

    /// Returns the commit index to send to followers. It stays below a membership change until this member has
    /// persisted a commit index that covers the change.
    pub(super) fn advertised_commit(&self) -> Index {
        let commit = self.log.commit();
        if self.is_membership_durable() { commit } else { commit.min(self.membership_at - 1) }
    }

    /// Returns whether the commit of the current membership is durable, so that a restart would recover it.
    pub(super) fn is_membership_durable(&self) -> bool {
        self.outbox.durable.commit >= self.membership_at
    }

    /// Sends a deferred message now that the state it depends on is durable, or handles it locally if self-addressed.
    pub(super) fn release(&mut self, message: Message) {
        if message.body == (MessageBody::VoteResponse { granted: true }) {
            fact(Fact::Voted { term: message.term, candidate: message.to });
            probe!("consensus vote given");
            self.on_vote_durable(&message);
        }
        if let MessageBody::AppendAccepted { index } = message.body {
            fact(Fact::Acknowledged { term: message.term, index });
        }
        if message.to == self.config.id {
            self.on_message(message);
        } else {
            self.outbox.messages.push(message);
        }
    }

    /// On a leader, sends the pending appends and starts a pending heartbeat round for reads. Doing this once per
    /// `ready` batches all events since the previous call.
    fn broadcast(&mut self) {
        // Bug: commits without waiting for the local fsync.
        if planted!("ack_before_durable") {
            self.advance_commit();
        }
        if let RoleState::Leader(leader) = &self.role_state {
            let (wants_round, needs_broadcast) =
                (leader.reads.wants_round(), leader.needs_broadcast);
            if needs_broadcast {
                self.broadcast_appends();
            }
            if wants_round {
                self.begin_round();
            }
        }
    }

    fn wants_broadcast(&self) -> bool {
        match &self.role_state {
            RoleState::Leader(leader) => leader.needs_broadcast || leader.reads.wants_round(),
            _ => false,
        }
    }

    fn needs_batch(&self) -> bool {
        let (now, before) = (self.hard_state(), self.outbox.prev_hard_state);
        // Bug: does not persist a vote unless something else changed too.
        let now = if planted!("vote_alone_not_written") {
            HardState { vote: before.vote, ..now }
        } else {
            now
        };
        // A new commit index alone does not justify a write; it is saved with the next batch. The exception is the
        // commit of a membership change: the survivor of a two-member cluster must remember that it is the only voter.
        before.commit < self.membership_at
            || self.log.has_next_unstable()
            || self.outbox.snapshot.is_some()
            || now.term != before.term
            || now.vote != before.vote
    }

    /// Builds the next batch for storage. If there is nothing to write, attaches deferred messages to the last batch.
    fn make_batch(&mut self) -> Option<AppendBatch> {
        let deferred = std::mem::take(&mut self.outbox.deferred);
        if !self.needs_batch() {
            if let Some((_, waiting)) = self.outbox.in_flight.back_mut() {
                waiting.extend(deferred);
            }
            return None;
        }
        let token = self.outbox.next_token;
        self.outbox.next_token = AppendToken(token.0 + 1);
        self.outbox.in_flight.push_back((token, deferred));
        let hard_state = self.hard_state();
        let has_changed = hard_state != self.outbox.prev_hard_state;
        if has_changed {
            self.outbox.new_states.push_back((token, hard_state));
        }
        self.outbox.prev_hard_state = hard_state;
        Some(AppendBatch {
            token,
            hard_state: has_changed.then_some(hard_state),
            entries: self.log.take_next_unstable(token),
            snapshot: self.outbox.snapshot.take(),
        })
    }

    fn hard_state(&self) -> HardState {
        let vote = self.vote;
        let vote = if planted!("vote_not_persisted") { 0 } else { vote };
        HardState { term: self.term, vote, commit: self.log.commit() }
    }

    fn soft_state(&self) -> SoftState {
        SoftState { role: self.role(), term: self.term, leader: self.leader }
    }
}
