//! What the services hold of the node: propose, wait for a read index, look at state and status.

mod lease_time;
mod members;
mod shared;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use super::event::{Event, NodeError, Proposal};
use super::metrics::Metrics;
use super::{entrance, storing};
use crate::command::{Alarm, Draft, Header, Proposable, ProposalId, Rejected};
use crate::config::Config;
use crate::consensus::TransferError;
use crate::consensus::types::{Index, NodeId, Term};
use crate::identity::Identity;
use crate::mvcc::Store;
use crate::peer::{Allowance, Traffic};
use crate::platform::{Platform, timeout};
use crate::probe;
use crate::watch::Hub;
pub use members::Member;
pub(crate) use shared::Shared;

/// A cheap handle to the running node.
#[derive(Clone)]
pub struct Handle(Arc<Shared>);

/// Where this member stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Who leads; 0 when unknown.
    pub leader: NodeId,
    /// The current term.
    pub term: Term,
    /// The term with which the member would start again.
    pub durable_term: Term,
    /// Highest index known committed.
    pub commit_index: Index,
    /// Highest index applied.
    pub applied_index: Index,
    /// Whether the earlier program can read this member's storage.
    pub is_downgraded: bool,
}

impl NodeStatus {
    /// The term that clients are told, and who leads it, 0 when unknown. A term that the disk does not hold
    /// yet is told to nobody.
    pub fn told(&self) -> (Term, NodeId) {
        let is_durable = self.term == self.durable_term;
        (self.durable_term, if is_durable { self.leader } else { 0 })
    }
}

impl Handle {
    pub(crate) fn new(shared: Arc<Shared>) -> Handle {
        Handle(shared)
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0
    }

    /// This cluster and this member.
    pub fn identity(&self) -> Identity {
        self.0.identity
    }

    /// What the member counts of itself.
    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Counts of the messages to and from each peer.
    pub fn traffic(&self) -> &Traffic {
        &self.0.traffic
    }

    /// How the member was set up.
    pub fn config(&self) -> &Config {
        &self.0.config
    }

    /// The member's world.
    pub fn platform(&self) -> &Platform {
        &self.0.platform
    }

    /// The current state; a snapshot from the leader replaces it, so do not keep it across awaits.
    pub fn store(&self) -> Arc<Store> {
        self.0.store()
    }

    /// Where this member stands.
    pub fn status(&self) -> NodeStatus {
        *self.0.status.read().expect("no holder panics")
    }

    /// Whether this member can serve now, and from now on.
    pub fn serves(&self) -> watch::Receiver<bool> {
        self.0.serves.subscribe()
    }

    /// The watch hub. Hold the lock briefly and never across an await.
    pub fn hub(&self) -> &Arc<Mutex<Hub>> {
        &self.0.hub
    }

    /// Tells the hub's pump that there is work (a new watcher, room in an outbox).
    pub fn wake_hub(&self) {
        self.0.hub_work.notify_one();
    }

    /// Of which answers to ranges take their share, until clients have taken them.
    pub fn answers(&self) -> &Allowance {
        &self.0.answers
    }

    /// Proposes a change and waits until it is applied here.
    pub async fn propose<R: Proposable>(
        &self,
        request: R,
    ) -> Result<Result<R::Answer, Rejected>, NodeError> {
        if request.grows() && !self.has_space() {
            probe!("write refused for want of space");
            return Ok(Err(Rejected::NoSpace));
        }
        if request.grows() && self.is_over_quota() {
            let alarm = Alarm { member: self.identity().member_id, is_raised: true };
            tracing::warn!(
                "the state is larger than --quota-backend-bytes: the alarm NOSPACE is raised"
            );
            // It is raised by the next one that finds it missing, if it got lost.
            let _ = Box::pin(self.propose(alarm)).await;
            return Ok(Err(Rejected::NoSpace));
        }
        let body = request.into_body();
        if body.is_write() && !self.store().cluster().corrupt.is_empty() {
            return Ok(Err(Rejected::Corrupt));
        }
        let draft = Draft::new(Header::of(ProposalId::default()), &body);
        let (reply, answer) = oneshot::channel();
        let answer = match entrance::proposed(&self.0.proposed, Proposal { draft, reply }) {
            Ok(event) => self.ask(event, answer).await,
            Err(error) => Err(error),
        };
        let answer = answer
            .and_then(|answer| answer)
            .inspect_err(|_| self.0.metrics.proposals_failed.add(1))?;
        // The waiter is found by the proposal's name, which no other proposal has.
        Ok(answer.map(|applied| {
            R::answer(applied).expect("a proposal is answered by what was applied for its name")
        }))
    }

