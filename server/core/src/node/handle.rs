//! The API services' interface to the node: proposals, `ReadIndex`, and access to the store and the Raft status.

mod freshness;
mod lease_time;
mod members;
mod policy;
mod propose;
mod shared;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use super::event::{Event, NodeError};
use super::metrics::Metrics;
use super::storage::store_scheduler;
use crate::auth::Authenticator;
use crate::config::Config;
use crate::consensus::TransferError;
use crate::consensus::types::{Index, NodeId, Term};
use crate::identity::Identity;
use crate::meters::Meters;
use crate::mvcc::Store;
use crate::peer::{ByteBudget, Traffic};
use crate::platform::{Platform, timeout};
use crate::probe;
use crate::watch::Hub;
pub use freshness::Freshness;
pub use members::Member;
pub use shared::Shared;

/// A cheap handle to the running node.
#[derive(Clone)]
pub struct Handle(Arc<Shared>);

/// This member's Raft status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// The leader's id; 0 if unknown.
    pub leader: NodeId,
    /// The current term.
    pub term: Term,
    /// The term in the durable hard state, which a restart would recover.
    pub durable_term: Term,
    /// Highest index known committed.
    pub commit_index: Index,
    /// Highest index applied.
    pub applied_index: Index,
    /// Whether the previous release can read this member's storage.
    pub is_downgraded: bool,
}

impl NodeStatus {
    /// Returns the term and the leader (0 if unknown) to report to clients. A term is not reported until it is
    /// durable.
    pub fn told(&self) -> (Term, NodeId) {
        let is_durable = self.term == self.durable_term;
        (self.durable_term, if is_durable { self.leader } else { 0 })
    }
}

impl Handle {
    pub fn new(shared: Arc<Shared>) -> Handle {
        Handle(shared)
    }

    pub fn shared(&self) -> &Arc<Shared> {
        &self.0
    }

    /// Returns the cluster id and this member's id.
    pub fn identity(&self) -> Identity {
        self.0.identity
    }

    /// Returns the member's metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    pub fn meters(&self) -> &Arc<Meters> {
        &self.0.meters
    }

    /// Returns the counters of messages to and from each peer.
    pub fn traffic(&self) -> &Traffic {
        &self.0.traffic
    }

    /// Returns the member's configuration.
    pub fn config(&self) -> &Config {
        &self.0.config
    }

    /// Returns the authenticator, which hashes passwords and verifies tokens.
    pub fn authenticator(&self) -> &Authenticator {
        &self.0.authenticator
    }

    /// Returns the clock, disk, network and entropy source, which are real or simulated.
    pub fn platform(&self) -> &Platform {
        &self.0.platform
    }

    /// Returns the current store. Do not hold it across an await: installing a snapshot replaces it.
    pub fn store(&self) -> Arc<Store> {
        self.0.store()
    }

    /// Returns this member's Raft status.
    pub fn status(&self) -> NodeStatus {
        *self.0.status.read().expect("lock poisoned")
    }

    /// Subscribes to the member's health: whether it can serve requests.
    pub fn serves(&self) -> watch::Receiver<bool> {
        self.0.serves.subscribe()
    }

    /// Returns the watch hub. Hold the lock briefly and never across an await.
    pub fn hub(&self) -> &Arc<Mutex<Hub>> {
        &self.0.hub
    }

    /// Wakes the watch sync task, for example for a new watcher or after an outbox has drained.
    pub fn wake_hub(&self) {
        self.0.hub_work.notify_one();
    }

    /// Returns the byte budget for range responses that clients have not read yet.
    pub fn answers(&self) -> &ByteBudget {
        &self.0.answers
    }

    /// Waits until this member has applied everything committed before the call.
    pub async fn read_index(&self) -> Result<(), NodeError> {
        let (reply, answer) = oneshot::channel();
        let began = self.0.platform.clock.now();
        let read = self.ask(Event::Read { reply }, answer).await.and_then(|read| read);
        read.inspect_err(|error| self.0.metrics.read_failed(*error))?;
        self.0.freshness.confirm(began);
        crate::window!("window after read index");
        Ok(())
    }

    /// Transfers leadership to `to`, and waits until `to` is the leader.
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

    /// Physically removes all compacted revisions from this member's storage, interleaved with its other work.
    pub async fn remove_compacted(&self) -> Result<(), NodeError> {
        // The applier hits the same error and stops the member.
        store_scheduler::remove_compacted(&self.0).await.map_err(|_| NodeError::Stopped)
    }

    /// Defragments the state file. The segment backend shrinks online. With redb no entries are applied meanwhile, so a
    /// leader first transfers leadership. Returns `false` if the disk lacks space for the copied data.
    ///
    /// # Errors
    /// [`NodeError::TooManyRequests`] during another defragmentation or, with redb, while a snapshot is being received.
    pub async fn defragment(&self) -> Result<bool, NodeError> {
        let _running = self.0.metrics.defragmenting.enter();
        let (reply, done) = oneshot::channel();
        let asked = self.0.inbox.send(Event::Defragment { reply }).await;
        asked.map_err(|_| NodeError::Stopped)?;
        done.await.map_err(|_| NodeError::Stopped)?
    }

    async fn ask<T>(&self, event: Event, answer: oneshot::Receiver<T>) -> Result<T, NodeError> {
        // `reserve` and `pin!` keep the future small: an async function stores each argument twice.
        let work = async {
            self.0.inbox.reserve().await.map_err(|_| NodeError::Stopped)?.send(event);
            answer.await.map_err(|_| NodeError::Stopped)
        };
        let answered = timeout(&*self.0.platform.clock, self.request_timeout(), pin!(work)).await;
        answered.inspect_err(|_| probe!("request timed out")).unwrap_or(Err(NodeError::Timeout))
    }

    /// Returns the timeout for a request that has no deadline of its own.
    ///
    /// # Source
    /// etcd `ReqTimeout`: 5 s for the disk and the queue, and two elections.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.0.config.election_timeout
    }

    /// Returns whether this member has space for writes: there is no NOSPACE alarm, and the disk is not full.
    pub(crate) fn has_space(&self) -> bool {
        self.store().cluster().alarms.is_empty() && self.0.ballast.is_held()
    }

    /// Returns whether the live data, not the file size, exceeds the quota. So a compaction frees quota immediately,
    /// and an empty store counts as zero.
    fn is_over_quota(&self) -> bool {
        let quota = self.0.config.quota_backend_bytes;
        quota != 0 && self.store().size_in_use() > quota
    }

    /// Returns the members with a CORRUPT alarm.
    pub fn corrupt_members(&self) -> BTreeSet<u64> {
        self.store().cluster().corrupt.clone()
    }

    /// Returns the members with a NOSPACE alarm, plus this member if its disk is full.
    pub fn alarms(&self) -> BTreeSet<u64> {
        let own = (!self.0.ballast.is_held()).then_some(self.0.identity.member_id);
        self.store().cluster().alarms.iter().copied().chain(own).collect()
    }
}
