//! The state that the event loop's components (storage, integrity, membership and flow control) share.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::Fatal;
use super::event::Proposal;
use super::handle::Shared;
use super::proposals::Proposals;
use super::shutdown::Stopping;
use super::storage::{applier, wal_writer};
use crate::command::{Body, Draft, Header, ProposalId};
use crate::consensus::Core;
use crate::consensus::types::{Index, NodeId, Role};
use crate::peer::Peers;

/// The Raft core, and the channels from the event loop to the peers and the other tasks.
pub(crate) struct Context {
    pub(crate) core: Core,
    pub(crate) shared: Arc<Shared>,
    pub(crate) peers: Peers,
    pub(crate) writer: mpsc::UnboundedSender<wal_writer::Job>,
    pub(crate) applier: mpsc::UnboundedSender<applier::Job>,
    pub(crate) proposals: Proposals,
    pub(crate) applied: Index,
    pub(crate) stopping: Stopping,
    /// The error with which the loop exits at the end of the current batch of events.
    pub(crate) ending: Option<Fatal>,
    /// The error to return after a graceful shutdown that the member started itself because it was removed.
    pub(crate) leaving: Option<Fatal>,
}

impl Context {
    /// Shuts down because member `by` reported this member's removal, after a delay that lets pending responses go out.
    pub(crate) fn leave(&mut self, by: NodeId) {
        tracing::warn!("this member was removed from the cluster");
        self.leaving = Some(Fatal::Removed { by });
        self.stopping.linger(election_ticks(&self.shared.config));
    }

    /// Returns the ticks of silence after which a member is considered down.
    pub(crate) fn liveness_timeout_ticks(&self) -> u32 {
        2 * election_ticks(&self.shared.config)
    }

    pub(crate) fn leads(&self) -> bool {
        self.core.role() == Role::Leader
    }

    /// Proposes `body` without waiting for the result. The proposal may be lost.
    pub(crate) fn propose_untracked(&mut self, body: &Body) {
        let draft = Draft::new(Header::of(ProposalId::default()), body);
        let (reply, _) = oneshot::channel();
        self.proposals.join(Proposal { draft, reply });
    }
}

/// Returns the election timeout in ticks of one heartbeat interval; at least 2.
pub fn election_ticks(config: &crate::config::Config) -> u32 {
    let ticks = config.election_timeout.as_nanos() / config.heartbeat_interval.as_nanos().max(1);
    u32::try_from(ticks).unwrap_or(u32::MAX).max(2)
}
