//! The state that the parts of a node share, such as the handle, the event loop and the applier.

use std::sync::{Arc, Mutex, RwLock};

use tokio::sync::{Notify, mpsc, watch};

use super::NodeStatus;
use crate::command::{MemberChange, MemberChangeKind, MemberRecord};
use crate::config::Config;
use crate::consensus::types::NodeId;
use crate::identity::Identity;
use crate::mvcc::Store;
use crate::node::Findings;
use crate::node::ballast::Ballast;
use crate::node::event::Event;
use crate::node::lessor::{Ask, Word};
use crate::node::metrics::Metrics;
use crate::node::pace::Pace;
use crate::peer::{Allowance, Beginning, Peers, Register, Traffic};
use crate::platform::Platform;
use crate::watch::Hub;

/// What the handle, the loop and the applier share.
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) beginning: Beginning,
    pub(crate) register: Arc<Register>,
    pub(crate) config: Config,
    pub(crate) platform: Platform,
    pub(crate) ballast: Arc<Ballast>,
    pub(crate) inbox: mpsc::Sender<Event>,
    /// Bytes of clients' proposals on their way to the loop.
    pub(crate) proposed: Allowance,
    pub(crate) lessor: mpsc::Sender<Word>,
    /// Questions about leases, for the leader.
    pub(crate) relay: mpsc::Sender<Ask>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) traffic: Traffic,
    pub(crate) peers: Peers,
    pub(crate) store: RwLock<Arc<Store>>,
    /// Damaged records that readers have met.
    pub(crate) findings: Findings,
    pub(crate) hub: Arc<Mutex<Hub>>,
    pub(crate) hub_work: Notify,
    /// Bytes of the requests of reads that have no answer yet.
    pub(crate) reads: Allowance,
    /// Bytes of answers that clients have not taken yet.
    pub(crate) answers: Allowance,
    /// The turns of the pages of lists.
    pub(crate) pace: Mutex<Pace>,
    pub(crate) status: RwLock<NodeStatus>,
    /// Whether the member can serve: somebody leads, and what is committed is applied here.
    pub(crate) serves: watch::Sender<bool>,
    /// Who belonged to the cluster when this member began.
    pub(crate) members: Vec<MemberRecord>,
}

impl Shared {
    /// The current state.
    pub(crate) fn store(&self) -> Arc<Store> {
        Arc::clone(&self.store.read().expect("no holder panics"))
    }

    /// A change of who belongs to the cluster, as this member was told to have it judged.
    pub(crate) fn member_change(&self, kind: MemberChangeKind) -> MemberChange {
        let Config { is_strict, learners_max, joins, .. } = self.config;
        let founders = if joins { Vec::new() } else { self.members.clone() };
        MemberChange { kind, founders, is_strict, learners_max }
    }

    /// Who belongs to the cluster; nothing while a member that joins has not heard of itself.
    pub(crate) fn known_members(&self) -> Option<Vec<MemberRecord>> {
        let cluster = self.store().cluster();
        let known = &cluster.members.known;
        if known.is_empty() {
            return (!self.config.joins).then(|| self.members.clone());
        }
        Some(known.values().cloned().collect())
    }

    /// What a member calls itself, or was called when the cluster was declared; empty when nobody has said.
    pub(crate) fn name_of(&self, id: NodeId) -> String {
        let cluster = self.store().cluster();
        let said = cluster.published.get(&id).map(|said| &said.name);
        let declared = self.members.iter().find(|member| member.id == id);
        let declared = declared.map(|member| &member.name);
        said.filter(|name| !name.is_empty()).or(declared).cloned().unwrap_or_default()
    }
}
