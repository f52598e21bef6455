//! Incoming Raft messages: term handling (Raft paper §5.1) and dispatch by message type.

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::log::EntryId;
use super::message_trace::note;
use super::types::{Index, Message, MessageBody, NodeId, SafetyViolation};
use crate::probe::{Fact, RaftEvent, fact, raft_event};
use crate::{planted, probe};

impl Core {
    /// Processes a message from another member.
    pub fn step(&mut self, message: Message) {
        let is_heard = message.to == self.config.id && self.outbox.broken.is_none();
        if is_heard {
            raft_event(|| RaftEvent::Hears(self.own(), note(message.from, &message)));
        }
        self.on_message(message);
        if is_heard && self.outbox.broken.is_none() {
            raft_event(|| RaftEvent::Acted(self.term));
        }
        self.check_after_event();
    }

    /// Processes a message from any member, including one that this member addressed to itself.
    pub(super) fn on_message(&mut self, message: Message) {
        if message.to != self.config.id || self.outbox.broken.is_some() {
            return;
        }
        if let Some(index) = commit_limit(&message.body) {
            fact(Fact::CommitProven { index });
        }
        if let MessageBody::Snapshot { mark } = message.body {
            return self.install(message.from, message.term, mark);
        }
        if let MessageBody::PreVote { last_index, last_term } = message.body {
            // The term does not matter: a member that has been down learns it only from the refusal.
            self.arbiter.is_needed |=
                !self.is_leader_alive() && !self.log.is_covered_by(last_index, last_term);
        }
        if message.term < self.term {
            return self.respond_to_stale_term(&message);
        }
        if message.term > self.term && !self.enter_term_of(&message) {
            return;
        }
        self.dispatch(message);
    }

    /// Handles a message with a higher term, usually by adopting that term. Returns false if it must be ignored.
    fn enter_term_of(&mut self, message: &Message) -> bool {
        // A vote request from the current leader shows that it has stepped down, so the request is not disruptive.
        let is_led = self.is_leader_alive() && message.from != self.leader;
        let leader = match message.body {
            MessageBody::PreVote { .. } => return !is_led && !self.is_election_slow(message.from),
            MessageBody::PreVoteResponse { granted: true } => return true,
            MessageBody::Vote { transfer, .. } => {
                if is_led && !transfer {
                    probe!("consensus vote refused while the leader is alive");
                    return false;
                }
                0
            }
            MessageBody::Append { .. }
            | MessageBody::Committed { .. }
            | MessageBody::Durable { .. }
            | MessageBody::Heartbeat { .. } => message.from,
            _ => 0,
        };
        let is_transferring = self.hands_over();
        let is_transferring =
            if planted!("campaign_against_transferee") { false } else { is_transferring };
        // During a transfer the higher term is the target's, whose vote requests may still be waiting for its fsync.
        // The old leader must not campaign against it.
        let is_overtaken = matches!(self.role_state, RoleState::Leader(_))
            && matches!(message.body, MessageBody::HeartbeatResponse { .. })
            && !is_transferring;
        self.become_follower(message.term, leader);
        if planted!("deposed_leader_waits_to_campaign") {
            return true;
        }
        if is_overtaken {
            // A member has rejoined with a higher term from a failed election, which forces a new election. The
            // deposed leader is the best candidate, so expire its election timer: it campaigns on the next tick.
            probe!("consensus leader deposed by a failed election");
            self.election_elapsed_ticks = self.randomized_timeout_ticks;
        }
        true
    }

    /// Responds to a stale leader or pre-candidate with the current term. Other stale messages are ignored.
    fn respond_to_stale_term(&mut self, message: &Message) {
        match message.body {
            // This member may have raised its term while partitioned, and then cannot follow the leader. The response
            // makes the leader step down, and the next election brings both to the same term.
            MessageBody::Append { .. }
            | MessageBody::Committed { .. }
            | MessageBody::Durable { .. }
            | MessageBody::Heartbeat { .. } => {
                probe!("consensus leader of an old term answered");
                let body = MessageBody::HeartbeatResponse { context: Bytes::new() };
                self.send(message.from, body);
            }
            MessageBody::PreVote { .. } => {
                self.send(message.from, MessageBody::PreVoteResponse { granted: false });
            }
            _ => {}
        }
    }

