//! The state that all requests of a proxy share.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};

use mettle_api::etcdserverpb::ResponseHeader;
use mettle_client::{Cache, Client, KeyRange, Position};
use mettle_core::platform::{Clock, timeout};
use tokio::sync::{Mutex, Notify, Semaphore, watch};
use tonic::Status;

use super::budget::Budget;
use super::caller::StreamConnection;
use super::config::Setup;
use super::method::MethodKind;
use super::namespace::Namespace;

/// Maximum number of clients with a connection of their own to a member. They fit in the reserved file descriptors.
const STREAM_CONNECTIONS_MAX: usize = 100;

pub(super) struct State {
    pub(super) setup: Setup,
    pub(super) namespace: Namespace,
    pub(super) client: Client,
    pub(super) cache: Cache,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) budget: Budget,
    pub(super) stream_connections: Arc<Semaphore>,
    pub(super) overflow_connections: std::sync::Mutex<BTreeMap<MethodKind, Weak<StreamConnection>>>,
    /// Number of permission checks that have started for anonymous reads.
    pub(super) anonymous_checks: AtomicU64,
    /// The number and the result of the last one that has finished.
    pub(super) last_anonymous_check: Mutex<(u64, Option<i64>)>,
    /// A position of the cache, and the policy at some time after the cache got there.
    pub(super) policy: watch::Sender<(Position, Policy)>,
    /// Spares idle streams a wake-up for each new position.
    pub(super) policy_changed: watch::Sender<()>,
    pub(super) wants_policy: Notify,
    pub(super) counters: Counters,
}

/// Identifies the cluster's authentication policy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    Disabled,
    Revision(u64),
    /// It may have changed at any time.
    Unknown,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) hits: AtomicU64,
    pub(super) misses: AtomicU64,
    pub(super) watchers: AtomicU64,
    pub(super) events: AtomicU64,
    pub(super) forwarded_streams: AtomicU64,
    pub(super) returned_streams: AtomicU64,
    pub(super) stalled: AtomicU64,
}

impl State {
    pub(super) fn new(setup: Setup, client: Client, clock: Arc<dyn Clock>) -> State {
        let config = &setup.config;
        let cached = KeyRange::prefix([&config.namespace[..], &config.cache_prefix].concat());
        State {
            namespace: Namespace::new(config.namespace.clone()),
            cache: Cache::new(client.clone(), cached, config.cache),
            budget: Budget::total(setup.budget_bytes),
            setup,
            client,
            clock,
            stream_connections: Arc::new(Semaphore::new(STREAM_CONNECTIONS_MAX)),
            overflow_connections: std::sync::Mutex::default(),
            anonymous_checks: AtomicU64::new(0),
            last_anonymous_check: Mutex::default(),
            policy: watch::Sender::new((Position::default(), Policy::Unknown)),
            policy_changed: watch::Sender::new(()),
            wants_policy: Notify::new(),
            counters: Counters::default(),
        }
    }

    /// Records a write before it is acknowledged, so that later reads from the cache include it.
    pub(super) fn wrote(&self, header: Option<ResponseHeader>) {
        self.cache.record_write(header.map_or(0, |header| header.revision));
    }

    /// Limits the time of a request that the proxy makes in order to serve from the cache.
    pub(super) fn timed<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> impl Future<Output = Result<T, Status>> {
        let timed = timeout(&*self.clock, self.setup.config.cache.catch_up_timeout, Box::pin(call));
        async {
            timed
                .await
                .unwrap_or_else(|_| Err(Status::unavailable("the cluster did not respond in time")))
        }
    }
}
