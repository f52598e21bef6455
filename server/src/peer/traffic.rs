//! Counts what goes to each peer, and what comes from it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock, Weak};
use std::time::{Duration, Instant};

use crate::consensus::types::NodeId;
use crate::times::Times;

/// The counts of all peers that were ever spoken to; clones share them.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<RwLock<BTreeMap<NodeId, Arc<Counts>>>>);

impl Traffic {
    /// The counts of one peer.
    pub(super) fn with(&self, peer: NodeId) -> Arc<Counts> {
        self.0.write().expect("no holder panics").entry(peer).or_default().clone()
    }

    /// Every peer with its counts.
    pub fn all(&self) -> Vec<(NodeId, Arc<Counts>)> {
        let peers = self.0.read().expect("no holder panics");
        peers.iter().map(|(&peer, counts)| (peer, counts.clone())).collect()
    }

    /// For how long nothing came from a peer, or, if nothing ever did, for how long it is known.
    pub fn silence(&self, peer: NodeId, now: Instant) -> Duration {
        let peers = self.0.read().expect("no holder panics");
        let heard_at =
            peers.get(&peer).and_then(|counts| *counts.heard_at.lock().expect("no holder panics"));
        heard_at.map_or(Duration::MAX, |heard_at| now.saturating_duration_since(heard_at))
    }

    /// Since when a peer has been connected to this member without a gap, if it is.
    pub fn connected_since(&self, peer: NodeId) -> Option<Instant> {
        let peers = self.0.read().expect("no holder panics");
        let connected = peers.get(&peer)?.connected.lock().expect("no holder panics");
        connected.upgrade().map(|since| *since)
    }
}

/// What went to one peer and came from it.
#[derive(Debug, Default)]
pub struct Counts {
    sent_bytes: AtomicU64,
    send_failures: AtomicU64,
    received_bytes: AtomicU64,
    /// When something came from the peer last.
    heard_at: Mutex<Option<Instant>>,
    /// When the first heartbeat left that the peer has not answered.
    beat_at: Mutex<Option<Instant>>,
    /// When the peer connected. Each of its streams holds the time, which is gone with the last of them.
    connected: Mutex<Weak<Instant>>,
    /// The URL that the peer named as its own, at the head of its last stream.
    own_url: Mutex<Option<String>>,
    /// How long the peer took to answer a heartbeat.
    pub round_trips: Times,
}

impl Counts {
    /// A message of so many bytes leaves for the peer.
    pub(super) fn sends(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Messages for the peer were dropped: its outbox was full, or the way to it is broken.
    pub(super) fn drops(&self, messages: u64) {
        self.send_failures.fetch_add(messages, Ordering::Relaxed);
    }

    /// A heartbeat leaves for the peer.
    pub(super) fn beats(&self, now: Instant) {
        self.beat_at.lock().expect("no holder panics").get_or_insert(now);
    }

    /// The peer has opened a stream and named its URL. The peer is connected until the last answer of this function
    /// is dropped.
    pub(super) fn connects(&self, now: Instant, own_url: Option<String>) -> Arc<Instant> {
        *self.own_url.lock().expect("no holder panics") = own_url;
        let mut connected = self.connected.lock().expect("no holder panics");
        let since = connected.upgrade().unwrap_or_else(|| Arc::new(now));
        *connected = Arc::downgrade(&since);
        since
    }

    /// The URL that the peer names as its own, while the peer is connected.
    pub(super) fn own_url(&self) -> Option<String> {
        self.connected.lock().expect("no holder panics").upgrade()?;
        self.own_url.lock().expect("no holder panics").clone()
    }

    /// A message of so many bytes came from the peer.
    pub(super) fn receives(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Something came from the peer, or it has become one.
    pub(super) fn hears(&self, now: Instant) {
        *self.heard_at.lock().expect("no holder panics") = Some(now);
    }

    /// The peer answered a heartbeat.
    pub(super) fn answers(&self, now: Instant) {
        if let Some(beat_at) = self.beat_at.lock().expect("no holder panics").take() {
            self.round_trips.took(now.saturating_duration_since(beat_at));
        }
    }

    /// Bytes of the messages that left for the peer.
    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes.load(Ordering::Relaxed)
    }

    /// Messages that were dropped before they left.
    pub fn send_failures(&self) -> u64 {
        self.send_failures.load(Ordering::Relaxed)
    }

    /// Bytes of the messages that came.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an instant to count from; no time passes")]
    fn a_peer_is_silent_since_it_was_heard() {
        let (traffic, began) = (Traffic::default(), Instant::now());
        let at = |seconds| began + Duration::from_secs(seconds);
        traffic.with(7).hears(at(1));
        traffic.with(7).hears(at(3));
        assert_eq!(traffic.silence(7, at(8)), Duration::from_secs(5));
        assert_eq!(traffic.silence(8, at(8)), Duration::MAX, "nobody knows it");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an instant to count from; no time passes")]
    fn a_heartbeat_is_timed_from_the_first_that_was_not_answered() {
        let traffic = Traffic::default();
        let counts = traffic.with(7);
        let began = Instant::now();
        let at = |millis| began + Duration::from_millis(millis);
        counts.beats(at(0));
        counts.beats(at(100));
        counts.answers(at(200));
        counts.answers(at(300));
        assert_eq!(counts.round_trips.sum_and_count(), (0.2, 1));
        counts.beats(at(400));
        counts.answers(at(401));
        assert_eq!(counts.round_trips.sum_and_count(), (0.201, 2));
        assert_eq!(traffic.all().len(), 1);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an instant to count from; no time passes")]
    fn a_peer_is_connected_from_its_first_stream_to_the_end_of_the_last() {
        let traffic = Traffic::default();
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        assert_eq!(traffic.connected_since(7), None);
        let first = traffic.with(7).connects(at(1), None);
        let second = traffic.with(7).connects(at(2), None);
        drop(first);
        assert_eq!(traffic.connected_since(7), Some(at(1)));
        drop(second);
        assert_eq!(traffic.connected_since(7), None);
        let _again = traffic.with(7).connects(at(3), None);
        assert_eq!(traffic.connected_since(7), Some(at(3)));
    }
}
