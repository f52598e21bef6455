//! Spawns a member's tasks: first the WAL writer, the lessor and the applier, then those that serve clients.

use std::sync::{Arc, Mutex, RwLock};

use mettle_core::auth::{AuthConfig, Authenticator};
use mettle_core::command::MemberRecord;
use mettle_core::config::Config;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::limits::{DRAIN_TIMEOUT, LEASES_ASKED_MAX};
use mettle_core::listener::serve_with_drain;
use mettle_core::meters::Meters;
use mettle_core::node::event::{Event, connect_peers};
use mettle_core::node::event_loop::EventLoop;
use mettle_core::node::flow::range_pacing::RangePacer;
use mettle_core::node::handle::{Freshness, Shared};
use mettle_core::node::integrity::scrub;
use mettle_core::node::lease::lessor;
use mettle_core::node::membership::bootstrap;
use mettle_core::node::metrics::Metrics;
use mettle_core::node::storage::ballast::Ballast;
use mettle_core::node::storage::{applier, auto_compaction, space_alarm, wal_writer};
use mettle_core::node::{CorruptionReports, Handle, NodeStatus, Tasks, watch_sync};
use mettle_core::peer::{
    ByteBudget, ConnectionSettings, LocalPeer, PeerHello, PeerRegistry, Traffic,
};
use mettle_core::platform::{BoxFuture, Platform, timeout};
use mettle_core::transport::{Contention, Drain, Settings};
use mettle_core::watch::Hub;
use tokio::sync::{Notify, mpsc, watch};

use super::listeners::{ClientListener, client_settings};
use super::storage::Storage;
use super::{ReadyNotifier, ok};
use crate::api::{HttpAccess, HttpConfig, MetricsService, ProtocolFilter, is_endless};

/// The dependencies from which a member's tasks are built.
pub(super) struct Components {
    pub(super) config: Config,
    pub(super) auth: AuthConfig,
    pub(super) platform: Platform,
    pub(super) ballast: Arc<Ballast>,
    pub(super) identity: Identity,
    pub(super) register: Arc<PeerRegistry>,
    pub(super) allowance: ByteBudget,
    pub(super) traffic: Traffic,
    pub(super) metrics: Arc<Metrics>,
    pub(super) tasks: Tasks,
    pub(super) inbox: mpsc::Sender<Event>,
    pub(super) members: Vec<MemberRecord>,
    pub(super) founders: Vec<MemberRecord>,
    /// Whether a restore has asked for new revisions.
    pub(super) is_restored: bool,
}

/// A member whose background tasks are running.
pub(super) struct Running {
    tasks: Tasks,
    pub(super) event_loop: EventLoop,
    pub(super) handle: Handle,
    pub(super) drain: Drain,
}

impl Running {
    pub(super) fn start(components: Components, storage: Storage) -> Running {
        let Components {
            config,
            platform,
            ballast,
            identity,
            register,
            traffic,
            metrics,
            tasks,
            inbox,
            ..
        } = components;
        let Storage { mut wal, mut store, core, beginning, markers } = storage;
        let meters = Meters::new(platform.clock.clone());
        wal.meters = Some(meters.clone());
        store.meters = Some(meters.clone());
        let owner = tasks.clone();
        let spawn = move |work: BoxFuture<'static, ()>| owner.spawn("peer connection", ok(work));
        let own =
            LocalPeer { speaker: PeerHello { identity, beginning }, shown: register.own().clone() };
        let listed = components.members.iter().find(|it| it.id == identity.member_id);
        let settings = connection_settings(&config, &traffic, listed);
        let peers = connect_peers(own, &platform, settings, &inbox, Arc::new(spawn));
        peers.follow_members(&components.members);
        let (writer, writer_jobs) = mpsc::unbounded_channel();
        let (applier, applier_jobs) = mpsc::unbounded_channel();
        let (queues, room) = ((writer_jobs, inbox.clone()), ballast.clone());
        let (host, wait) = (platform.clone(), config.election_timeout);
        // Not `spawn_lasting`: the writer returns normally when the event loop exits.
        tasks.spawn("log writer", wal_writer::work(wal, host, room, metrics.clone(), queues, wait));
        let (lessor, asked) = mpsc::channel(LEASES_ASKED_MAX);
        let (relay, relayed) = mpsc::channel(LEASES_ASKED_MAX);
        let (cores, now) = (platform.clock.cores(), platform.clock.now());
        let pace = RangePacer::new(config.limits.pages_percent, cores, store.revision(), now);
        let shared = Arc::new(Shared {
            identity,
            beginning,
            register,
            members: components.members,
            founders: components.founders,
            hub: Arc::new(Mutex::new(Hub::with_limits(store.revision(), config.limits.watch))),
            hub_work: Notify::new(),
            reads: ByteBudget::new(config.limits.reads_bytes),
            answers: ByteBudget::new(config.limits.answers_bytes),
            contention: Contention::default(),
            pace: Mutex::new(pace),
            store: RwLock::new(Arc::new(store)),
            findings: CorruptionReports::default(),
            status: RwLock::new(NodeStatus::default()),
            serves: watch::Sender::new(false),
            inbox,
            proposed: ByteBudget::new(config.limits.inbox_bytes),
            lessor,
            relay,
            metrics,
            meters,
            traffic,
            peers: peers.clone(),
            authenticator: Authenticator::new(components.auth, platform.clone()),
            freshness: Freshness::new(now),
            config,
            platform,
            ballast,
        });
        let handle = Handle::new(shared.clone());
        tasks.spawn_lasting("lessor", lessor::run(handle.clone(), asked, relayed));
        // Not `spawn_lasting`: at shutdown the applier returns before the event loop does.
        tasks.spawn("applier", applier::run(shared.clone(), applier_jobs, tasks.clone()));
        let mut event_loop =
            EventLoop::new(core, shared, peers, components.allowance, writer, applier);
        event_loop.resume_markers(markers, components.is_restored);
        Running { tasks, event_loop, handle, drain: Drain::new(is_endless) }
    }

