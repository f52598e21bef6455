//! Measures snapshot transfers between members.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use super::Meters;
use crate::histogram::Distribution;

/// The transfers in one direction, by the peer's id.
#[derive(Default)]
pub struct Transfers(Mutex<BTreeMap<u64, PeerTransfers>>);

#[derive(Default)]
pub struct PeerTransfers {
    pub in_flight: u64,
    pub successes: u64,
    pub failures: u64,
    pub durations: Distribution<100_000, 10>,
}

impl Transfers {
    pub fn peers(&self) -> MutexGuard<'_, BTreeMap<u64, PeerTransfers>> {
        self.0.lock().expect("lock poisoned")
    }

    pub fn begin(&self, peer: u64) -> Transfer<'_> {
        self.peers().entry(peer).or_default().in_flight += 1;
        Transfer { transfers: self, peer, took: None }
    }
}

/// A transfer in flight. It counts as failed if it is dropped unfinished.
pub struct Transfer<'a> {
    transfers: &'a Transfers,
    peer: u64,
    took: Option<Duration>,
}

impl Transfer<'_> {
    pub fn succeed(mut self, took: Duration) {
        self.took = Some(took);
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        let mut peers = self.transfers.peers();
        let peer = peers.entry(self.peer).or_default();
        peer.in_flight -= 1;
        if let Some(took) = self.took {
            peer.successes += 1;
            peer.durations.record(took);
        } else {
            peer.failures += 1;
        }
    }
}

impl Meters {
    /// Records that an incoming snapshot, whose last chunk arrived at `received`, is durable.
    pub(crate) fn snapshot_saved(&self, transfer: Transfer<'_>, began: Instant, received: Instant) {
        let now = self.now();
        self.readings.snapshot_saves.record(now - began);
        self.readings.snapshot_syncs.record(now - received);
        transfer.succeed(now - began);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_transfer_counts_as_failed() {
        let transfers = Transfers::default();
        let counts =
            || transfers.peers().get(&7).map(|it| (it.in_flight, it.successes, it.failures));
        let (first, second) = (transfers.begin(7), transfers.begin(7));
        assert_eq!(counts(), Some((2, 0, 0)));
        drop(first);
        assert_eq!(counts(), Some((1, 0, 1)));
        second.succeed(Duration::ZERO);
        assert_eq!(counts(), Some((0, 1, 1)));
    }
}
