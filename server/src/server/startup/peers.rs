//! What a starting member reports to its peers, and what it asks them.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::BootId;
use mettle_core::internal::CallersInternals as _;
use mettle_core::node::membership::initial_members::others;
use mettle_core::node::membership::known_peers_file;
use mettle_core::peer::{self, BootState, Condition, PeerHello, Report};

use super::{Found, Startup};
use crate::server::decision::{PeerResponses, Stored};
use crate::server::identity_lookup::{self, has_moved};
use crate::server::rival_cluster::{Rival, RivalSearch};
use crate::server::storage::Opened;
use crate::{planted, probe};

impl Startup<'_> {
    /// Publishes on the peer port why this member is not taking part in Raft yet.
    pub(super) async fn show(&self, Found { known, opened, local, .. }: &Found) {
        let condition = match local.stored {
            Stored::Empty => Condition::Empty,
            Stored::OldCopy => Condition::OldCopy,
            _ => Condition::Waiting,
        };
        let term = opened.as_ref().map_or(0, |opened| opened.stored.hard_state.term);
        let report = Report {
            condition,
            term,
            history: local.history.clone(),
            members: local.members.clone(),
        };
        self.port.show(
            known.identity,
            report,
            known_peers_file::read(&*self.platform.disk, known.identity).await,
        );
    }

    /// Queries all peers concurrently. `wanted` names the one that also receives a rejoin request.
    pub(super) async fn survey(
        &self,
        found: &mut Found,
        heard: &mut PeerResponses,
        wanted: Option<(NodeId, BootId)>,
    ) {
        let (identity, local) = (found.known.identity, &mut found.local);
        // An intact sole voter decides without its learners, so an unreachable one must not delay it.
        let is_decided = local.stored == Stored::Intact && !local.is_forced;
        let is_decided = if planted!("sole_voter_waits_for_learner") { false } else { is_decided };
        if is_decided {
            return;
        }
        let peers = others(&*self.platform.net, &local.members, local.id);
        let ask = async |(&to, &addr)| {
            let life =
                wanted.filter(|(asked, _)| *asked == to).map(|(_, life)| life).unwrap_or_default();
            let own = PeerHello { identity, beginning: BootState { life, ..BootState::default() } };
            Some((to, peer::query(self.platform, own, to, addr).await.ok()?))
        };
        let mut responses = BTreeMap::new();
        for (from, reply) in join_all(peers.iter().map(ask)).await.into_iter().flatten() {
            heard.awaited_by.extend(reply.is_awaited.then_some(from));
            responses.insert(from, (reply.status, reply.report));
        }
        if local.is_forced {
            // A peer that has removed this member sends no report, but still answers this request.
            let asked = peers.values().map(|addr| peer::query_members(self.platform, *addr));
            heard.has_leader =
                join_all(asked).await.into_iter().flatten().any(|(roster, has_leader)| {
                    has_leader && roster.cluster_id == identity.cluster_id
                });
        }
        let should_refresh = matches!(local.stored, Stored::Empty | Stored::Lost | Stored::OldCopy);
        let should_refresh =
            if planted!("wiped_member_asks_known_only") { false } else { should_refresh };
        if should_refresh {
            // For an initial member without data, `find_rival` examines the unknown peers that have connected.
            let is_founder = local.stored == Stored::Empty && !found.known.joins;
            let callers = self
                .port
                .callers()
                .take_if(|it| !is_founder || has_moved(it, identity, &local.members));
            if let Some(members) =
                identity_lookup::current(self.platform, identity, &peers, &responses, callers).await
                && members != local.members
            {
                probe!("recovering member updates its peer list");
                local.members = members;
            }
        }
        // Earlier responses stay valid for a member without data, which has not voted or acknowledged anything since.
        if local.stored != Stored::Empty {
            heard.responses.clear();
        }
        heard.responses.extend(responses);
    }

    pub(super) async fn find_rival(
        &self,
        Found { known, opened, local, .. }: &Found,
    ) -> Option<Rival> {
        let may_join = local.is_alone() || local.stored == Stored::Empty && !known.joins;
        if !may_join || local.stored == Stored::Lost {
            return None;
        }
        if local.is_alone() && !self.config.listen_peer.is_empty() {
            self.platform.clock.sleep(peer::dial_period(self.config.election_timeout)).await;
        }
        let cluster = opened.as_ref().map(Opened::cluster).unwrap_or_default();
        let (config, platform, identity) = (self.config, self.platform, known.identity);
        let search = RivalSearch {
            config,
            platform,
            identity,
            members: &local.members,
            applied: &cluster.members,
            logged: &known.logged,
            lineage: &local.history.lineage,
            has_data: local.has_data,
        };
        // Two clusters may list the same member. Switch again only to one with a leader, to avoid flapping.
        let is_better = |rival: &Rival| {
            self.joined.is_none_or(|had_leader| !had_leader && rival.state.has_leader())
        };
        search.find(&self.port.callers().take()).await.map(|(_, rival)| rival).filter(is_better)
    }
}
