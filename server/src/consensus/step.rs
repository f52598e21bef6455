//! A message comes in: the rules of terms, and where each kind goes.

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::log::EntryId;
use super::talk::note;
use super::types::{Broken, Index, Message, MessageBody, NodeId};
use crate::probe::{Fact, Talk, fact, talk};
use crate::{planted, probe};

impl Core {
    /// Takes a message from another member.
    pub fn step(&mut self, message: Message) {
        let is_heard = message.to == self.config.id && self.outbox.broken.is_none();
        if is_heard {
            talk(|| Talk::Hears(self.own(), note(message.from, &message)));
        }
        self.on_message(message);
        if is_heard && self.outbox.broken.is_none() {
            talk(|| Talk::Acted(self.term));
        }
        self.check_after_event();
    }

    /// Takes a message from any member, this one included.
    pub(super) fn on_message(&mut self, message: Message) {
        if message.to != self.config.id || self.outbox.broken.is_some() {
            return;
        }
        if let Some(index) = vouched(&message.body) {
            fact(Fact::Vouched { index });
        }
        if let MessageBody::Snapshot { mark } = message.body {
            return self.install(message.from, message.term, mark);
        }
        if message.term < self.term {
            return self.answer_old_term(&message);
        }
        if message.term > self.term && !self.enter_term_of(&message) {
            return;
        }
        self.dispatch(message);
    }

    /// Follows a message into its higher term; returns false when it is to be ignored.
    fn enter_term_of(&mut self, message: &Message) -> bool {
        // A leader that asks for votes leads no more.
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
            | MessageBody::Heartbeat { .. } => message.from,
            _ => 0,
        };
        // The heir of a leader that hands over asks for votes once its own is durable, and is to have them.
        let is_overtaken = matches!(self.role_state, RoleState::Leader(_))
            && matches!(message.body, MessageBody::HeartbeatResponse { .. })
            && (!self.hands_over() || planted!("S34"));
        self.become_follower(message.term, leader);
        if is_overtaken && !planted!("S21") {
            // A member came back that had campaigned in vain, in a term of its own, and needs a leader of a
            // higher one. Who led until now is the best candidate: the next tick makes it one.
            probe!("consensus leader overtaken by a term without one");
            self.election_elapsed_ticks = self.randomized_timeout_ticks;
        }
        true
    }

    /// Tells the sender of an old term which term it is, where that helps it.
    fn answer_old_term(&mut self, message: &Message) {
        match message.body {
            // A member cut off with a higher term refuses its leader; the answer makes the leader
            // step down and an election bring them together again.
            MessageBody::Append { .. }
            | MessageBody::Committed { .. }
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
            MessageBody::Snapshot { .. } => unreachable!("step takes snapshots itself"),
        }
    }

    /// `leader` speaks as the leader of this term; false when that cannot be.
    fn follow(&mut self, leader: NodeId) -> bool {
        if matches!(self.role_state, RoleState::Leader(_)) {
            self.outbox.broken = Some(Broken::TwoLeaders { term: self.term, other: leader });
            return false;
        }
        if self.leader != leader || !matches!(self.role_state, RoleState::Follower) {
            self.become_follower(self.term, leader);
        }
        self.election_elapsed_ticks = 0;
        true
    }
}

/// How far a message can move the commit index of a follower. Only the observer is told.
fn vouched(body: &MessageBody) -> Option<Index> {
    match body {
        MessageBody::Append { prev_index, entries, commit, .. } => {
            Some(prev_index.saturating_add(entries.len() as Index).min(*commit))
        }
        MessageBody::Committed { last_index, commit, .. } => Some((*last_index).min(*commit)),
        MessageBody::Heartbeat { commit, .. } => Some(*commit),
        MessageBody::Snapshot { mark } => Some(mark.index),
        _ => None,
    }
}
