//! Per-peer traffic counters and liveness information.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock, Weak};
use std::time::{Duration, Instant};

use crate::consensus::types::{MemberKind, NodeId};
use crate::histogram::Histogram;

/// The counters of all peers that this process has communicated with. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<RwLock<BTreeMap<NodeId, Arc<PeerCounters>>>>);

impl Traffic {
    /// Returns the counters of `peer`, creating them if needed.
    pub(super) fn with(&self, peer: NodeId) -> Arc<PeerCounters> {
        self.0.write().expect("lock poisoned").entry(peer).or_default().clone()
    }

    /// Returns every peer with its counters.
    pub fn all(&self) -> Vec<(NodeId, Arc<PeerCounters>)> {
        let peers = self.0.read().expect("lock poisoned");
        peers.iter().map(|(&peer, counts)| (peer, counts.clone())).collect()
    }

    /// Returns the kind that `peer` announced last, if any.
    pub fn kind_of(&self, peer: NodeId) -> Option<MemberKind> {
        self.0.read().expect("lock poisoned").get(&peer)?.kind()
    }

    /// Returns the count of copies in the latest greeting of `peer`.
    pub(crate) fn copies_counted_by(&self, peer: NodeId) -> Option<u32> {
        *self.0.read().expect("lock poisoned").get(&peer)?.copies.lock().expect("lock poisoned")
    }

    /// Returns whether the latest stream from `peer` came from a release that announces no kind.
    pub(crate) fn omitted_kind(&self, peer: NodeId) -> bool {
        let peers = self.0.read().expect("lock poisoned");
        peers.get(&peer).is_some_and(|counts| counts.omitted_kind.load(Ordering::Relaxed))
    }

    /// Returns the time since the last frame from `peer`, or since it became a peer if it has sent none.
    pub fn silence(&self, peer: NodeId, now: Instant) -> Duration {
        let peers = self.0.read().expect("lock poisoned");
        let heard_at =
            peers.get(&peer).and_then(|counts| *counts.heard_at.lock().expect("lock poisoned"));
        heard_at.map_or(Duration::MAX, |heard_at| now.saturating_duration_since(heard_at))
    }

    /// Returns since when `peer` has been continuously connected to this member, or `None` if it is disconnected.
    pub fn connected_since(&self, peer: NodeId) -> Option<Instant> {
        let peers = self.0.read().expect("lock poisoned");
        let connected = peers.get(&peer)?.connected.lock().expect("lock poisoned");
        connected.upgrade().map(|since| *since)
    }
}

/// The traffic counters of one peer.
#[derive(Debug, Default)]
pub struct PeerCounters {
    sent_bytes: AtomicU64,
    send_failures: AtomicU64,
    received_bytes: AtomicU64,
    receive_failures: AtomicU64,
    /// Number of changes from disconnected to connected.
    connections: AtomicU64,
    /// When the last frame from the peer arrived.
    heard_at: Mutex<Option<Instant>>,
    /// When the oldest unacknowledged heartbeat was sent.
    beat_at: Mutex<Option<Instant>>,
    /// When the peer connected. Each inbound stream holds a strong reference, so this expires with the last stream.
    connected: Mutex<Weak<Instant>>,
    /// The URL that the peer advertised at the start of its latest stream.
    own_url: Mutex<Option<String>>,
    /// The kind that the peer announced at the start of its latest stream.
    kind: Mutex<Option<MemberKind>>,
    /// Whether that stream announced none, as opposed to there having been no stream.
    omitted_kind: AtomicBool,
    /// The count of copies in the peer's latest greeting.
    copies: Mutex<Option<u32>>,
    /// Heartbeat round-trip times.
    pub round_trips: Histogram,
}

impl PeerCounters {
    /// Records a sent message.
    pub(super) fn sends(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records messages dropped because the outbox was full or the connection was down.
    pub(super) fn drops(&self, messages: u64) {
        self.send_failures.fetch_add(messages, Ordering::Relaxed);
    }

    /// Records a sent heartbeat.
    pub(super) fn beats(&self, now: Instant) {
        self.beat_at.lock().expect("lock poisoned").get_or_insert(now);
    }

    /// Records a new inbound stream and the URL it advertised. The peer counts as connected until every guard returned
    /// by this function is dropped.
    pub(super) fn connects(&self, now: Instant, own_url: Option<String>) -> Arc<Instant> {
        *self.own_url.lock().expect("lock poisoned") = own_url;
        let mut connected = self.connected.lock().expect("lock poisoned");
        let since = connected.upgrade().unwrap_or_else(|| {
            self.connections.fetch_add(1, Ordering::Relaxed);
            Arc::new(now)
        });
        *connected = Arc::downgrade(&since);
        since
    }

    pub(super) fn set_copies(&self, copies: Option<u32>) {
        *self.copies.lock().expect("lock poisoned") = copies;
    }

    pub(super) fn announces(&self, kind: Option<MemberKind>) {
        *self.kind.lock().expect("lock poisoned") = kind;
        self.omitted_kind.store(kind.is_none(), Ordering::Relaxed);
    }

    /// Returns the kind that the peer announced last. `None` before its first stream, or if it runs an earlier release.
    pub fn kind(&self) -> Option<MemberKind> {
        *self.kind.lock().expect("lock poisoned")
    }

    /// Returns the URL that the peer advertises, if it is connected.
    pub(super) fn own_url(&self) -> Option<String> {
        self.connected.lock().expect("lock poisoned").upgrade()?;
        self.own_url.lock().expect("lock poisoned").clone()
    }

    /// Records a received message.
    pub(super) fn receives(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records a received message that was corrupt or rejected.
    pub(super) fn rejects(&self) {
        self.receive_failures.fetch_add(1, Ordering::Relaxed);
    }

    pub fn receive_failures(&self) -> u64 {
        self.receive_failures.load(Ordering::Relaxed)
    }

    /// Returns how often the peer's last inbound stream has ended.
    pub fn disconnects(&self) -> u64 {
        let connected = self.connected.lock().expect("lock poisoned");
        self.connections.load(Ordering::Relaxed) - u64::from(connected.strong_count() > 0)
    }

    /// Resets the silence timer, when a frame arrives or the peer is added.
    pub(super) fn hears(&self, now: Instant) {
        *self.heard_at.lock().expect("lock poisoned") = Some(now);
    }

    /// Records a heartbeat response.
    pub(super) fn answers(&self, now: Instant) {
        if let Some(beat_at) = self.beat_at.lock().expect("lock poisoned").take() {
            self.round_trips.took(now.saturating_duration_since(beat_at));
        }
    }

    /// Returns the bytes of all messages sent to the peer.
    pub fn sent_bytes(&self) -> u64 {
        self.sent_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of messages dropped before they were sent.
    pub fn send_failures(&self) -> u64 {
        self.send_failures.load(Ordering::Relaxed)
    }

    /// Returns the bytes of all messages received from the peer.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn silence_is_measured_from_the_last_frame() {
        let (traffic, began) = (Traffic::default(), Instant::now());
        let at = |seconds| began + Duration::from_secs(seconds);
        traffic.with(7).hears(at(1));
        traffic.with(7).hears(at(3));
        assert_eq!(traffic.silence(7, at(8)), Duration::from_secs(5));
        assert_eq!(traffic.silence(8, at(8)), Duration::MAX, "an unknown peer is silent forever");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn round_trips_start_at_the_oldest_unacknowledged_heartbeat() {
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
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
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
