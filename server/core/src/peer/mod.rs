//! The peer transport: gRPC on the peer URL, with bounded outboxes that drop messages when full.
//!
//! A member uses five kinds of connection to each peer, to avoid head-of-line blocking: one for appends, one for
//! forwarded proposals, one for all other Raft messages, one for lease requests, and one per snapshot. Only a leader
//! sends appends or receives proposals, so those connections are opened on demand. A full outbox rejects the message
//! and the sender is notified; the event loop never waits for a peer. Messages in flight on a broken connection are
//! lost. Raft resends what still matters, and lost proposals are reported as [`Received::ProposalsLost`].
//!
//! Every stream opens with a header that names the format version, cluster, sender and receiver. A member rejects a
//! stream addressed to another member (etcd had this bug: a member re-created at the same address accepted such a
//! message). The header also carries the sender's incarnation, boot count and log position at boot, so a peer whose
//! disk was replaced is rejected ([`PeerRegistry`]). The rejected member exits, but only if the rejection provably
//! comes from the peer it dialled. The first frame also advertises the sender's peer URL (`address`) and its kind.
//!
//! An id is no proof of membership, so a member calls the sender's listed peer URL back (`gate`, `voucher`).
//!
//! A stream also carries the sender's [`History`]. Members whose histories have forked reject each other.
//!
//! A new member first has its peers record it on disk (`introduce`, `known_peers`). A member that has lost its log
//! asks to rejoin (`status`), and one that has lost its state machine fetches a peer's (`state_transfer`).
//! Startup drives both. A member with corrupt records fetches only those records (`records`).
//!
//! Headers, messages and snapshot chunks carry checksums, because a bit flip that TCP's checksum misses would otherwise
//! corrupt an entry, an index or a term. A flipped length can make a stream wait for bytes that never arrive, so idle
//! streams send keep-alive frames, and a silent stream is closed and reopened, even before its header.
//!
//! A snapshot transfer resumes on a new connection after a failure: chunks are numbered, the sender retains the most
//! recent ones, and the receiver skips duplicates.
//!
//! Inbound traffic goes to an [`Inbox`] as [`Received`] values, so this module does not know the event loop.

mod address;
mod advertised;
mod backoff;
mod byte_budget;
mod callers;
mod checksum;
mod gate;
#[cfg(test)]
mod golden;
mod handshake;
mod header;
pub(crate) mod history;
mod inbound;
mod inbox;
mod introduce;
mod known_peers;
mod lease;
mod links;
mod listener;
mod members;
mod outbound;
mod outbox;
mod records;
mod registry;
mod rejection;
mod report;
mod snapshot_receiver;
mod snapshot_sender;
mod state_transfer;
mod status;
mod traffic;
mod voucher;

pub use address::reach;
pub(crate) use address::{ask_in_turn, reach_all};
pub use advertised::{AdvertisedState, LocalPeer};
pub use byte_budget::{ByteBudget, BytePermit};
pub use callers::{Caller, Callers};
pub use handshake::{BootState, PeerRecord, PeerState, RejectReason};
pub use header::{PEER_FORMAT_VERSION, PeerHello};
pub use history::{History, Position};
pub use inbound::PeerService;
pub use inbox::{Closed, Inbox, Received, Snapshot};
pub use known_peers::{FirstIncarnations, KnownPeers};
pub use lease::{LEASE_QUESTIONS_MAX, LeaseQuery, LeaseTime};
pub use links::Spawn;
pub use listener::{PeerListener, RecordSource};
pub use members::{Listing, query as query_members};
pub use members::{Roster, ask as ask_members, supports_auth};
pub use records::{RECORDS_MAX, RecordCopies, RecordName, ask as ask_records};
pub use registry::PeerRegistry;
pub use rejection::Rejection;
pub use report::{Condition, Report, Stake, query};
pub use state_transfer::ask as ask_state;
pub use status::PeerStatus;
pub use traffic::{PeerCounters, Traffic};
pub use voucher::Vouchers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::command::MemberRecord;
use crate::config::is_secure;
use crate::consensus::types::{Message, MessageBody, NodeId, SnapshotMark, Term};
use crate::platform::Platform;
use backoff::Retries;
use links::Links;

/// Returns the time within which a running member dials each of its peers, absent network faults.
pub fn dial_period(election_timeout: Duration) -> Duration {
    2 * Retries::new(election_timeout).pause
}

/// Settings for outbound peer connections.
#[derive(Clone, Debug)]
pub struct ConnectionSettings {
    /// Maximum number of queued messages per connection.
    pub outbox_messages: usize,
    /// Maximum queued bytes per connection. A single message may exceed it.
    pub outbox_bytes: usize,
    /// The election timeout. A connection is re-established if the peer is silent for about this long.
    pub silence_max: Duration,
    /// Per-peer traffic counters.
    pub traffic: Traffic,
    /// The peer URL that this member advertises, from its flags.
    pub own_url: Option<String>,
}

/// The outbound connections to all peers.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    own: PeerHello,
    platform: Platform,
    links: Links,
    silence_max: Duration,
    shown: Arc<AdvertisedState>,
}

