//! The events of the loop, and its answers to callers that wait.

use tokio::sync::{mpsc, oneshot};

use super::Fatal;
use crate::command::{Applied, Downgrade, Draft, ProposalId, Rejected};
use crate::consensus::TransferError;
use crate::consensus::types::{AppendToken, Index, Message, NodeId};
use crate::mvcc::Store;
use crate::peer::{Closed, Inbox, Received, Share};

/// Why the node gave no answer. For a proposal the outcome is unknown, but for `NoLeader` and `TooManyRequests`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// Nobody leads, so nothing was proposed.
    #[error("no leader")]
    NoLeader,
    /// Another member leads, and only a leader can hand that over.
    #[error("not the leader")]
    NotLeader,
    /// The member to hand over to is no voter.
    #[error("no voter to hand over to")]
    BadTransferee,
    /// The other member did not take leadership in time.
    #[error("leadership was not taken over in time")]
    TransferTimeout,
    /// No answer in time.
    #[error("request timed out")]
    Timeout,
    /// The member is stopping.
    #[error("server stopped")]
    Stopped,
    /// More is waiting than the member takes; nothing was proposed.
    #[error("too many requests")]
    TooManyRequests,
}

/// Who waits for a proposal.
pub type ProposalWaiter = oneshot::Sender<Result<Result<Applied, Rejected>, NodeError>>;

/// Who waits for a read index.
pub type ReadWaiter = oneshot::Sender<Result<(), NodeError>>;

/// Who waits until the state is defragmented; false when the disk has no space for that.
pub type Defragmented = oneshot::Sender<Result<bool, NodeError>>;

/// A change that a client wants.
pub struct Proposal {
    /// What the log will carry.
    pub draft: Draft,
    /// Who waits.
    pub reply: ProposalWaiter,
}

/// A snapshot that lies beside the state.
pub struct Written {
    /// The message it belongs to.
    pub message: Message,
    /// What it holds.
    pub store: Store,
    /// Told whether the snapshot was installed.
    pub reply: oneshot::Sender<bool>,
}

/// Everything the loop reacts to, beside its tick.
pub enum Event {
    /// A peer said something, or sent its state. Entries come with their share of the inbox.
    Peer(Received, Option<Share>),
    /// A client wants a change, which has its share of the inbox.
    Propose(Proposal, Share),
    /// A client wants to read what is committed.
    Read {
        /// Who waits.
        reply: ReadWaiter,
    },
    /// Leadership is to be handed over.
    Transfer {
        /// To whom.
        to: NodeId,
        /// Told whether that begins.
        reply: oneshot::Sender<Result<(), TransferError>>,
    },
    /// The log is durable up to this append.
    Persisted(AppendToken),
    /// Entries were applied.
    Applied {
        /// Up to here.
        index: Index,
        /// What this member's proposals among them answered.
        answers: Vec<(ProposalId, Result<Applied, Rejected>)>,
    },
    /// The state is durable up to here.
    Flushed(Index),
    /// A peer's snapshot was written beside the state, and is durable.
    SnapshotWritten(Box<Written>),
    /// A peer's snapshot is installed.
    SnapshotInstalled {
        /// The message it belongs to.
        message: Message,
        /// Told so.
        reply: oneshot::Sender<bool>,
    },
    /// A peer's snapshot is damaged, or of a format that this program does not know: the state stays.
    SnapshotRefused {
        /// Told so.
        reply: oneshot::Sender<bool>,
    },
    /// A snapshot for a follower was sent, or was not.
    SnapshotSent {
        /// To whom.
        to: NodeId,
        /// Whether it arrived.
        ok: bool,
    },
    /// The state's file is to take no more space than it needs.
    Defragment {
        /// Told when that is done, or why it is not.
        reply: Defragmented,
    },
    /// The state's new file is in place, or is not made.
    Defragmented,
    /// The state's file is damaged, and what it held is in memory.
    StateDamaged,
    /// A segment of the log is damaged, though nobody has read it yet.
    LogDamaged,
    /// The log is durably cut behind the state, and its old segments are gone.
    LogMended,
    /// The log writes the earlier format.
    LogDowngraded {
        /// The setting that asked for it.
        downgrade: Downgrade,
        /// Whether no segment of the newer format is left.
        is_done: bool,
    },
    /// The member is asked to stop.
    Stop,
    /// The applier has flushed the state and is gone.
    Stopped,
    /// Storage cannot be trusted.
    Fatal(Fatal),
}

/// The ways to the peers speak to the loop as everybody else does: by its one inbox. They bring no entries.
impl Inbox for mpsc::Sender<Event> {
    async fn give(&self, received: Received) -> Result<(), Closed> {
        self.send(Event::Peer(received, None)).await.map_err(|_| Closed)
    }
}
