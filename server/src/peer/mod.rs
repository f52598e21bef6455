//! How members speak to each other: gRPC on the peer URL, with bounded outboxes that drop.
//!
//! A member keeps five kinds of connections to each peer: one for appends, one for proposals that are
//! passed on, one for all other messages, one for questions about leases, and one for each snapshot. On a single connection the kinds
//! would wait for one another. Appends leave a leader only, and proposals go to a leader only: their connections
//! are made when there is something to say. A full outbox refuses the message, and the sender is told so; the
//! event loop never waits for a peer. When a connection breaks, what was on it is lost: the core says
//! it anew when it matters, and for proposals the loop is told ([`Received::ProposalsLost`]).
//!
//! Every stream opens with a head that names format, cluster, sender and receiver. A member refuses a
//! stream that is meant for another member (etcd's bug X27: a member reborn at the same address took
//! such a message). The head also says how the sender's life began, and a peer that comes with another
//! disk than it had is refused ([`Register`]). A peer that is refused so is told, and ends; it believes
//! nobody but the peer that it asked. Beside the head stands where the sender is reached (`whereabouts`).
//!
//! A stream also carries the sender's [`History`]. Members of different histories refuse each other.
//!
//! A new member has its peers write down that it is there (`introduce`, `acquaintances`).
//! A member that has lost its log asks its peers to be taken in anew (`standing`), and one that has lost
//! its state asks for theirs (`state`); what they do then is `server/repair`'s. One with damaged records asks for
//! just those (`records`).
//!
//! Heads, messages and chunks carry checksums, since a bit that flips on the way past TCP's checksum
//! would otherwise become an entry, an index or a term. A flipped length can make a stream wait for
//! bytes that never come: a stream says every few seconds that the sender is there, and one that is
//! silent, from its head on, is ended and begun anew.
//!
//! A snapshot goes on over another connection where one breaks: its chunks are numbered, the sender keeps the last of
//! them, and the receiver leaves out what it has.
//!
//! What comes from a peer is [`Received`], and goes to an [`Inbox`]: this room does not know the loop.

mod acquaintances;
mod allowance;
mod callers;
mod coming;
#[cfg(test)]
mod golden;
mod head;
pub(crate) mod history;
mod inbound;
mod introduce;
mod lease;
mod links;
mod members;
mod outbound;
mod outbox;
mod own;
mod port;
mod received;
mod records;
mod refusal;
mod register;
mod report;
mod retries;
mod seal;
mod sending;
mod standing;
mod state;
mod traffic;
mod whereabouts;

pub use acquaintances::{Acquaintances, FirstLives};
pub use allowance::{Allowance, Share};
pub use callers::{Caller, Callers};
pub use head::{PEER_FORMAT_VERSION, Speaker};
pub use history::{History, Position};
pub use inbound::PeerService;
pub use lease::{LEASE_QUESTIONS_MAX, LeaseQuestion, LeaseTime};
pub use links::Spawn;
pub use members::{Roster, ask as ask_members};
pub use own::{Local, Own};
pub use port::{Lender, Port};
pub use received::{Closed, Inbox, Received, Snapshot};
pub use records::{Lent, RECORDS_MAX, RecordName, ask as ask_records};
pub use refusal::Disowned;
pub use register::{Beginning, Register, Stranger};
pub use report::{Condition, Report, ask as ask_report};
pub use standing::{Standing, ask as ask_standing};
pub use state::ask as ask_state;
pub use traffic::{Counts, Traffic};
pub use whereabouts::reach;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::config::is_secure;
use crate::consensus::types::{Message, MessageBody, NodeId, SnapshotMark, Term};
use crate::platform::Platform;
use links::Links;
use retries::Retries;

/// Each running member has dialled each of its peers within this time, unless the network is at fault.
pub fn dial_period(election_timeout: Duration) -> Duration {
    2 * Retries::new(election_timeout).pause
}