impl Peers {
    /// Starts three streams to each peer using `spawn`. Proposals that may be lost are reported to `inbox`.
    pub fn start(
        own: PeerHello,
        platform: &Platform,
        peers: &BTreeMap<NodeId, SocketAddr>,
        settings: ConnectionSettings,
        inbox: &impl Inbox,
        spawn: Spawn,
    ) -> Peers {
        let local = LocalPeer { speaker: own, shown: Arc::default() };
        Peers::greeting(local, platform, peers, settings, inbox, spawn)
    }

    /// Like [`Peers::start`], but the streams also send this member's log history to the peers.
    pub fn greeting(
        LocalPeer { speaker: own, shown }: LocalPeer,
        platform: &Platform,
        peers: &BTreeMap<NodeId, SocketAddr>,
        settings: ConnectionSettings,
        inbox: &impl Inbox,
        spawn: Spawn,
    ) -> Peers {
        let silence_max = settings.silence_max;
        let links =
            Links::new(own, shown.clone(), platform.clone(), settings, inbox.clone(), spawn);
        let started =
            Peers(Arc::new(Inner { own, platform: platform.clone(), links, silence_max, shown }));
        started.follow(peers);
        started
    }

    /// Replaces the set of peers. A peer whose address is unchanged keeps its streams.
    pub fn follow(&self, peers: &BTreeMap<NodeId, SocketAddr>) {
        self.0.links.follow(peers.iter().map(|(id, addr)| (*id, vec![*addr])).collect());
    }

    /// Like [`Peers::follow`], with all peer URLs of the other `members`.
    pub fn follow_members(&self, members: &[MemberRecord]) {
        let Inner { own, platform, links, .. } = &*self.0;
        let others = members.iter().filter(|member| member.id != own.identity.member_id);
        links.follow(others.map(|member| (member.id, reach_all(&*platform.net, member))).collect());
    }

    /// Connects back to an unknown member at the URL it advertised on its own stream. It may have joined while this
    /// member was down, and may be the leader by now. With `needs_tls`, a plaintext URL is ignored.
    pub(crate) fn call_back(&self, to: NodeId, traffic: &Traffic, needs_tls: bool) {
        if self.0.links.get(to).is_none()
            && let Some(url) = traffic.with(to).own_url().filter(|url| !needs_tls || is_secure(url))
            && let Some(addr) = reach(&*self.0.platform.net, &[url])
        {
            crate::probe!("unknown member called back");
            self.0.links.add(to, addr);
        }
    }

    fn voucher_for(&self, to: NodeId) -> voucher::Voucher {
        self.0.shown.vouchers.for_peer(&self.0.platform, to)
    }

    /// Returns the address currently used for `to`, or `None` if it is not a peer.
    fn address(&self, to: NodeId) -> Option<SocketAddr> {
        self.0.links.get(to).map(|link| link.place.now())
    }

    /// Returns the addresses at which to try a single request to `to`; none if it is not a peer.
    fn addresses(&self, to: NodeId) -> Vec<SocketAddr> {
        self.0.links.get(to).map(|link| link.place.candidates()).unwrap_or_default()
    }

    /// Returns whether the proposal outbox for `to` has capacity for `bytes` more bytes.
    pub(crate) fn takes_proposal(&self, to: NodeId, bytes: usize) -> bool {
        self.0.links.get(to).is_some_and(|link| link.proposals.has_capacity(bytes))
    }

    /// Returns the total bytes queued for all peers.
    pub fn waiting_bytes(&self) -> usize {
        self.0.links.waiting_bytes()
    }

    /// Queues a message for its recipient. Returns `false` if the message was dropped.
    pub fn send(&self, message: Message) -> bool {
        let Some(link) = self.0.links.get(message.to) else { return false };
        let outbox = match message.body {
            MessageBody::Append { .. }
            | MessageBody::Committed { .. }
            | MessageBody::Durable { .. } => &link.appends,
            MessageBody::Propose { .. } => &link.proposals,
            _ => &link.rest,
        };
        let sealed = checksum::seal(&message);
        let bytes = sealed.len();
        let sent = outbox.add(sealed.into());
        if !sent {
            crate::probe!("peer outbox full");
            link.counts.drops(1);
            return false;
        }
        link.counts.sends(bytes);
        if matches!(message.body, MessageBody::Heartbeat { .. }) {
            link.counts.beats(self.0.platform.clock.now());
        }
        true
    }

    /// Sends a snapshot on a dedicated connection. Returns `true` once the peer has installed it.
    pub(crate) async fn send_snapshot(
        &self,
        to: NodeId,
        term: Term,
        mark: SnapshotMark,
        chunks: mpsc::Receiver<Bytes>,
    ) -> bool {
        let place = || self.address(to);
        let from = self.0.own.identity.member_id;
        let message = Message { from, to, term, body: MessageBody::Snapshot { mark } };
        snapshot_sender::snapshot(
            &self.0.platform,
            (self.0.own, self.voucher_for(to)),
            place,
            self.0.silence_max,
            message,
            chunks,
        )
        .await
    }
}
