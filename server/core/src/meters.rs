//! A member's measurements of requests, storage and snapshot transfers, with the clock that times them.
//!
//! Unlike `node::metrics`, this module is private and lies below the WAL and the store, so both can record into it.
//!
//! # Source
//! The `metrics.go` files of etcd 3.7: the buckets of each histogram.

mod apply;
mod compaction;
mod operation;
mod request;
mod streams;
mod transfers;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

pub use operation::{ByOutcome, Operation};
pub use streams::WatchChunk;
pub use transfers::{PeerTransfers, Transfers};

use crate::histogram::Distribution;
use crate::platform::Clock;

/// A clock and the [`Readings`] that it times.
pub struct Meters {
    clock: Arc<dyn Clock>,
    is_leader: AtomicBool,
    pub readings: Readings,
}

/// Everything measured since the process started. `api::metrics` describes each value.
#[derive(Default)]
pub struct Readings {
    pub requests: operation::ByOperation<Distribution<1000, 14>>,
    pub ranges: ByOutcome<Distribution<100, 20>>,
    pub applies: operation::ByOperation<Distribution<100, 20>>,
    pub put_bytes: AtomicU64,
    pub lease_ttls: Distribution<1_000_000, 24>,
    pub promotions: AtomicU64,
    pub promotion_failures: Mutex<BTreeMap<String, u64>>,
    pub wal_bytes: AtomicU64,
    pub wal_writes: Distribution<1000, 14>,
    pub hashes: Distribution<10_000, 15>,
    pub kv_hashes: Distribution<10_000, 15>,
    pub compactions: compaction::Compactions,
    pub snapshots_sent: Transfers,
    pub snapshots_received: Transfers,
    pub snapshot_saves: Distribution<100_000, 10>,
    pub snapshot_syncs: Distribution<1000, 14>,
    pub is_installing: AtomicBool,
    pub streams: streams::Streams,
    /// By endpoint and name of the check.
    pub health_checks: Mutex<BTreeMap<(&'static str, &'static str), HealthCheck>>,
}

/// The results of one check behind `/livez` or `/readyz`.
#[derive(Default)]
pub struct HealthCheck {
    pub is_passing: bool,
    pub successes: u64,
    pub errors: u64,
}

impl Meters {
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Meters> {
        Arc::new(Meters { clock, is_leader: AtomicBool::new(false), readings: Readings::default() })
    }

    pub fn now(&self) -> Instant {
        self.clock.now()
    }

    pub(crate) fn set_leader(&self, is_leader: bool) {
        self.is_leader.store(is_leader, Ordering::Relaxed);
    }

    /// Records the time until the result is dropped.
    pub fn time<const FIRST: u64, const N: usize>(
        &self,
        select: fn(&Readings) -> &Distribution<FIRST, N>,
    ) -> impl Drop {
        let began = self.now();
        OnDrop(move || select(&self.readings).record(self.now() - began))
    }

    /// Counts a WAL write, which lasts until the result is dropped.
    pub(crate) fn wal_write(&self, bytes: usize) -> impl Drop {
        self.readings.wal_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.time(|readings| &readings.wal_writes)
    }

    /// Reports that a snapshot is being installed, until the result is dropped.
    pub fn installing(&self) -> impl Drop {
        self.readings.is_installing.store(true, Ordering::Relaxed);
        OnDrop(|| self.readings.is_installing.store(false, Ordering::Relaxed))
    }

    pub fn health_checked(&self, endpoint: &'static str, name: &'static str, is_passing: bool) {
        let mut checks = self.readings.health_checks.lock().expect("lock poisoned");
        let check = checks.entry((endpoint, name)).or_default();
        check.is_passing = is_passing;
        check.successes += u64::from(is_passing);
        check.errors += u64::from(!is_passing);
    }
}

struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}