    /// Registers this member with `peers`, if it is new.
    pub(super) fn introduce(&self, peers: Vec<NodeId>) {
        let shared = self.handle.shared();
        if shared.register.acquaintances().is_newcomer() {
            self.tasks.spawn("peer registration", ok(bootstrap::introduce(shared.clone(), peers)));
        }
    }

    pub(super) fn serve_clients(
        &self,
        listeners: Vec<ClientListener>,
        pages: &MetricsService,
        http: HttpConfig,
        caught_up: Arc<Notify>,
    ) {
        let http = Arc::new(http);
        let clock = &self.handle.platform().clock;
        let settings =
            Settings { drain_timeout: DRAIN_TIMEOUT, ..client_settings(self.handle.config()) };
        let calls = Arc::new(crate::api::Calls::new(self.handle.config().slow_call));
        for (listener, protocol) in listeners {
            let routes = crate::api::routes(&self.handle, &calls);
            let routes = ProtocolFilter::new(
                protocol,
                HttpAccess::new(routes, self.handle.clone(), http.clone()),
            );
            let drain = self.drain.clone();
            let served = serve_with_drain(listener, routes, clock.clone(), settings.clone(), drain);
            self.tasks.spawn("client listener", ok(served));
        }
        if !self.handle.config().listen_metrics.is_empty() {
            pages.open(&self.handle, &calls);
        }
        self.tasks.spawn_lasting("compactor", auto_compaction::run(self.handle.clone()));
        self.tasks.spawn("space alarm", space_alarm::run(self.handle.clone()));
        self.tasks.spawn_lasting("scrubber", scrub::run(self.handle.shared().clone()));
        self.tasks.spawn_lasting("watch sync", watch_sync::run(self.handle.clone()));
        self.tasks.spawn("attribute publisher", ok(publish(self.handle.clone(), caught_up)));
    }

    pub(super) fn notify_when_ready(&self, ReadyNotifier { tell, patience }: ReadyNotifier) {
        let mut serves = self.handle.serves();
        let clock = self.handle.platform().clock.clone();
        self.tasks.spawn("readiness notifier", async move {
            match timeout(&*clock, patience, serves.wait_for(|serves| *serves)).await {
                Ok(Ok(_)) => tell(),
                Ok(Err(_)) => {}
                Err(_) => tracing::warn!(
                    "no quorum yet: ready to serve client requests that do not need one"
                ),
            }
            Ok(())
        });
    }
}

/// Publishes the member's attributes. A member that resumed from an old copy has then caught up and is intact again.
async fn publish(handle: Handle, caught_up: Arc<Notify>) {
    handle.clone().publish().await;
    if handle.shared().register.own().vote_floor().take().is_some() {
        caught_up.notify_one();
    }
}

fn connection_settings(
    config: &Config,
    traffic: &Traffic,
    listed: Option<&MemberRecord>,
) -> ConnectionSettings {
    ConnectionSettings {
        outbox_messages: config.limits.outbox_messages,
        outbox_bytes: config.limits.outbox_bytes,
        // Detect a dead connection within an election timeout, since a longer silence triggers an election.
        silence_max: config.election_timeout,
        traffic: traffic.clone(),
        own_url: config.own_peer_url().or_else(|| listed?.peer_urls.first().cloned()),
    }
}
