//! A link to each peer: it begins when the peer joins, and ends when the peer is removed or moves.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, RwLock};

use bytes::Bytes;

use super::head::Speaker;
use super::outbound::{self, Sender, To, Way};
use super::outbox::{self, Outbox};
use super::seal::seal;
use super::traffic::Counts;
use super::whereabouts::Whereabouts;
use super::{Inbox, Own, WaySettings};
use crate::consensus::types::NodeId;
use crate::platform::{BoxFuture, Platform};
use crate::transport::Channel;

/// Starts a task.
pub type Spawn = Arc<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>;

/// The streams to one peer. They end when nobody holds the link.
pub(super) struct Link {
    pub(super) place: Arc<Whereabouts>,
    /// One connection for all questions.
    questions: Mutex<Channel>,
    pub(super) appends: Outbox,
    pub(super) proposals: Outbox,
    pub(super) rest: Outbox,
    pub(super) counts: Arc<Counts>,
}

impl Link {
    /// The connection for questions, to where the peer is looked for now.
    pub(super) fn questions(&self, platform: &Platform) -> Channel {
        let (mut channel, addr) =
            (self.questions.lock().expect("no holder panics"), self.place.now());
        if channel.to() != addr {
            *channel = outbound::channel(platform, addr);
        }
        channel.clone()
    }
}

/// The links to all peers.
pub(super) struct Links {
    begin: Box<dyn Fn(NodeId, SocketAddr) -> Link + Send + Sync>,
    links: RwLock<BTreeMap<NodeId, Arc<Link>>>,
}

impl Links {
    /// Links of `own`, whose tasks `spawn` starts; none yet.
    pub(super) fn new(
        own: Speaker,
        shown: Arc<Own>,
        platform: Platform,
        settings: WaySettings,
        inbox: impl Inbox,
        spawn: Spawn,
    ) -> Links {
        let WaySettings { outbox_messages, outbox_bytes, silence_max, traffic, own_url } = settings;
        let own_url = Bytes::from(seal(&own_url));
        let begin = move |id: NodeId, addr: SocketAddr| {
            let counts = traffic.with(id);
            counts.hears(platform.clock.now());
            let place = Arc::new(Whereabouts::new(addr, Arc::clone(&counts)));
            let way = || {
                let to = To { id, place: Arc::clone(&place), counts: Arc::clone(&counts) };
                let from = Sender { speaker: own, url: own_url.clone(), shown: Arc::clone(&shown) };
                Way::new(&platform, from, to, silence_max, inbox.clone())
            };
            let (rest, emptier) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run(way(), emptier)));
            let (appends, emptier) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run_appends(way(), emptier)));
            let (proposals, emptier) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run_proposals(way(), emptier)));
            let questions = Mutex::new(outbound::channel(&platform, addr));
            Link { place, questions, appends, proposals, rest, counts }
        };
        Links { begin: Box::new(begin), links: RwLock::default() }
    }

    /// The link to a peer.
    pub(super) fn get(&self, to: NodeId) -> Option<Arc<Link>> {
        self.links.read().expect("no holder panics").get(&to).cloned()
    }

    /// Bytes that wait for all peers.
    pub(super) fn waiting_bytes(&self) -> usize {
        let links = self.links.read().expect("no holder panics");
        let outboxes = links.values().flat_map(|link| [&link.appends, &link.proposals, &link.rest]);
        outboxes.map(Outbox::waiting_bytes).sum()
    }

    /// Adds a link, until the next [`Links::follow`].
    pub(super) fn add(&self, id: NodeId, addr: SocketAddr) {
        let mut links = self.links.write().expect("no holder panics");
        links.entry(id).or_insert_with(|| Arc::new((self.begin)(id, addr)));
    }

    /// These are the peers from now on.
    pub(super) fn follow(&self, peers: &BTreeMap<NodeId, SocketAddr>) {
        let mut links = self.links.write().expect("no holder panics");
        links.retain(|id, link| peers.get(id) == Some(&link.place.listed()));
        for (&id, &addr) in peers {
            links.entry(id).or_insert_with(|| Arc::new((self.begin)(id, addr)));
        }
    }
}
