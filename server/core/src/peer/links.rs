//! One link per peer, created when the peer joins and dropped when it is removed or changes its address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use bytes::Bytes;

use super::address::PeerAddress;
use super::checksum::seal;
use super::header::PeerHello;
use super::outbound::{self, Outbound, Sender, To};
use super::outbox::{self, Outbox};
use super::traffic::PeerCounters;
use super::{AdvertisedState, ConnectionSettings, Inbox};
use crate::consensus::types::NodeId;
use crate::platform::{BoxFuture, Platform};
use crate::transport::Channel;

/// A function that spawns a task.
pub type Spawn = Arc<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>;

/// The outbound streams to one peer. They end when the link is dropped.
pub(super) struct Link {
    pub(super) place: Arc<PeerAddress>,
    /// The connection shared by all lease requests.
    questions: Mutex<Channel>,
    silence_max: Duration,
    pub(super) appends: Outbox,
    pub(super) proposals: Outbox,
    pub(super) rest: Outbox,
    pub(super) counts: Arc<PeerCounters>,
}

impl Link {
    /// Returns the connection for lease requests, reconnecting if the peer's address has changed.
    pub(super) fn questions(&self, platform: &Platform) -> Channel {
        let (mut channel, addr) = (self.questions.lock().expect("lock poisoned"), self.place.now());
        if channel.to() != addr {
            *channel = outbound::lease_channel(platform, addr, self.silence_max);
        }
        channel.clone()
    }
}

/// The links to all peers.
pub(super) struct Links {
    begin: Box<dyn Fn(NodeId, Vec<SocketAddr>) -> Link + Send + Sync>,
    links: RwLock<BTreeMap<NodeId, Arc<Link>>>,
}

impl Links {
    /// Creates an empty set of links, whose tasks will be started with `spawn`.
    pub(super) fn new(
        own: PeerHello,
        shown: Arc<AdvertisedState>,
        platform: Platform,
        settings: ConnectionSettings,
        inbox: impl Inbox,
        spawn: Spawn,
    ) -> Links {
        let ConnectionSettings { outbox_messages, outbox_bytes, silence_max, traffic, own_url } =
            settings;
        let own_url = Bytes::from(seal(&(own_url, shown.kind)));
        let begin = move |id: NodeId, listed: Vec<SocketAddr>| {
            let counts = traffic.with(id);
            counts.hears(platform.clock.now());
            let place = Arc::new(PeerAddress::new(listed, Arc::clone(&counts)));
            let conn = || {
                let to = To { id, place: Arc::clone(&place), counts: Arc::clone(&counts) };
                let from = Sender { speaker: own, url: own_url.clone(), shown: Arc::clone(&shown) };
                Outbound::new(&platform, from, to, silence_max, inbox.clone())
            };
            let (rest, consumer) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run(conn(), consumer)));
            let (appends, consumer) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run_appends(conn(), consumer)));
            let (proposals, consumer) = outbox::outbox(outbox_messages, outbox_bytes);
            spawn(Box::pin(outbound::run_proposals(conn(), consumer)));
            let questions =
                Mutex::new(outbound::lease_channel(&platform, place.now(), silence_max));
            Link { place, questions, silence_max, appends, proposals, rest, counts }
        };
        Links { begin: Box::new(begin), links: RwLock::default() }
    }

    pub(super) fn get(&self, to: NodeId) -> Option<Arc<Link>> {
        self.links.read().expect("lock poisoned").get(&to).cloned()
    }

    /// Returns the total bytes queued for all peers.
    pub(super) fn waiting_bytes(&self) -> usize {
        let links = self.links.read().expect("lock poisoned");
        let outboxes = links.values().flat_map(|link| [&link.appends, &link.proposals, &link.rest]);
        outboxes.map(Outbox::waiting_bytes).sum()
    }

    /// Adds a temporary link, which lasts until the next [`Links::follow`].
    pub(super) fn add(&self, id: NodeId, addr: SocketAddr) {
        let mut links = self.links.write().expect("lock poisoned");
        links.entry(id).or_insert_with(|| Arc::new((self.begin)(id, vec![addr])));
    }

    /// Replaces the set of peers, keeping the links that lose no address.
    pub(super) fn follow(&self, peers: BTreeMap<NodeId, Vec<SocketAddr>>) {
        let mut links = self.links.write().expect("lock poisoned");
        links.retain(|id, link| peers.get(id).is_some_and(|listed| link.place.extend_to(listed)));
        for (id, listed) in peers {
            links.entry(id).or_insert_with(|| Arc::new((self.begin)(id, listed)));
        }
    }
}