    /// Waits until this member has applied everything committed before the call.
    pub async fn read_index(&self) -> Result<(), NodeError> {
        let (reply, answer) = oneshot::channel();
        let read = self.ask(Event::Read { reply }, answer).await.and_then(|read| read);
        read.inspect_err(|error| self.0.metrics.read_failed(*error))
    }

    /// Hands leadership to another member, and waits until that one leads.
    ///
    /// # Source
    /// etcd `server.go` `moveLeader`.
    pub async fn move_leader(&self, to: NodeId) -> Result<(), NodeError> {
        let (reply, answer) = oneshot::channel();
        self.ask(Event::Transfer { to, reply }, answer).await?.map_err(|error| match error {
            TransferError::NotLeader => NodeError::NotLeader,
            TransferError::NotVoter => NodeError::BadTransferee,
        })?;
        let clock = &self.0.platform.clock;
        let taken_over = async {
            while self.status().leader != to {
                clock.sleep(self.0.config.heartbeat_interval).await;
            }
        };
        let limit = 2 * self.0.config.election_timeout;
        timeout(&**clock, limit, taken_over).await.map_err(|_| NodeError::TransferTimeout)
    }

    /// Removes whatever is left of what was compacted from this member's storage, between its other work.
    pub async fn remove_compacted(&self) -> Result<(), NodeError> {
        // The applier meets the same error, and ends the member.
        storing::remove_compacted(&self.0).await.map_err(|_| NodeError::Stopped)
    }

    /// Lets the state's file take no more space than it needs. Segments shrink while the member works. With redb the
    /// member applies nothing meanwhile, so a leader hands over first. False when the disk has no space for the copies.
    ///
    /// # Errors
    /// [`NodeError::TooManyRequests`] while the state is being defragmented, or redb's file is replaced by a peer's state.
    pub async fn defragment(&self) -> Result<bool, NodeError> {
        let (reply, done) = oneshot::channel();
        let asked = self.0.inbox.send(Event::Defragment { reply }).await;
        asked.map_err(|_| NodeError::Stopped)?;
        done.await.map_err(|_| NodeError::Stopped)?
    }

    async fn ask<T>(&self, event: Event, answer: oneshot::Receiver<T>) -> Result<T, NodeError> {
        let work = async {
            self.0.inbox.send(event).await.map_err(|_| NodeError::Stopped)?;
            answer.await.map_err(|_| NodeError::Stopped)
        };
        timeout(&*self.0.platform.clock, self.request_timeout(), work)
            .await
            .inspect_err(|_| probe!("request timed out"))
            .unwrap_or(Err(NodeError::Timeout))
    }

    /// How long a request may take that brings no deadline of its own.
    ///
    /// # Source
    /// etcd `ReqTimeout`: 5 s for the disk and the queue, and two elections.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.0.config.election_timeout
    }

    /// Whether this member takes writes: no member has raised the alarm, and the disk is not full.
    pub fn has_space(&self) -> bool {
        self.store().cluster().alarms.is_empty() && self.0.ballast.is_held()
    }

    /// By the records that can be read, and not by the file: compaction makes room at once, and an empty
    /// state has no size.
    fn is_over_quota(&self) -> bool {
        let quota = self.0.config.quota_backend_bytes;
        quota != 0 && self.store().size_in_use() > quota
    }

    /// The members that are said to have a damaged state.
    pub fn corrupt_members(&self) -> BTreeSet<u64> {
        self.store().cluster().corrupt.clone()
    }

    /// The members that have no space.
    pub fn alarms(&self) -> BTreeSet<u64> {
        let own = (!self.0.ballast.is_held()).then_some(self.0.identity.member_id);
        self.store().cluster().alarms.iter().copied().chain(own).collect()
    }
}
