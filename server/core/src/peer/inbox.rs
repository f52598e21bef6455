//! Inbound peer events, and the [`Inbox`] trait that decouples the transport from the event loop.

use std::future::Future;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::byte_budget::BytePermit;
use super::history::{History, Position};
use super::lease::LeaseTime;
use super::members::Roster;
use super::records::{RecordCopies, RecordName};
use super::rejection::Rejection;
use crate::consensus::types::{Message, NodeId};
use crate::identity::BootId;

/// An event that the peer transport delivers to this member.
#[derive(Debug)]
pub enum Received {
    /// A Raft message other than a proposal.
    Message(Message),
    /// A proposal forwarded by a peer.
    Proposal {
        /// The message that carries it.
        message: Message,
        /// Its permit from the leader's budget for unapplied proposal bytes.
        share: BytePermit,
    },
    /// The proposal stream to a peer failed, so proposals in flight may be lost.
    ProposalsLost {
        /// The peer.
        to: NodeId,
    },
    /// A peer has permanently rejected this member, for example because its disk was replaced.
    Disowned(Rejection),
    /// Like [`Received::Disowned`], from a peer that also sent its log history.
    Refused(Rejection, Box<History>),
    /// A peer whose history has not forked from this member's has opened a stream.
    Committed {
        /// The peer.
        member: NodeId,
        /// The last entry that it knows to be committed.
        position: Position,
    },
    /// A snapshot transfer has started.
    Snapshot(Snapshot),
    /// A member has lost its log and asks to rejoin under a new incarnation.
    Rejoins {
        /// The member.
        member: NodeId,
        /// Its new incarnation and boot count.
        life: BootId,
    },
    /// A follower forwards a lease renewal or TTL lookup.
    AsksLessor {
        /// The lease id.
        id: i64,
        /// Whether to renew the lease to its full TTL.
        renews: bool,
        /// Receives the lease's TTL; dropped if this member is not the leader.
        reply: oneshot::Sender<Option<LeaseTime>>,
    },
    /// A joining member requests the member list.
    AsksMembers {
        /// Receives the members and what they have published; dropped if this member does not know them yet.
        reply: oneshot::Sender<(Roster, Vec<crate::command::Attributes>)>,
    },
    /// A member requests intact copies of records that are corrupt on its disk.
    WantsRecords {
        /// The requested records.
        names: Vec<RecordName>,
        /// Receives the records, possibly only a subset.
        reply: oneshot::Sender<RecordCopies>,
    },
    /// A member has lost its state machine and requests a copy of this member's.
    WantsState {
        /// Receives the state as a stream of snapshot chunks.
        reply: oneshot::Sender<mpsc::Receiver<Bytes>>,
    },
}

/// A snapshot that is being received from a peer.
#[derive(Debug)]
pub struct Snapshot {
    /// The Raft snapshot message.
    pub message: Message,
    /// The snapshot data. The channel closes early if the peer stops sending.
    pub chunks: mpsc::Receiver<Bytes>,
    /// Receives whether the snapshot was installed.
    pub reply: oneshot::Sender<bool>,
}

impl Received {
    /// Returns the Raft message in this event, if any.
    pub fn message(&self) -> Option<&Message> {
        match self {
            Received::Message(message)
            | Received::Proposal { message, .. }
            | Received::Snapshot(Snapshot { message, .. }) => Some(message),
            Received::ProposalsLost { .. }
            | Received::Disowned(_)
            | Received::Refused(..)
            | Received::Committed { .. }
            | Received::Rejoins { .. }
            | Received::AsksLessor { .. }
            | Received::AsksMembers { .. }
            | Received::WantsRecords { .. }
            | Received::WantsState { .. } => None,
        }
    }
}

/// The inbox is closed because the member is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closed;

/// The consumer of inbound peer events.
pub trait Inbox: Clone + Send + Sync + 'static {
    /// Delivers one event. Waits while the inbox is full, which applies backpressure to the peer.
    fn give(&self, received: Received) -> impl Future<Output = Result<(), Closed>> + Send;
}
