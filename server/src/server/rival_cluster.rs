//! Detects a *rival*: a cluster that lists this member, but that the member's empty or stale data does not mention.
//!
//! Such a member knows no peer to query, but the members of that cluster keep connecting to its peer URL.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mettle_core::command::{Lineage, MemberRecord};
use mettle_core::config::Config;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::internal::{
    ConfigInternals as _, HandleInternals as _, HistoryInternals as _, MembersInternals as _,
};
use mettle_core::mvcc::Members;
use mettle_core::node::membership::initial_members::others;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::node::{Fatal, Handle};
use mettle_core::peer::{self, Caller, Callers, Condition, PeerHello, Roster, reach};
use mettle_core::platform::Platform;

use super::data_dir::{DataDir, Marker};
use super::decision::{Decision, Local, RivalState, Stored};
use super::identity_lookup::has_urls;
use crate::{planted, probe};

/// etcd's default for `--initial-cluster-token`.
const DEFAULT_TOKEN: &str = "etcd-cluster";
/// How often to try querying a peer that has connected. It will not connect again once its stream is accepted.
const ATTEMPTS: u32 = 5;
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// For how many election timeouts a rival counts as serving after it last had a leader. This covers a split vote.
const LEADER_GRACE: u32 = 5;

/// Another cluster that lists this member.
pub(super) struct Rival {
    /// This member's identity in that cluster.
    pub(super) identity: Identity,
    pub(super) members: Vec<MemberRecord>,
    pub(super) state: RivalState,
}

/// Keeps a member that waits for a rival from starting during that cluster's elections.
#[derive(Default)]
pub(super) enum RivalGrace {
    #[default]
    NoRival,
    HasLeader,
    /// When the first query failed to find the rival's leader. That query alone may take longer than the grace.
    LeaderlessSince(Instant),
}

impl RivalGrace {
    /// Returns `decision`, unless it would end the wait too soon.
    pub(super) fn apply(
        &mut self,
        decision: Decision,
        now: Instant,
        election_timeout: Duration,
    ) -> Decision {
        if decision == Decision::Wait(Wait::Rival) {
            *self = RivalGrace::HasLeader;
            return decision;
        }
        let since = match *self {
            RivalGrace::NoRival => return decision,
            RivalGrace::HasLeader => now,
            RivalGrace::LeaderlessSince(since) => since,
        };
        *self = RivalGrace::LeaderlessSince(since);
        let is_recent = now < since + LEADER_GRACE * election_timeout;
        let is_recent = if planted!("wait_ends_during_rival_election") { false } else { is_recent };
        if is_recent { Decision::Wait(Wait::Rival) } else { decision }
    }
}

/// The local state needed to search for a rival cluster.
pub(super) struct RivalSearch<'a> {
    pub(super) config: &'a Config,
    pub(super) platform: &'a Platform,
    pub(super) identity: Identity,
    pub(super) members: &'a [MemberRecord],
    pub(super) applied: &'a Members,
    /// The members according to the WAL at startup. After a crash, `applied` lags until the WAL is replayed.
    pub(super) logged: &'a Members,
    pub(super) lineage: &'a Lineage,
    pub(super) has_data: bool,
}

