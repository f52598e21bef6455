//! What comes from a peer, and to whom it is given: the transport knows no loop.

use std::future::Future;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::allowance::Share;
use super::history::{History, Position};
use super::lease::LeaseTime;
use super::members::Roster;
use super::records::{Lent, RecordName};
use super::refusal::Disowned;
use crate::consensus::types::{Message, NodeId};
use crate::identity::Life;

/// What a peer sent to this member.
#[derive(Debug)]
pub enum Received {
    /// One message, but for a proposal.
    Message(Message),
    /// A proposal that a peer passes on.
    Proposal {
        /// The message that carries it.
        message: Message,
        /// Its share of what a leader's log takes.
        share: Share,
    },
    /// The way of proposals to a peer broke: proposals on it may be lost.
    ProposalsLost {
        /// The peer.
        to: NodeId,
    },
    /// A peer takes this member's disk for another one, and will never listen to it.
    Disowned(Disowned),
    /// The same from a peer of this release, with that peer's history.
    Refused(Disowned, Box<History>),
    /// A peer of the same history has opened a stream.
    Committed {
        /// The peer.
        member: NodeId,
        /// The last entry that it knows to be committed.
        position: Position,
    },
    /// A snapshot begins to come.
    Snapshot(Snapshot),
    /// A member has lost its log, and asks to be taken in anew.
    Rejoins {
        /// The member.
        member: NodeId,
        /// The life that it begins.
        life: Life,
    },
    /// A member that does not lead asks for the time of a lease.
    AsksLessor {
        /// Which lease.
        id: i64,
        /// Whether all of its time begins anew.
        renews: bool,
        /// Told the time; never, if this member does not lead either.
        reply: oneshot::Sender<Option<LeaseTime>>,
    },
    /// A member that joins asks who belongs to the cluster.
    AsksMembers {
        /// Told so; never, if this member has not heard of it yet.
        reply: oneshot::Sender<Roster>,
    },
    /// A member has damaged records, and asks for this one's.
    WantsRecords {
        /// Which records.
        names: Vec<RecordName>,
        /// Told some of them.
        reply: oneshot::Sender<Lent>,
    },
    /// A member has lost its state, and asks for this one's.
    WantsState {
        /// Told the chunks, as of a snapshot.
        reply: oneshot::Sender<mpsc::Receiver<Bytes>>,
    },
}

/// The state of a peer, while it comes.
#[derive(Debug)]
pub struct Snapshot {
    /// The message it belongs to.
    pub message: Message,
    /// The state in chunks. They end early when the peer does.
    pub chunks: mpsc::Receiver<Bytes>,
    /// Told whether the snapshot was installed.
    pub reply: oneshot::Sender<bool>,
}

impl Received {
    /// The message of consensus in it, if it has one.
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

/// Nobody takes anything any more: the member is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closed;

/// Where received things go.
pub trait Inbox: Clone + Send + Sync + 'static {
    /// Gives one thing; waits while the inbox is full, which slows the peer down.
    fn give(&self, received: Received) -> impl Future<Output = Result<(), Closed>> + Send;
}
