//! The events that the event loop handles, and the errors that it returns to callers.

use tokio::sync::{mpsc, oneshot};

use super::Fatal;
use crate::command::{Applied, Downgrade, Draft, ProposalId, Rejected};
use crate::consensus::TransferError;
use crate::consensus::types::{AppendToken, Index, Message, NodeId};
use crate::mvcc::Store;
use crate::peer::{BytePermit, Closed, Inbox, Received};

/// Why a request to the node failed. A proposal's outcome is unknown, except after `NoLeader` and `TooManyRequests`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// There is no leader, so nothing was proposed.
    #[error("no leader")]
    NoLeader,
    /// Only the leader can transfer leadership, and this member is not the leader.
    #[error("not the leader")]
    NotLeader,
    /// The target of a leadership transfer is not a voter.
    #[error("the leadership transfer target is not a voter")]
    BadTransferee,
    /// The target of a leadership transfer did not become the leader in time.
    #[error("leadership transfer timed out")]
    TransferTimeout,
    /// The request did not complete in time.
    #[error("request timed out")]
    Timeout,
    /// The member is stopping.
    #[error("server stopped")]
    Stopped,
    /// A queue limit was reached, so nothing was proposed.
    #[error("too many requests")]
    TooManyRequests,
}

/// Reply channel for a proposal.
pub type ProposalWaiter = oneshot::Sender<Result<Result<Applied, Rejected>, NodeError>>;

/// Reply channel for a `ReadIndex` request.
pub type ReadWaiter = oneshot::Sender<Result<(), NodeError>>;

/// Reply channel for a defragmentation. Receives `false` if the disk lacks the space.
pub type Defragmented = oneshot::Sender<Result<bool, NodeError>>;

/// A command to propose, with its reply channel.
pub struct Proposal {
    /// The encoded command, still without a proposal id.
    pub draft: Draft,
    /// Receives the result of applying the command.
    pub reply: ProposalWaiter,
}

/// A received snapshot that is durable in a temporary file, but not installed yet.
pub struct ReceivedSnapshot {
    /// The Raft message that carried the snapshot.
    pub message: Message,
    /// The store opened on the temporary file.
    pub store: Store,
    /// Receives whether the snapshot was installed.
    pub reply: oneshot::Sender<bool>,
}

/// An input to the event loop, other than its tick.
pub enum Event {
    /// A message, request or snapshot from a peer. An append with entries holds a permit from the inbox's byte budget.
    Peer(Received, Option<BytePermit>),
    /// A client's proposal, with its permit from the inbox's byte budget.
    Propose(Proposal, BytePermit),
    /// A linearizable read needs a read index.
    Read {
        /// Notified once the read index is applied.
        reply: ReadWaiter,
    },
    /// A request to transfer leadership.
    Transfer {
        /// The target member.
        to: NodeId,
        /// Receives whether the transfer has started.
        reply: oneshot::Sender<Result<(), TransferError>>,
    },
    /// The WAL is durable up to this append.
    Persisted(AppendToken),
    /// Entries were applied.
    Applied {
        /// The new applied index.
        index: Index,
        /// The results of the applied proposals.
        answers: Vec<(ProposalId, Result<Applied, Rejected>)>,
    },
    /// The store is durable up to this index.
    Flushed(Index),
    /// A peer's snapshot is durable in the temporary state file.
    SnapshotWritten(Box<ReceivedSnapshot>),
    /// A peer's snapshot is installed.
    SnapshotInstalled {
        /// The Raft message that carried the snapshot.
        message: Message,
        /// Reports the success to the sender.
        reply: oneshot::Sender<bool>,
    },
    /// A peer's snapshot is corrupt or has an unknown format. The current store is kept.
    SnapshotRefused {
        /// Reports the failure to the sender.
        reply: oneshot::Sender<bool>,
    },
    /// A snapshot transfer to a follower has ended.
    SnapshotSent {
        /// The receiving follower.
        to: NodeId,
        /// Whether the transfer succeeded.
        ok: bool,
    },
    /// A request to defragment the state file.
    Defragment {
        /// Receives the result.
        reply: Defragmented,
    },
    /// A defragmentation into a new file has completed or failed.
    Defragmented,
    /// The scrubber found corruption in a part of the state file that can be rewritten from memory.
    StateDamaged,
    /// The scrubber found a corrupt WAL segment.
    LogDamaged,
    /// The WAL is durably truncated up to the flushed index, and its old segments are removed.
    LogMended,
    /// The WAL now writes the previous release's format.
    LogDowngraded {
        /// The downgrade setting that requested this.
        downgrade: Downgrade,
        /// Whether all segments in the newer format are gone.
        is_done: bool,
    },
    /// A request for a graceful shutdown.
    Stop,
    /// The applier has flushed the store and exited.
    Stopped,
    /// A fatal error that stops the member.
    Fatal(Fatal),
}

/// Lets outbound peer connections post events to the inbox. They carry no entries, so they need no permit.
impl Inbox for mpsc::Sender<Event> {
    async fn give(&self, received: Received) -> Result<(), Closed> {
        self.send(Event::Peer(received, None)).await.map_err(|_| Closed)
    }
}

/// Starts the peer connections, which report to the event loop. Not generic, so that they are compiled in this crate.
pub fn connect_peers(
    own: crate::peer::LocalPeer,
    platform: &crate::platform::Platform,
    settings: crate::peer::ConnectionSettings,
    inbox: &mpsc::Sender<Event>,
    spawn: crate::peer::Spawn,
) -> crate::peer::Peers {
    crate::peer::Peers::greeting(own, platform, &[].into(), settings, inbox, spawn)
}