impl RivalSearch<'_> {
    /// Returns whether `caller` is neither a current nor a removed member, and may be in this member's real cluster.
    fn is_stranger(&self, caller: &Caller) -> bool {
        let Identity { cluster_id, member_id } = caller.identity;
        let lists = [self.applied, self.logged];
        if cluster_id != self.identity.cluster_id {
            // Flags that list only this member yield a different cluster id. After a write, a restore or a
            // membership change, the directory keeps its own.
            return !self.has_data
                && !self.lineage.is_restored()
                && lists.iter().all(|it| it.known.is_empty());
        }
        let theirs =
            caller.history.as_ref().map(|history| history.lineage.clone()).unwrap_or_default();
        let is_listed = lists.iter().any(|it| it.mentions(member_id));
        let is_listed = if planted!("removed_member_taken_for_rival") {
            self.logged.known.contains_key(&member_id) || self.applied.removed.contains(&member_id)
        } else {
            is_listed
        };
        let is_known = is_listed || self.members.iter().any(|member| member.id == member_id);
        (!is_known || self.duplicates_own_id(caller)) && !self.lineage.was_forced_from(&theirs)
    }

    /// Returns whether `caller` is a stranger, or a former member that will not accept its removal.
    fn may_be_rival(&self, caller: &Caller) -> bool {
        let Identity { cluster_id, member_id } = caller.identity;
        let ignores_removal = cluster_id == self.identity.cluster_id
            && self.members.iter().all(|it| it.id != member_id)
            && caller.history.as_ref().is_some_and(|it| it.ignores_removal_by(self.lineage));
        ignores_removal || self.is_stranger(caller)
    }

    /// Returns whether `caller` is another process with this member's id. The flags yield the id of the initial member
    /// at these URLs, which may have moved.
    fn duplicates_own_id(&self, caller: &Caller) -> bool {
        if planted!("lone_member_ignores_own_id") {
            return false;
        }
        // A member dials itself if a peer's listed URL leads to it.
        let is_own_url = self.config.own_peer_url().as_ref() == Some(&caller.url)
            || self
                .members
                .iter()
                .any(|it| it.id == self.identity.member_id && it.peer_urls.contains(&caller.url));
        caller.identity == self.identity && !is_own_url
    }

    /// Returns the identity under which the given cluster lists this member, if it does.
    fn place_in(&self, Roster { cluster_id, members }: &Roster) -> Option<Identity> {
        let is_same_cluster = *cluster_id == self.identity.cluster_id;
        let urls = self.config.own_peer_urls();
        let by_url = members.iter().find(|it| has_urls(it, &urls));
        // An id that the flags yield may belong to a former owner of the URLs.
        let by_id = members.iter().find(|it| is_same_cluster && it.id == self.identity.member_id);
        let own = by_url.or(by_id);
        let own =
            if planted!("empty_member_takes_moved_founders_id") { by_id.or(own) } else { own };
        // A different token means a deliberately separate cluster. The token shows only in initial members' ids.
        let has_token =
            |member: &MemberRecord| member.id == self.config.founder_id(&member.peer_urls);
        let is_related = is_same_cluster
            || self.config.initial_cluster_token == DEFAULT_TOKEN
            || members.iter().any(has_token);
        let own = own.filter(|_| is_related && members.len() > 1)?;
        Some(Identity { cluster_id: *cluster_id, member_id: own.id })
    }

    /// Classifies the cluster of `caller`. Former peers without a leader are no rival: they must not stop the member
    /// that was forced to replace them.
    fn state_of(&self, caller: &Caller, roster: &Roster, has_leader: bool) -> Option<RivalState> {
        let is_removed = |member: &MemberRecord| {
            [self.applied, self.logged].iter().any(|it| it.removed.contains(&member.id))
        };
        // The caller may be a member that the former peers have added since.
        let lists_removed =
            roster.cluster_id == self.identity.cluster_id && roster.members.iter().any(is_removed);
        let lists_removed =
            if planted!("forced_member_joins_former_peers") { false } else { lists_removed };
        if lists_removed || !self.is_stranger(caller) {
            return has_leader.then_some(RivalState::FormerPeers);
        }
        Some(if has_leader { RivalState::Serving } else { RivalState::Leaderless })
    }

    /// Fetches the member list from each unknown caller. Returns the first whose cluster lists this member.
    pub(super) async fn find(&self, callers: &[Caller]) -> Option<(NodeId, Rival)> {
        for caller in callers.iter().filter(|caller| self.may_be_rival(caller)) {
            let Some(addr) = reach(&*self.platform.net, std::slice::from_ref(&caller.url)) else {
                continue;
            };
            let Ok(roster) = peer::ask_members(self.platform, addr).await else { continue };
            let Some(identity) = self.place_in(&roster) else { continue };
            let to = caller.identity.member_id;
            let own = PeerHello { identity, beginning: peer::BootState::default() };
            let Ok((standing, report)) = peer::ask_report(self.platform, own, to, addr).await
            else {
                continue;
            };
            if !standing.is_removed
                && others(&*self.platform.net, &roster.members, identity.member_id)
                    .contains_key(&to)
            {
                let has_leader = report.is_none_or(|report| report.condition == Condition::Serving);
                if let Some(state) = self.state_of(caller, &roster, has_leader) {
                    return Some((to, Rival { identity, members: roster.members, state }));
                }
            }
        }
        None
    }
}

/// Returns the member that now has the configured peer URLs, if an empty directory was about to take the id of a
/// former owner. That id comes from the flags of an initial member, or from a lagging peer.
pub(super) fn url_successor(config: &Config, assumed: Identity, local: &Local) -> Option<Rival> {
    let urls = config.own_peer_urls();
    let owner = local.members.iter().find(|member| has_urls(member, &urls))?;
    (local.stored == Stored::Empty && owner.id != assumed.member_id).then(|| Rival {
        identity: Identity { member_id: owner.id, ..assumed },
        members: local.members.clone(),
        state: RivalState::Leaderless,
    })
}

/// Stops the member if it is the only voter and another cluster that lists it connects.
pub(super) async fn watch(handle: Handle, callers: Callers, logged: Members) -> Result<(), Fatal> {
    let logged = if planted!("added_voter_taken_for_rival") { Members::default() } else { logged };
    let (config, platform, identity) = (handle.config(), handle.platform(), handle.identity());
    // The callers still to query, each with its remaining attempts.
    let mut pending = BTreeMap::new();
    loop {
        if pending.is_empty() {
            callers.arrival().await;
        }
        pending
            .extend(callers.take().into_iter().map(|it| (it.identity.member_id, (it, ATTEMPTS))));
        let report = handle.shared().register.own().report().clone();
        let (cluster, lineage) = (handle.store().cluster(), &report.history.lineage);
        let search = RivalSearch {
            config,
            platform,
            identity,
            members: &report.members,
            applied: &cluster.members,
            logged: &logged,
            lineage,
            has_data: handle.store().has_data(),
        };
        let voters = report.members.iter().filter(|member| !member.is_learner);
        let is_alone = voters.map(|member| member.id).eq([identity.member_id]);
        pending.retain(|_, (caller, attempts)| {
            *attempts > 0 && is_alone && search.may_be_rival(caller)
        });
        if pending.is_empty() {
            continue;
        }
        let mut due = Vec::new();
        for (caller, attempts) in pending.values_mut() {
            *attempts -= 1;
            due.push(caller.clone());
        }
        match search.find(&due).await {
            Some((by, Rival { state, .. })) if state.has_leader() || !lineage.is_restored() => {
                probe!("lone member finds its cluster");
                if !lineage.is_restored() && state != RivalState::FormerPeers {
                    DataDir::read(&platform.disk).await?.mark(&[Marker::Superseded]).await?;
                }
                return Err(Fatal::Superseded { by });
            }
            _ => platform.clock.sleep(RETRY_AFTER).await,
        }
    }
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests;
