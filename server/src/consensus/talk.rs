//! What the core tells the observer of its messages. Nothing here changes the core.

use super::core::Core;
use super::types::{Index, Message, MessageBody, NodeId};
use crate::probe::{Note, Own, Talk, Word, talk};

impl Core {
    /// What this member knows of itself.
    pub(super) fn own(&self) -> Own<'_> {
        Own {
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

    /// The [`successor`](Core::successor), for a leader that is about to hand over.
    pub fn heir(&self) -> Option<NodeId> {
        self.successor().inspect(|heir| talk(|| Talk::Chooses(self.own(), *heir)))
    }
}

/// Tells of a message that was just made, and gives the message back.
pub(super) fn said(message: Message) -> Message {
    talk(|| Talk::Says(note(message.to, &message)));
    message
}

/// A message from `peer` or to `peer`.
pub(super) fn note(peer: NodeId, message: &Message) -> Note {
    let round = |context: &[u8]| context.try_into().map_or(0, u64::from_be_bytes);
    let word = match message.body {
        MessageBody::PreVote { last_index, last_term } => Word::PreVote((last_term, last_index)),
        MessageBody::Vote { last_index, last_term, transfer } => {
            Word::Vote { log: (last_term, last_index), transfer }
        }
        MessageBody::PreVoteResponse { granted: true } => Word::PreVoteGranted,
        MessageBody::VoteResponse { granted: true } => Word::VoteGranted,
        MessageBody::PreVoteResponse { .. } | MessageBody::VoteResponse { .. } => Word::Refused,
        MessageBody::Append { prev_index: prev, ref entries, .. } => {
            Word::Append { prev, last: prev.saturating_add(entries.len() as Index) }
        }
        MessageBody::Committed { last_index, .. } => Word::Committed(last_index),
        MessageBody::AppendAccepted { index } => Word::Accepted(index),
        MessageBody::AppendRejected { hint_index, .. } => Word::Rejected(hint_index),
        MessageBody::Heartbeat { commit, ref context } => {
            Word::Heartbeat { commit, round: round(context) }
        }
        MessageBody::HeartbeatResponse { ref context } => Word::HeartbeatAnswer(round(context)),
        MessageBody::TimeoutNow => Word::TimeoutNow,
        MessageBody::Snapshot { .. } => Word::Snapshot,
        MessageBody::Propose { .. }
        | MessageBody::ReadIndex { .. }
        | MessageBody::ReadIndexResponse { .. } => Word::Other,
    };
    Note { peer, term: message.term, word }
}
