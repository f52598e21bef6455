//! The state that all requests of a proxy share.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use mettle_client::{Cache, Client, Error, KeyRange};
use tonic::Code;

use super::config::ProxyConfig;
use super::namespace::Namespace;
use crate::platform::Clock;

pub(super) struct State {
    pub(super) config: ProxyConfig,
    pub(super) namespace: Namespace,
    pub(super) client: Client,
    pub(super) cache: Cache,
    pub(super) clock: Arc<dyn Clock>,
    /// The highest revision of a write through this proxy. The cache serves a read only once it has got that far.
    pub(super) written: AtomicI64,
    /// Until when the cluster is assumed to have authentication disabled.
    pub(super) open_until: Mutex<Option<Instant>>,
    pub(super) counters: Counters,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) hits: AtomicU64,
    pub(super) misses: AtomicU64,
    pub(super) watchers: AtomicU64,
    pub(super) events: AtomicU64,
    pub(super) forwarded_streams: AtomicU64,
}

impl State {
    pub(super) fn new(config: ProxyConfig, client: Client, clock: Arc<dyn Clock>) -> State {
        let cached = KeyRange::prefix([&config.namespace[..], &config.cache_prefix].concat());
        State {
            namespace: Namespace::new(config.namespace.clone()),
            cache: Cache::new(client.clone(), cached, config.cache),
            config,
            client,
            clock,
            written: AtomicI64::new(0),
            open_until: Mutex::new(None),
            counters: Counters::default(),
        }
    }

    /// Checks that a member with a quorum responds. The client moves on from one that does not.
    pub(super) async fn probe(&self) -> Result<(), Error> {
        let written = self.written.load(Ordering::Relaxed);
        match self.client.count(KeyRange::key(self.cache.range().key.clone())).await {
            // The cluster was restored from a snapshot, so the cache would never reach `written`.
            Ok(read) if read.revision < written => {
                self.written.store(read.revision, Ordering::Relaxed);
            }
            // A denial also comes from a member with a leader.
            Err(Error::Failed(status))
                if matches!(
                    status.code(),
                    Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated
                ) => {}
            Err(error) => return Err(error),
            Ok(_) => {}
        }
        Ok(())
    }

    /// Probes for as long as the proxy runs. A caller that gives up does not show whether the member is at fault.
    pub(super) async fn probe_periodically(&self) {
        loop {
            self.clock.sleep(self.config.cache.probe_interval).await;
            if let Err(error) = self.probe().await {
                tracing::warn!(%error, "no member of the cluster responds");
            }
        }
    }
}
