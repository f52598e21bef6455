//! Reports Raft messages and core state to the simulator's observer. Nothing here modifies the core.

use super::core::Core;
use super::types::{Index, Message, MessageBody, NodeId};
use crate::probe::{MessageKind, MessageSummary, RaftEvent, RaftState, raft_event};

impl Core {
    /// Returns the part of this member's Raft state that the observer records with each event.
    pub(super) fn own(&self) -> RaftState<'_> {
        RaftState {
            id: self.config.id,
            term: self.term,
            leader: self.leader,
            first: self.log.first_index(),
            last: self.log.last_index(),
            last_term: self.log.last_term(),
            durable: self.log.stable(),
            commit: self.log.commit(),
            applied: self.log.applied_index(),
            idle_ticks: self.stall.idle_ticks,
            voters: &self.membership.voters,
            election_ticks: self.config.election_timeout_ticks,
            heartbeat_ticks: self.config.heartbeat_ticks,
        }
    }

    /// Returns the [`successor`](Core::successor) for a leadership transfer, and reports the choice to the simulator.
    pub fn heir(&self) -> Option<NodeId> {
        self.successor().inspect(|heir| raft_event(|| RaftEvent::Chooses(self.own(), *heir)))
    }
}

/// Reports a newly created outgoing message to the simulator's observer, and returns the message unchanged.
pub(super) fn trace_sent(message: Message) -> Message {
    raft_event(|| RaftEvent::Says(note(message.to, &message)));
    message
}

/// Summarizes a message sent to or received from `peer`, for the simulator's observer.
pub(super) fn note(peer: NodeId, message: &Message) -> MessageSummary {
    let round = |context: &[u8]| context.try_into().map_or(0, u64::from_be_bytes);
    let word = match message.body {
        MessageBody::PreVote { last_index, last_term } => {
            MessageKind::PreVote((last_term, last_index))
        }
        MessageBody::Vote { last_index, last_term, transfer } => {
            MessageKind::Vote { log: (last_term, last_index), transfer }
        }
        MessageBody::PreVoteResponse { granted: true } => MessageKind::PreVoteGranted,
        MessageBody::VoteResponse { granted: true } => MessageKind::VoteGranted,
        MessageBody::PreVoteResponse { .. } | MessageBody::VoteResponse { .. } => {
            MessageKind::Refused
        }
        MessageBody::Append { prev_index: prev, ref entries, .. } => {
            MessageKind::Append { prev, last: prev.saturating_add(entries.len() as Index) }
        }
        MessageBody::Committed { last_index, .. } | MessageBody::Durable { last_index, .. } => {
            MessageKind::Committed(last_index)
        }
        MessageBody::AppendAccepted { index } => MessageKind::Accepted(index),
        MessageBody::AppendRejected { hint_index, .. } => MessageKind::Rejected(hint_index),
        MessageBody::Heartbeat { commit, ref context } => {
            MessageKind::Heartbeat { commit, round: round(context) }
        }
        MessageBody::HeartbeatResponse { ref context } => {
            MessageKind::HeartbeatAnswer(round(context))
        }
        MessageBody::TimeoutNow => MessageKind::TimeoutNow,
        MessageBody::Snapshot { .. } => MessageKind::Snapshot,
        MessageBody::Propose { .. }
        | MessageBody::Held(_)
        | MessageBody::ReadIndex { .. }
        | MessageBody::ReadIndexResponse { .. } => MessageKind::Other,
    };
    MessageSummary { peer, term: message.term, word }
}