    fn dispatch(&mut self, message: Message) {
        let Message { from, term, body, .. } = message;
        match body {
            MessageBody::PreVote { last_index, last_term } => {
                self.on_pre_vote(from, term, last_index, last_term);
            }
            MessageBody::Vote { last_index, last_term, .. } => {
                self.on_vote(from, last_index, last_term);
            }
            MessageBody::PreVoteResponse { granted } => {
                self.on_pre_vote_response(from, term, granted);
            }
            MessageBody::VoteResponse { granted } => self.on_vote_response(from, granted),
            MessageBody::Append { prev_index, prev_term, entries, commit } => {
                if self.follow(from) {
                    let prev = EntryId { index: prev_index, term: prev_term };
                    self.on_append(prev, entries, commit);
                }
            }
            MessageBody::Committed { last_index, last_term, commit } => {
                if self.follow(from) {
                    self.on_committed(EntryId { index: last_index, term: last_term }, commit);
                }
            }
            MessageBody::Durable { last_index, last_term, commit, durable } => {
                let last = EntryId { index: last_index, term: last_term };
                if self.follow(from) && self.on_committed(last, commit) {
                    self.on_leader_durable(durable.min(last_index));
                }
            }
            MessageBody::Held(held) => self.arbiter.held = held,
            MessageBody::Heartbeat { commit, context } => {
                if self.follow(from) {
                    self.on_heartbeat(commit, context);
                }
            }
            MessageBody::AppendAccepted { index } => self.on_accepted(from, index),
            MessageBody::AppendRejected { rejected, hint_index, hint_term } => {
                let hint = EntryId { index: hint_index, term: hint_term };
                self.on_rejected(from, rejected, hint);
            }
            MessageBody::HeartbeatResponse { context } => {
                self.on_heartbeat_response(from, &context);
            }
            MessageBody::Propose { command } => self.on_propose(command),
            MessageBody::ReadIndex { context } => self.on_read_index(from, context),
            MessageBody::ReadIndexResponse { context, index } => {
                self.on_read_index_response(context, index);
            }
            MessageBody::TimeoutNow => self.on_timeout_now(from),
            MessageBody::Snapshot { .. } => unreachable!("snapshots are handled before dispatch"),
        }
    }

    /// Accepts `leader` as the leader of this term. If this member leads the same term, that is a safety violation, and
    /// false is returned.
    fn follow(&mut self, leader: NodeId) -> bool {
        if matches!(self.role_state, RoleState::Leader(_)) {
            self.outbox.broken =
                Some(SafetyViolation::TwoLeaders { term: self.term, other: leader });
            return false;
        }
        if self.leader != leader || !matches!(self.role_state, RoleState::Follower) {
            self.become_follower(self.term, leader);
        }
        self.election_elapsed_ticks = 0;
        self.arbiter.is_needed = false;
        true
    }
}

/// Returns the highest index that a follower may commit on receiving a message. Only the simulator's checks use it.
fn commit_limit(body: &MessageBody) -> Option<Index> {
    match body {
        MessageBody::Append { prev_index, entries, commit, .. } => {
            Some(prev_index.saturating_add(entries.len() as Index).min(*commit))
        }
        MessageBody::Committed { last_index, commit, .. }
        | MessageBody::Durable { last_index, commit, .. } => Some((*last_index).min(*commit)),
        MessageBody::Heartbeat { commit, .. } => Some(*commit),
        MessageBody::Snapshot { mark } => Some(mark.index),
        _ => None,
    }
}