/// How ways to peers are kept.
#[derive(Clone, Debug)]
pub struct WaySettings {
    /// Messages that wait for a peer, on each connection.
    pub outbox_messages: usize,
    /// Bytes of such messages; a single message may be larger.
    pub outbox_bytes: usize,
    /// The election timeout. A connection on which the peer is silent for about so long is made anew.
    pub silence_max: Duration,
    /// Where is counted what goes over them.
    pub traffic: Traffic,
    /// Where this member says that it is reached, by its flags.
    pub own_url: Option<String>,
}

/// The ways to all peers.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    own: Speaker,
    platform: Platform,
    links: Links,
    retries: Retries,
}

impl Peers {
    /// Starts three streams to each peer with `spawn`; what is lost of proposals is said to `inbox`.
    pub fn start(
        own: Speaker,
        platform: &Platform,
        peers: &BTreeMap<NodeId, SocketAddr>,
        settings: WaySettings,
        inbox: &impl Inbox,
        spawn: Spawn,
    ) -> Peers {
        let local = Local { speaker: own, shown: Arc::default() };
        Peers::greeting(local, platform, peers, settings, inbox, spawn)
    }

    /// The same, with streams that tell the peers this member's history.
    pub fn greeting(
        Local { speaker: own, shown }: Local,
        platform: &Platform,
        peers: &BTreeMap<NodeId, SocketAddr>,
        settings: WaySettings,
        inbox: &impl Inbox,
        spawn: Spawn,
    ) -> Peers {
        let retries = Retries::new(settings.silence_max);
        let links = Links::new(own, shown, platform.clone(), settings, inbox.clone(), spawn);
        links.follow(peers);
        Peers(Arc::new(Inner { own, platform: platform.clone(), links, retries }))
    }

    /// These are the peers from now on. Whoever stays where he was keeps his streams.
    pub fn follow(&self, peers: &BTreeMap<NodeId, SocketAddr>) {
        self.0.links.follow(peers);
    }

    /// Connects to a member that is no peer, at the URL that its own stream has named. Such a member may have joined
    /// while this one was away, and lead by now. With `needs_tls`, a plain URL is ignored.
    pub fn call_back(&self, to: NodeId, traffic: &Traffic, needs_tls: bool) {
        if self.0.links.get(to).is_none()
            && let Some(url) = traffic.with(to).own_url().filter(|url| !needs_tls || is_secure(url))
            && let Some(addr) = reach(&*self.0.platform.net, &[url])
        {
            crate::probe!("unknown member called back");
            self.0.links.add(to, addr);
        }
    }

    /// Where a peer is looked for now; nowhere if it is no peer.
    fn address(&self, to: NodeId) -> Option<SocketAddr> {
        self.0.links.get(to).map(|link| link.place.now())
    }

    /// Whether a proposal of so many bytes can be passed on to `to` now.
    pub fn takes_proposal(&self, to: NodeId, bytes: usize) -> bool {
        self.0.links.get(to).is_some_and(|link| link.proposals.has_room(bytes))
    }

    /// Bytes that wait for all peers.
    pub fn waiting_bytes(&self) -> usize {
        self.0.links.waiting_bytes()
    }

    /// Puts a message into its outbox; false when it was dropped.
    pub fn send(&self, message: Message) -> bool {
        let Some(link) = self.0.links.get(message.to) else { return false };
        let outbox = match message.body {
            MessageBody::Append { .. } | MessageBody::Committed { .. } => &link.appends,
            MessageBody::Propose { .. } => &link.proposals,
            _ => &link.rest,
        };
        let sealed = seal::seal(&message);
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

    /// Sends a snapshot on a connection of its own; true when the peer has installed it.
    pub async fn send_snapshot(
        &self,
        to: NodeId,
        term: Term,
        mark: SnapshotMark,
        chunks: mpsc::Receiver<Bytes>,
    ) -> bool {
        let place = || self.address(to);
        let from = self.0.own.identity.member_id;
        let message = Message { from, to, term, body: MessageBody::Snapshot { mark } };
        sending::snapshot(&self.0.platform, self.0.own, place, self.0.retries, message, chunks)
            .await
    }
}
