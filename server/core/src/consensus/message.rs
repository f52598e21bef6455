//! Raft messages exchanged between members.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::types::{Entry, Held, Index, NodeId, SnapshotMark, Term};

/// A Raft message from one member to another.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// ID of the sender.
    pub from: NodeId,
    /// ID of the recipient.
    pub to: NodeId,
    /// The sender's term. In a pre-vote request, the term in which the sender would campaign.
    pub term: Term,
    /// Message type and payload.
    pub body: MessageBody,
}

/// Type and payload of a Raft message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MessageBody {
    /// Pre-vote request (Raft thesis §9.6). It changes neither the recipient's term nor its vote.
    PreVote {
        /// Index of the pre-candidate's last log entry.
        last_index: Index,
        /// Term of the pre-candidate's last log entry.
        last_term: Term,
    },
    /// Response to `PreVote`. The message carries the request's term if granted, and the voter's own term if not.
    PreVoteResponse {
        /// Whether the voter would grant its vote.
        granted: bool,
    },
    /// Vote request: the `RequestVote` RPC (Raft paper §5.2).
    Vote {
        /// Index of the candidate's last log entry.
        last_index: Index,
        /// Term of the candidate's last log entry.
        last_term: Term,
        /// Whether this election is a leadership transfer, in which voters may vote although their leader is alive.
        transfer: bool,
    },
    /// Response to `Vote`.
    VoteResponse {
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Replicates the entries after `prev_index`: the `AppendEntries` RPC (Raft paper §5.3).
    Append {
        /// Index of the entry that precedes `entries`.
        prev_index: Index,
        /// Term of the entry at `prev_index`.
        prev_term: Term,
        /// Consecutive entries. Empty if the leader only probes whether the logs match up to `prev_index`.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Announces a new commit index. A follower responds only if its log does not match at `last_index`.
    Committed {
        /// Index of the last entry that the leader has sent to this follower.
        last_index: Index,
        /// Term of the entry at `last_index`.
        last_term: Term,
        /// The leader's commit index.
        commit: Index,
    },
    /// Acknowledges that the follower's log is durable and matches the leader's up to `index`.
    AppendAccepted {
        /// The follower's match index.
        index: Index,
    },
    /// Rejects an append that failed the consistency check. The leader retries from `hint_index` or earlier.
    AppendRejected {
        /// The `prev_index` of the rejected append.
        rejected: Index,
        /// Highest index at which the two logs could match.
        hint_index: Index,
        /// Term of the follower's entry at `hint_index`.
        hint_term: Term,
    },
    /// Leader heartbeat. It also carries the commit index and confirms pending reads.
    Heartbeat {
        /// The leader's commit index, capped at the follower's match index.
        commit: Index,
        /// Number of the heartbeat round that pending reads wait for. Empty if no read is pending.
        context: Bytes,
    },
    /// Response to `Heartbeat`.
    HeartbeatResponse {
        /// The heartbeat's `context`, echoed back.
        context: Bytes,
    },
    /// Describes a snapshot from the leader. The event loop transfers the data separately, and passes this message to
    /// the recipient's core only after the snapshot is installed and durable.
    Snapshot {
        /// Last index, term and membership of the snapshot.
        mark: SnapshotMark,
    },
    /// A proposal that a follower forwards to the leader.
    Propose {
        /// The proposed state machine command.
        command: Bytes,
    },
    /// A follower's request for a read index (Raft thesis §6.4).
    ReadIndex {
        /// Unique ID of this read attempt.
        context: Bytes,
    },
    /// The leader's response to `ReadIndex`.
    ReadIndexResponse {
        /// The `context` of the request.
        context: Bytes,
        /// The read index. The read may be served once this index is applied.
        index: Index,
    },
    /// Instructs the target of a leadership transfer to start an election immediately (Raft thesis §3.10).
    TimeoutNow,
    /// Like `Committed`, and also lets the follower commit entries up to `durable` once they are durable on its disk.
    Durable {
        /// Index of the last entry that the leader has sent to this follower.
        last_index: Index,
        /// Term of the entry at `last_index`.
        last_term: Term,
        /// The leader's commit index.
        commit: Index,
        /// Index up to which the leader's log is durable. At most `last_index`.
        durable: Index,
    },
    /// Tells an arbiter which entries it must keep.
    Held(Held),
}

/// Formats a message for logs. `Append 41@7..+3 commit 40` carries three entries that follow entry 41 of term 7.
impl fmt::Display for MessageBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let granted = |granted: bool| if granted { "granted" } else { "refused" };
        match self {
            Self::PreVote { last_index, last_term } => {
                write!(f, "PreVote log {last_index}@{last_term}")
            }
            Self::PreVoteResponse { granted: yes } => {
                write!(f, "PreVoteResponse {}", granted(*yes))
            }
            Self::Vote { last_index, last_term, transfer } => {
                let wish = if *transfer { " transfer" } else { "" };
                write!(f, "Vote log {last_index}@{last_term}{wish}")
            }
            Self::VoteResponse { granted: yes } => write!(f, "VoteResponse {}", granted(*yes)),
            Self::Append { prev_index, prev_term, entries, commit } => {
                write!(f, "Append {prev_index}@{prev_term}..+{} commit {commit}", entries.len())
            }
            Self::Committed { last_index, last_term, commit } => {
                write!(f, "Committed {commit} log {last_index}@{last_term}")
            }
            Self::AppendAccepted { index } => write!(f, "AppendAccepted {index}"),
            Self::AppendRejected { rejected, hint_index, hint_term } => {
                write!(f, "AppendRejected {rejected} hint {hint_index}@{hint_term}")
            }
            Self::Heartbeat { commit, context } => {
                let round = if context.is_empty() { "" } else { " for reads" };
                write!(f, "Heartbeat commit {commit}{round}")
            }
            Self::HeartbeatResponse { context } => {
                let round = if context.is_empty() { "" } else { " for reads" };
                write!(f, "HeartbeatResponse{round}")
            }
            Self::Snapshot { mark } => write!(f, "Snapshot {}@{}", mark.index, mark.term),
            Self::Propose { command } => write!(f, "Propose {} B", command.len()),
            Self::ReadIndex { .. } => f.write_str("ReadIndex"),
            Self::ReadIndexResponse { index, .. } => write!(f, "ReadIndexResponse {index}"),
            Self::TimeoutNow => f.write_str("TimeoutNow"),
            Self::Durable { last_index, last_term, commit, durable } => {
                write!(f, "Committed {commit} durable {durable} log {last_index}@{last_term}")
            }
            Self::Held(Held { by_all, by_two }) => {
                write!(f, "Held by all {by_all} by two {by_two}")
            }
        }
    }
}
