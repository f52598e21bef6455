//! The state that a node's components share, such as the handle, the event loop and the applier.

use std::sync::{Arc, Mutex, RwLock};

use tokio::sync::{Notify, mpsc, watch};

use super::{Freshness, NodeStatus};
use crate::auth::Authenticator;
use crate::command::{MemberChange, MemberChangeKind, MemberRecord};
use crate::config::Config;
use crate::consensus::types::NodeId;
use crate::identity::Identity;
use crate::meters::Meters;
use crate::mvcc::Store;
use crate::node::CorruptionReports;
use crate::node::event::Event;
use crate::node::flow::range_pacing::RangePacer;
use crate::node::lease::lessor::{LessorMessage, LessorRequest};
use crate::node::metrics::Metrics;
use crate::node::storage::ballast::Ballast;
use crate::peer::{BootState, ByteBudget, PeerRegistry, Peers, Traffic};
use crate::planted;
use crate::platform::Platform;
use crate::transport::Contention;
use crate::watch::Hub;

/// State shared by the handle, the event loop and the applier.
pub struct Shared {
    pub identity: Identity,
    pub beginning: BootState,
    pub register: Arc<PeerRegistry>,
    pub config: Config,
    pub platform: Platform,
    pub authenticator: Authenticator,
    pub freshness: Freshness,
    pub ballast: Arc<Ballast>,
    pub inbox: mpsc::Sender<Event>,
    /// Byte budget for client proposals queued in the inbox.
    pub proposed: ByteBudget,
    pub lessor: mpsc::Sender<LessorMessage>,
    /// Lease requests to forward to the leader.
    pub relay: mpsc::Sender<LessorRequest>,
    pub metrics: Arc<Metrics>,
    pub meters: Arc<Meters>,
    pub traffic: Traffic,
    pub peers: Peers,
    pub store: RwLock<Arc<Store>>,
    /// Corrupt records that readers have reported to the scrubber.
    pub findings: CorruptionReports,
    pub hub: Arc<Mutex<Hub>>,
    pub hub_work: Notify,
    /// Byte budget for read requests in flight.
    pub reads: ByteBudget,
    /// Byte budget for responses that clients have not read yet.
    pub answers: ByteBudget,
    /// The requests that have waited long for `answers`.
    pub contention: Contention,
    /// Rate limiter for paginated range reads.
    pub pace: Mutex<RangePacer>,
    pub status: RwLock<NodeStatus>,
    /// Whether the member is healthy: there is a leader, and committed entries are being applied.
    pub serves: watch::Sender<bool>,
    /// The cluster's members when this process started, with the changes in its WAL, which may never commit.
    pub members: Vec<MemberRecord>,
    /// The initial members; empty if this member joined a running cluster.
    pub founders: Vec<MemberRecord>,
}

impl Shared {
    /// Returns the current store.
    pub fn store(&self) -> Arc<Store> {
        Arc::clone(&self.store.read().expect("lock poisoned"))
    }

    /// Returns the members to assume until the store has a list. A joining member has only the one from its start.
    pub fn initial_members(&self) -> &[MemberRecord] {
        if planted!("uncommitted_change_stays_listed") {
            return &self.members;
        }
        if self.config.joins { &self.members } else { &self.founders }
    }

    /// Builds a membership change that carries this member's validation settings.
    pub fn member_change(&self, kind: MemberChangeKind) -> MemberChange {
        let Config { is_strict, learners_max, joins, .. } = self.config;
        let founders = if joins { Vec::new() } else { self.initial_members().to_vec() };
        MemberChange { kind, founders, is_strict, learners_max }
    }

    /// Returns the cluster's members, or `None` while a joining member has not applied any membership yet.
    pub(crate) fn known_members(&self) -> Option<Vec<MemberRecord>> {
        let cluster = self.store().cluster();
        let known = &cluster.members.known;
        if known.is_empty() {
            return (!self.config.joins).then(|| self.initial_members().to_vec());
        }
        Some(known.values().cloned().collect())
    }

    /// Returns the name that member `id` published, else its name in the initial cluster, else an empty string.
    pub(crate) fn name_of(&self, id: NodeId) -> String {
        let cluster = self.store().cluster();
        let said = cluster.published.get(&id).map(|said| &said.name);
        let declared = self.members.iter().find(|member| member.id == id);
        let declared = declared.map(|member| &member.name);
        said.filter(|name| !name.is_empty()).or(declared).cloned().unwrap_or_default()
    }
}
