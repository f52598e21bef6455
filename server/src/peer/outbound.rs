//! The sending side of one way to one peer: connects, says who speaks, writes what comes, starts again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::peer::{Frame, peer_client::PeerClient};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::head::{Speaker, head};
use super::outbox::Emptier;
use super::own::Own;
use super::received::{Inbox, Received};
use super::refusal::{history_in, refused};
use super::retries::{CONNECT_TIMEOUT, Retries};
use super::traffic::Counts;
use super::whereabouts::Whereabouts;
use crate::consensus::types::NodeId;
use crate::identity::Identity;
use crate::platform::{Elapsed, Platform, Timer};
use crate::transport::{Channel, Settings};
use crate::{planted, probe};

/// Frames between the outbox and the wire.
const FRAMES_MAX: usize = 8;

/// Works until the outbox is closed. What waits while the way is broken is thrown away: it is old,
/// and the core says it anew when it matters. This way is always in use, so it finds out for all ways where the peer is.
pub(super) async fn run<I: Inbox>(mut way: Way<I>, mut outbox: Emptier) {
    loop {
        let began = way.platform.clock.now();
        if way.stream(&mut outbox).await {
            return;
        }
        // No connection to an address without the peer lasts so long.
        let has_held = way.platform.clock.now() > began + CONNECT_TIMEOUT + 2 * way.beat_after;
        way.place.missed(&*way.platform.net, has_held);
        way.lose(&mut outbox).await;
    }
}

/// The same for appends, which only a leader sends: connects when there is one.
pub(super) async fn run_appends<I: Inbox>(mut way: Way<I>, mut outbox: Emptier) {
    while outbox.fills().await && !way.stream(&mut outbox).await {
        way.lose(&mut outbox).await;
    }
}

/// The same for proposals, which go to a leader only: whoever holds them is told when some may be lost. Some may be
/// when the outbox is closed, too: the peer has another address, and another way begins.
pub(super) async fn run_proposals<I: Inbox>(mut way: Way<I>, mut outbox: Emptier) {
    while outbox.fills().await {
        let is_closed = way.stream(&mut outbox).await;
        if !is_closed {
            way.platform.clock.sleep(way.retries.pause).await;
            way.counts.drops(outbox.clear());
        }
        let told = way.inbox.give(Received::ProposalsLost { to: way.to }).await;
        if is_closed || told.is_err() {
            return;
        }
    }
}

/// A way to a peer: one connection, made again when it is gone.
pub(super) struct Way<I> {
    platform: Platform,
    own: Sender,
    to: NodeId,
    place: Arc<Whereabouts>,
    inbox: I,
    channel: Channel,
    /// After so long without a message the sender says that it is there.
    beat_after: Duration,
    retries: Retries,
    /// Why the peer was not reached at each address, as it was said last; empty once a stream has held.
    told: BTreeMap<SocketAddr, String>,
    counts: Arc<Counts>,
}

/// This member, as it introduces itself.
pub(super) struct Sender {
    pub(super) speaker: Speaker,
    /// Its peer URL, sealed.
    pub(super) url: Bytes,
    pub(super) shown: Arc<Own>,
}

/// A peer and where it is reached.
pub(super) struct To {
    pub(super) id: NodeId,
    pub(super) place: Arc<Whereabouts>,
    pub(super) counts: Arc<Counts>,
}

impl<I: Inbox> Way<I> {
    /// The connection is dead, and made anew, when the peer's machine is silent for about `silence_max`.
    pub(super) fn new(
        platform: &Platform,
        own: Sender,
        To { id, place, counts }: To,
        silence_max: Duration,
        inbox: I,
    ) -> Way<I> {
        let retries = Retries::new(silence_max);
        Way {
            platform: platform.clone(),
            own,
            to: id,
            channel: lasting(platform, place.now(), silence_max, retries),
            place,
            inbox,
            beat_after: silence_max,
            retries,
            told: BTreeMap::new(),
            counts,
        }
    }

    /// The stream broke: waits a little, and throws away what came since.
    async fn lose(&self, outbox: &mut Emptier) {
        let longer = if planted!("M47") { 25 } else { 1 };
        self.platform.clock.sleep(self.retries.pause * longer).await;
        self.counts.drops(outbox.clear());
    }

    /// One stream, as long as it holds; true when the outbox was closed. The next one after an error gets a connection
    /// of its own: bits that flipped on the way may have put the two ends out of step for good, in what may be sent or
    /// in what headers mean.
    async fn stream(&mut self, outbox: &mut Emptier) -> bool {
        let addr = self.place.now();
        if self.channel.to() != addr {
            self.channel = lasting(&self.platform, addr, self.beat_after, self.retries);
        }
        let (frames, stream) = mpsc::channel(FRAMES_MAX);
        let mut client = PeerClient::new(self.channel.clone());
        let call = client.stream(ReceiverStream::new(stream));
        let is_closed = tokio::select! {
            biased;
            answer = call => {
                if let Err(status) = answer {
                    if !planted!("S29") {
                        self.channel.renew();
                    }
                    self.tell(&status).await;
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

    /// Puts the head and then what comes on the wire; true when the outbox was closed.
    async fn feed(&mut self, frames: &mpsc::Sender<Frame>, outbox: &mut Emptier) -> bool {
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
            let next = timer.limit(self.beat_after, outbox.next()).await;
            if !self.told.is_empty() && frames.capacity() == FRAMES_MAX {
                // The connection has taken the head. A peer that refuses the stream does so at once.
                let taken_at = *taken_at.get_or_insert_with(|| clock.now());
                if clock.now() >= taken_at + self.beat_after {
                    self.told.clear();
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
            if planted!("M46") && self.platform.entropy.next_u64().is_multiple_of(100) {
                continue;
            }
            for message in self.platform.net.peer_message(self.channel.to(), message) {
                if frames.send(Frame { payload: message, ..Frame::default() }).await.is_err() {
                    return false;
                }
            }
        }
    }

    /// Tried five times a second or more: the same reason is said once.
    async fn tell(&mut self, status: &Status) {
        let peer = Identity { member_id: self.to, ..self.own.speaker.identity };
        if let Some(disowned) = refused(status, peer, self.own.speaker) {
            let received = match history_in(status) {
                Some(history) => Received::Refused(disowned, Box::new(history)),
                None => Received::Disowned(disowned),
            };
            let _ = self.inbox.give(received).await;
        }
        let (to, why) = (self.channel.to(), status.message());
        if self.told.insert(to, why.to_owned()).is_none_or(|told| told != why) {
            let addr = self.platform.net.place_of(to);
            tracing::warn!(to = format_args!("{:x}", self.to), %addr, why, "peer not reached");
        }
    }
}

/// A connection for one question, which may take longer than a message.
pub(super) fn channel(platform: &Platform, addr: SocketAddr) -> Channel {
    connection(platform, addr, Settings::peer())
}

/// The same for one snapshot. The peer waits for it, so it is dialled as often as a way.
pub(super) fn urgent(platform: &Platform, addr: SocketAddr, retries: Retries) -> Channel {
    let redial_after = Some(retries.redial_after);
    connection(platform, addr, Settings { redial_after, ..Settings::peer() })
}

/// A connection that is taken for dead when the peer's machine is silent for about `silence_max`.
fn lasting(
    platform: &Platform,
    addr: SocketAddr,
    silence_max: Duration,
    retries: Retries,
) -> Channel {
    if planted!("S17") {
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
