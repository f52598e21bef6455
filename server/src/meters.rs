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

pub(crate) use operation::{ByOutcome, Operation};
pub(crate) use streams::WatchChunk;
pub(crate) use transfers::{PeerTransfers, Transfers};

use crate::histogram::Distribution;
use crate::platform::Clock;

/// A clock and the [`Readings`] that it times.
pub(crate) struct Meters {
    clock: Arc<dyn Clock>,
    is_leader: AtomicBool,
    pub(crate) readings: Readings,
}

/// Everything measured since the process started. `api::metrics` describes each value.
#[derive(Default)]
pub(crate) struct Readings {
    pub(crate) requests: operation::ByOperation<Distribution<1000, 14>>,
    pub(crate) ranges: ByOutcome<Distribution<100, 20>>,
    pub(crate) applies: operation::ByOperation<Distribution<100, 20>>,
    pub(crate) put_bytes: AtomicU64,
    pub(crate) lease_ttls: Distribution<1_000_000, 24>,
    pub(crate) promotions: AtomicU64,
    pub(crate) promotion_failures: Mutex<BTreeMap<String, u64>>,
    pub(crate) wal_bytes: AtomicU64,
    pub(crate) wal_writes: Distribution<1000, 14>,
    pub(crate) hashes: Distribution<10_000, 15>,
    pub(crate) kv_hashes: Distribution<10_000, 15>,
    pub(crate) compactions: compaction::Compactions,
    pub(crate) snapshots_sent: Transfers,
    pub(crate) snapshots_received: Transfers,
    pub(crate) snapshot_saves: Distribution<100_000, 10>,
    pub(crate) snapshot_syncs: Distribution<1000, 14>,
    pub(crate) is_installing: AtomicBool,
    pub(crate) streams: streams::Streams,
    /// By endpoint and name of the check.
    pub(crate) health_checks: Mutex<BTreeMap<(&'static str, &'static str), HealthCheck>>,
}

/// The results of one check behind `/livez` or `/readyz`.
#[derive(Default)]
pub(crate) struct HealthCheck {
    pub(crate) is_passing: bool,
    pub(crate) successes: u64,
    pub(crate) errors: u64,
}

impl Meters {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<Meters> {
        Arc::new(Meters { clock, is_leader: AtomicBool::new(false), readings: Readings::default() })
    }

    pub(crate) fn now(&self) -> Instant {
        self.clock.now()
    }

    pub(crate) fn set_leader(&self, is_leader: bool) {
        self.is_leader.store(is_leader, Ordering::Relaxed);
    }

    /// Records the time until the result is dropped.
    pub(crate) fn time<const FIRST: u64, const N: usize>(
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
    pub(crate) fn installing(&self) -> impl Drop {
        self.readings.is_installing.store(true, Ordering::Relaxed);
        OnDrop(|| self.readings.is_installing.store(false, Ordering::Relaxed))
    }

    pub(crate) fn health_checked(
        &self,
        endpoint: &'static str,
        name: &'static str,
        is_passing: bool,
    ) {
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
