//! The sending side of one peer stream: connects, sends the header, forwards the outbox, and reconnects on failure.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::Frame;
use mettle_api::peer::peer_client::PeerClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::address::PeerAddress;
use super::advertised::AdvertisedState;
use super::backoff::{CONNECT_TIMEOUT, Retries};
use super::header::{PeerHello, head};
use super::inbox::{Inbox, Received};
use super::outbox::OutboxReceiver;
use super::rejection::{history_in, refused};
use super::traffic::PeerCounters;
use crate::consensus::types::NodeId;
use crate::identity::Identity;
use crate::platform::{Elapsed, Platform, Timer};
use crate::transport::{Channel, Settings};
use crate::{planted, probe};

/// Maximum number of frames buffered between the outbox and the connection.
const FRAMES_MAX: usize = 8;

/// Runs the general Raft stream until the outbox is closed. Messages queued while disconnected are dropped as stale;
/// Raft resends what still matters. This stream is always open, so it picks the peer's address for all streams.
pub(super) async fn run<I: Inbox>(mut conn: Outbound<I>, mut outbox: OutboxReceiver) {
    loop {
        let began = conn.platform.clock.now();
        if conn.stream(&mut outbox).await {
            return;
        }
        // A stream only lasts this long if the peer really was at the address.
        let has_held =
            conn.platform.clock.now() > began + CONNECT_TIMEOUT + 2 * conn.keepalive_after;
        // Back off once per round, so that a URL that refuses does not delay the others.
        if conn.place.missed(&*conn.platform.net, has_held) {
            conn.counts.drops(outbox.clear());
        } else {
            conn.back_off(&mut outbox).await;
        }
    }
}

/// Runs the append stream. Only a leader sends appends, so it connects on demand.
pub(super) async fn run_appends<I: Inbox>(mut conn: Outbound<I>, mut outbox: OutboxReceiver) {
    while outbox.wait_for_message().await && !conn.stream(&mut outbox).await {
        conn.back_off(&mut outbox).await;
    }
}

/// Runs the proposal stream, connecting on demand, and notifies the inbox whenever proposals may have been lost. That
/// includes a closed outbox, which happens when the peer's address changes and a new stream replaces this one.
pub(super) async fn run_proposals<I: Inbox>(mut conn: Outbound<I>, mut outbox: OutboxReceiver) {
    while outbox.wait_for_message().await {
        let is_closed = conn.stream(&mut outbox).await;
        if !is_closed {
            conn.platform.clock.sleep(conn.retries.pause).await;
            conn.counts.drops(outbox.clear());
        }
        let reported = conn.inbox.give(Received::ProposalsLost { to: conn.to }).await;
        if is_closed || reported.is_err() {
            return;
        }
    }
}

/// One outbound connection to a peer, re-established whenever it fails.
pub(super) struct Outbound<I> {
    platform: Platform,
    own: Sender,
    to: NodeId,
    place: Arc<PeerAddress>,
    inbox: I,
    channel: Channel,
    /// Idle time after which a keep-alive frame is sent.
    keepalive_after: Duration,
    retries: Retries,
    /// The last failure logged for each address; cleared once a stream stays up.
    reported: BTreeMap<SocketAddr, String>,
    counts: Arc<PeerCounters>,
}

/// What this member sends about itself at the start of a stream.
pub(super) struct Sender {
    pub(super) speaker: PeerHello,
    /// Its peer URL and its kind, encoded and checksummed.
    pub(super) url: Bytes,
    pub(super) shown: Arc<AdvertisedState>,
}

/// The destination of a stream.
pub(super) struct To {
    pub(super) id: NodeId,
    pub(super) place: Arc<PeerAddress>,
    pub(super) counts: Arc<PeerCounters>,
}

impl<I: Inbox> Outbound<I> {
    /// Creates a connection that is re-established when the peer's host is silent for about `silence_max`.
    pub(super) fn new(
        platform: &Platform,
        own: Sender,
        To { id, place, counts }: To,
        silence_max: Duration,
        inbox: I,
    ) -> Outbound<I> {
        let retries = Retries::new(silence_max);
        Outbound {
            platform: platform.clone(),
            own,
            to: id,
            channel: persistent_channel(platform, place.now(), silence_max, retries),
            place,
            inbox,
            keepalive_after: silence_max,
            retries,
            reported: BTreeMap::new(),
            counts,
        }
    }

    /// Backs off after a stream failure, then drops the messages queued in the meantime.
    async fn back_off(&self, outbox: &mut OutboxReceiver) {
        let pause = self.retries.pause;
        let pause = if planted!("slow_peer_reconnect") { pause * 25 } else { pause };
        self.platform.clock.sleep(pause).await;
        self.counts.drops(outbox.clear());
    }

    /// Makes the next stream use a new connection. Bit flips may have permanently desynchronized the HTTP/2 flow
    /// control or header compression state of the old one.
    fn reconnect(&self) {
        if planted!("stream_reuses_broken_connection") {
            return;
        }
        self.channel.renew();
    }

