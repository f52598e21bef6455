//! The requests of a member that waits or watches for other clusters.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{OptionFuture, join, join_all};
use mettle_core::command::{Attributes, MemberRecord};
use mettle_core::identity::BootId;
use mettle_core::node::Fatal;
use mettle_core::node::storage::snapshot;
use mettle_core::peer::{self, BootState, Listing, PeerHello, Roster, reach};
use mettle_core::platform::{blocking, timeout};
use tokio::sync::mpsc;

use super::{Driver, Host};
use crate::server::contents::history_of;
use crate::server::kind_check;
use crate::server::startup::{Contact, Event, Reply, Round, Snapshot, are_same_urls, owner_of};

/// etcd's default for `--initial-cluster-token`.
const DEFAULT_TOKEN: &str = "etcd-cluster";
/// Number of snapshot chunks buffered between the network and the disk.
const CHUNKS_MAX: usize = 4;

impl Driver {
    pub(super) fn address(&self, contact: &Contact) -> Option<SocketAddr> {
        reach(&*self.host.platform.net, std::slice::from_ref(&contact.url))
    }

    pub(super) fn hello(&self, life: BootId) -> PeerHello {
        PeerHello { identity: self.identity, beginning: BootState { life, ..BootState::default() } }
    }

    pub(super) async fn survey(
        &mut self,
        contacts: Vec<Contact>,
        window: Option<Duration>,
        rejoin: Option<BootId>,
    ) -> Event {
        let (this, clock) = (&*self, &*self.host.platform.clock);
        let asked = contacts.into_iter().map(async |contact| match window {
            Some(window) => timeout(clock, window, this.ask(contact, rejoin)).await.ok()?,
            None => this.ask(contact, rejoin).await,
        });
        let (replies, _) =
            join(join_all(asked), OptionFuture::from(window.map(|it| clock.sleep(it)))).await;
        self.round(replies.into_iter().flatten().collect())
    }

    pub(super) async fn listen(&mut self) -> Event {
        tokio::select! {
            biased;
            () = self.caught_up.notified() => return Event::CaughtUp,
            () = self.host.port.callers().arrival() => {}
        }
        self.round(Vec::new())
    }

    fn round(&mut self, replies: Vec<Reply>) -> Event {
        let ((number, ended), now) = (self.round, self.host.platform.clock.now());
        self.round = (number + 1, now);
        // Take the callers first, so that the data is at least as new as what they have seen of it.
        let callers = self.host.port.callers().take();
        Event::Surveyed(Round { number, took: now - ended, replies, callers, data: self.data() })
    }

    async fn ask(&self, from: Contact, rejoin: Option<BootId>) -> Option<Reply> {
        let (platform, addr) = (&self.host.platform, self.address(&from)?);
        let own = (self.hello(rejoin.unwrap_or_default()), self.host.port.vouchers());
        let report = OptionFuture::from(from.id.map(|to| peer::query(platform, own, to, addr)));
        let (listing, report) = join(peer::query_members(platform, addr), report).await;
        let listing = listing.ok();
        let lists_other_server = listing.as_ref().is_some_and(|it| self.lists_other_server(it));
        let (roster, has_leader) = listing.map(|it| (it.roster, it.has_leader)).unzip();
        let report = report.and_then(Result::ok);
        Some(Reply {
            from,
            has_leader: has_leader == Some(true),
            shares_token: roster.as_ref().is_some_and(|it| self.shares_token(it)),
            roster,
            status: report.as_ref().map(|it| it.status),
            lists_other_server,
            stake: report.as_ref().and_then(|reply| reply.stake),
            report: report.and_then(|it| it.report),
        })
    }

    fn lists_other_server(&self, Listing { roster, published, .. }: &Listing) -> bool {
        let config = &self.host.config;
        let owner = owner_of(&roster.members, &config.own_peer_urls());
        let Some((owner, published)) = owner.zip(published.as_ref()) else { return false };
        let is_this_server = |said: &Attributes| {
            said.name == config.name
                && are_same_urls(&said.client_urls, &config.advertise_client_urls)
        };
        match published.iter().find(|said| said.member == owner && !said.name.is_empty()) {
            Some(said) => !is_this_server(said),
            // Only an initial member has a name before it has published one.
            None => roster.members.iter().any(|it| it.id == owner && it.name != config.name),
        }
    }

    /// A different token means a deliberately separate cluster. The token shows only in initial members' ids.
    fn shares_token(&self, roster: &Roster) -> bool {
        let config = &self.host.config;
        let has_token = |member: &MemberRecord| member.id == config.founder_id(&member.peer_urls);
        config.initial_cluster_token == DEFAULT_TOKEN || roster.members.iter().any(has_token)
    }

    /// Fetches a peer's snapshot into the temporary state file.
    pub(super) async fn fetch(
        &self,
        from: &Contact,
        boot: BootId,
    ) -> Result<Option<Snapshot>, Fatal> {
        let (Host { config, platform, .. }, identity) = (&self.host, self.identity);
        let Some((to, addr)) = from.id.zip(self.address(from)) else { return Ok(None) };
        let own = (self.hello(boot), self.host.port.vouchers());
        let state = match peer::ask_state(platform, own, to, addr).await {
            Ok(state) => state,
            Err(status) => {
                tracing::debug!(%status, "failed to request a snapshot from member {to:x}");
                return Ok(None);
            }
        };
        let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
        let written = snapshot::write(platform, identity, config.limits.store, chunks, false);
        let store = match tokio::join!(state.hand_on(sender), written).1 {
            Err(Fatal::Store(error)) if error.is_of_snapshot() => {
                tracing::warn!(%error, "the snapshot from member {to:x} is incomplete or corrupt");
                return Ok(None);
            }
            written => written?,
        };
        let boot = store.cluster().lives().find(|it| it.0 == identity.member_id).map(|it| it.1);
        let history = history_of(&store);
        let was_data_member = kind_check::was_data_member(&store, &[]);
        blocking(&platform.disk, move || drop(store)).await;
        tracing::warn!(
            from = format_args!("{to:x}"),
            index = history.committed.index,
            "fetched a snapshot from a peer to repair this member"
        );
        Ok(Some(Snapshot { history, boot, was_data_member }))
    }
}