    /// Runs one stream until it ends. Returns `true` if it ended because the outbox was closed.
    async fn stream(&mut self, outbox: &mut OutboxReceiver) -> bool {
        let addr = self.place.now();
        if self.channel.to() != addr {
            self.channel =
                persistent_channel(&self.platform, addr, self.keepalive_after, self.retries);
        }
        let (frames, stream) = mpsc::channel(FRAMES_MAX);
        let mut client = PeerClient::new(self.channel.clone());
        let voucher = self.own.shown.vouchers.for_peer(&self.platform, self.to);
        let call = client.stream(voucher.attach(ReceiverStream::new(stream)));
        let is_closed = tokio::select! {
            biased;
            answer = call => {
                if let Err(status) = answer {
                    self.reconnect();
                    self.report_failure(&status).await;
                }
                false
            }
            is_closed = self.feed(&frames, outbox) => is_closed,
        };
        if !is_closed {
            probe!("peer stream restarted");
        }
        is_closed
    }

    /// Sends the header and then the outbox's messages. Returns `true` if the outbox was closed.
    async fn feed(&mut self, frames: &mpsc::Sender<Frame>, outbox: &mut OutboxReceiver) -> bool {
        let mut greeted = None;
        let history = self.own.shown.greeting(&mut greeted).unwrap_or_default();
        let first =
            Frame { payload: self.own.url.clone(), history, ..head(self.own.speaker, self.to) };
        if frames.send(first).await.is_err() {
            return false;
        }
        let clock = self.platform.clock.clone();
        let mut timer = Timer::new(&*clock);
        let mut taken_at = None;
        loop {
            let next = timer.limit(self.keepalive_after, outbox.next()).await;
            if !self.reported.is_empty() && frames.capacity() == FRAMES_MAX {
                // The header was sent. A rejection would be immediate, so one quiet interval means success.
                let taken_at = *taken_at.get_or_insert_with(|| clock.now());
                if clock.now() >= taken_at + self.keepalive_after {
                    self.reported.clear();
                    let addr = self.platform.net.place_of(self.channel.to());
                    tracing::info!(to = format_args!("{:x}", self.to), %addr, "peer reached");
                }
            }
            if let Some(history) = self.own.shown.greeting(&mut greeted)
                && frames.send(Frame { history, ..Frame::default() }).await.is_err()
            {
                return false;
            }
            let message = match next {
                Ok(Some(message)) => message,
                Ok(None) => return true,
                Err(Elapsed) => {
                    if frames.send(Frame::default()).await.is_err() {
                        return false;
                    }
                    continue;
                }
            };
            if planted!("peer_messages_dropped")
                && self.platform.entropy.next_u64().is_multiple_of(100)
            {
                continue;
            }
            for message in self.platform.net.peer_message(self.channel.to(), message) {
                if frames.send(Frame { payload: message, ..Frame::default() }).await.is_err() {
                    return false;
                }
            }
        }
    }

    /// Reports a failed stream. Reconnects happen at least five times a second, so a repeated error is logged once.
    async fn report_failure(&mut self, status: &Status) {
        let peer = Identity { member_id: self.to, ..self.own.speaker.identity };
        if let Some(disowned) = refused(status, peer, self.own.speaker) {
            let received = match history_in(status) {
                Some(history) => Received::Refused(disowned, Box::new(history)),
                None => Received::Disowned(disowned),
            };
            let _ = self.inbox.give(received).await;
        }
        let (to, why) = (self.channel.to(), status.message());
        if self.reported.insert(to, why.to_owned()).is_none_or(|reported| reported != why) {
            let addr = self.platform.net.place_of(to);
            tracing::warn!(to = format_args!("{:x}", self.to), %addr, why, "peer not reached");
        }
    }
}

/// Returns a connection for a single request, which may take longer than a Raft message.
pub(super) fn channel(platform: &Platform, addr: SocketAddr) -> Channel {
    connection(platform, addr, Settings::peer())
}

/// Returns a connection for one snapshot. The peer is waiting for it, so it redials as fast as a Raft stream, and is
/// declared dead after about `silence_max` or the default for peers, whichever is shorter.
pub(super) fn snapshot_channel(
    platform: &Platform,
    addr: SocketAddr,
    silence_max: Duration,
    retries: Retries,
) -> Channel {
    let silence_max =
        if planted!("fixed_snapshot_connection_timeout") { Duration::MAX } else { silence_max };
    if silence_max < Settings::peer().keepalive_timeout {
        return persistent_channel(platform, addr, silence_max, retries);
    }
    let redial_after = Some(retries.redial_after);
    connection(platform, addr, Settings { redial_after, ..Settings::peer() })
}

/// Returns the connection for lease requests. A renewal on a dead connection must fail before a short lease expires.
pub(super) fn lease_channel(
    platform: &Platform,
    addr: SocketAddr,
    silence_max: Duration,
) -> Channel {
    if planted!("fixed_lease_connection_timeout") {
        return channel(platform, addr);
    }
    persistent_channel(platform, addr, silence_max, Retries::new(silence_max))
}

/// Returns a connection that is declared dead when the peer's host is silent for about `silence_max`.
fn persistent_channel(
    platform: &Platform,
    addr: SocketAddr,
    silence_max: Duration,
    retries: Retries,
) -> Channel {
    if planted!("fixed_peer_silence_timeout") {
        return channel(platform, addr);
    }
    let settings = Settings {
        keepalive_interval: Some(silence_max / 2),
        keepalive_timeout: silence_max,
        redial_after: Some(retries.redial_after),
        ..Settings::peer()
    };
    connection(platform, addr, settings)
}

fn connection(platform: &Platform, addr: SocketAddr, settings: Settings) -> Channel {
    let settings = Settings { connect_timeout: CONNECT_TIMEOUT, ..settings };
    Channel::new(platform.net.clone(), platform.clock.clone(), addr, settings)
}
