//! The actions that add, remove and move members, or change their flags.

use std::collections::BTreeMap;

use mettle_observe::model::{Flags, Impairment, Listed, Role};
use mettle_scenarios::fault::ClusterFlags;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;

use super::markers::inspector_for;
use super::{Maintainer, RETRY_NS};
use crate::action::operator::change::{Change, is_on};
use crate::action::operator::membership::Progress;
use crate::action::operator::oracle::Directory;
use crate::client::Client;
use crate::context::RunContext;

impl Maintainer {
    /// Adds a member on a free machine, which may have hosted another member before.
    pub(super) async fn add_member(
        &mut self,
        member: Member,
        is_learner: bool,
        absent: bool,
    ) -> bool {
        self.operator.kill(&[member]);
        self.copies.remove(&member);
        self.discard(&[member], Directory::New);
        let flags = Flags { token: self.token.clone(), ..Flags::initial(member, 0) };
        self.model().update(member, |it| it.flags = flags);
        let Some(Progress { is_learner, .. }) =
            self.change(member, Change::Add { is_learner }).await
        else {
            self.data.state().amnesia.remove(&member);
            return false;
        };
        self.model().update(member, |it| {
            it.listed = Some(Listed { url: it.flags.peer_url.clone(), is_learner });
        });
        self.run.cluster.joins(member);
        if !absent {
            self.operator.start(&[member]);
            // A learner of etcd serves no writes, and stays one until it is promoted.
            if is_learner && !self.run.capabilities().promotes_learners {
                let operator = self.operator.beside();
                tokio::spawn(async move { operator.keep_promoting(member).await });
            }
        }
        true
    }

    /// Removes a member, and stops it unless its supervisor is to keep restarting it.
    pub(super) async fn remove_member(&mut self, member: Member, left_running: bool) -> bool {
        if self.model().listed_voters() == [member]
            || self.change(member, Change::Remove).await.is_none()
        {
            return false;
        }
        self.model().update(member, |it| it.listed = None);
        self.markers.displace(&self.run, member);
        if !left_running {
            self.operator.stop(&[member]).await;
        }
        true
    }

    /// Moves a member to its other peer port, without updating the flags of its peers.
    pub(super) async fn change_url(&mut self, member: Member) -> bool {
        let is_first = self.operator.flags(member).peer_url == peer_url(member);
        let url = if is_first { moved_peer_url(member) } else { peer_url(member) };
        if self.change(member, Change::Move(&url)).await.is_none() {
            return false;
        }
        self.operator.stop(&[member]).await;
        self.model().move_to(member, &url);
        self.start_later(&[member]).await
    }

    /// Restarts a member at its new URL if a change that timed out took effect. Returns whether there was such a member.
    /// etcd forwards lease requests to the leader's listed URL, so they fail until then.
    pub(super) async fn finish_late_move(&mut self) -> bool {
        if !self.model().is_any_impaired(&[Impairment::ChangingMembership], 0) {
            return false;
        }
        self.refresh().await;
        for member in self.in_service() {
            let Some(listed) = self.model().machine(member).listed else { continue };
            if listed.url != self.operator.flags(member).peer_url {
                self.operator.stop(&[member]).await;
                self.model().move_to(member, &listed.url);
                self.operator.start(&[member]);
                return true;
            }
        }
        false
    }

    /// Restarts members with other `--initial-cluster` flags.
    pub(super) async fn set_flags(&mut self, group: &[Member], style: ClusterFlags) -> bool {
        self.refresh().await;
        self.operator.stop(group).await;
        for &member in group {
            let (mut current, flags) = (self.model().peer_urls(), self.operator.flags(member));
            let own = (member, flags.peer_url.clone());
            current.retain(|(other, _)| *other != member);
            current.push(own.clone());
            // An arbiter or a replica cannot be a cluster of its own, and refuses such flags.
            let (cluster, existing) = match (style, self.model().machine(member).role) {
                (ClusterFlags::Own, Role::Data) => (vec![own], false),
                (ClusterFlags::Absent, Role::Data) => (Vec::new(), false),
                _ => (current, true),
            };
            self.operator.set_flags(member, Flags { cluster, existing, force: false, ..flags });
        }
        // A member whose directory is still empty may found a new cluster with these flags.
        let empty: Vec<_> =
            group.iter().copied().filter(|it| self.data.amnesia(*it).is_some()).collect();
        self.assess(&empty);
        self.start_later(group).await
    }

    /// Changes the membership. Returns `None` after a timeout, although the change may still take effect.
    async fn change(&self, member: Member, change: Change<'_>) -> Option<Progress> {
        let retry_ns =
            if self.run.capabilities().reconfigures_at_once { RETRY_NS } else { 2 * RETRY_NS };
        let until_ns = Some(self.now_ns() + retry_ns);
        let mut progress = Progress { until_ns, ..Progress::of(member) };
        self.refresh().await;
        if Box::pin(self.operator.beside().change(change, &mut progress)).await {
            return Some(progress);
        }
        if progress.is_uncertain {
            let what = format!("the availability of {member}, while a change to it was in doubt");
            self.model().not_checked(what);
            self.markers.doubt(&self.run);
            self.markers.state().changing.push(member);
            self.model().impair(member, Impairment::ChangingMembership, self.now_ns());
        }
        None
    }

    /// Reloads the member list from the first running member that responds.
    async fn refresh(&self) {
        let running = self.run.cluster.running();
        let is_asked = |at: &Member| running.contains(at) && !self.model().is_outside(*at);
        for at in self.model().members().into_iter().filter(is_asked) {
            if let Some(listed) = list_at(&self.run, &self.operator.client, at).await {
                return set_list(&self.run, &listed);
            }
        }
    }

    /// Replaces the operator's member list with these voters.
    pub(super) fn declare(&self, cluster: &[(Member, String)]) {
        let voters = cluster
            .iter()
            .map(|(member, url)| (*member, Listed { url: url.clone(), is_learner: false }));
        set_list(&self.run, &voters.collect());
    }
}

/// Returns the result of a linearizable `MemberList` on `at`, or `None` if the call fails or `at` has joined the neighbour.
pub(super) async fn list_at(
    run: &RunContext,
    client: &Client,
    at: Member,
) -> Option<BTreeMap<Member, Listed>> {
    let inspector = inspector_for(run, at);
    let client = inspector.as_ref().unwrap_or(client);
    let members = client.member_list(at, true, SECOND).await.ok()?.members;
    let listed = members.into_iter().map(|mut member| {
        let machine = Member::all(run.spec.members).find(|it| is_on(&member, *it))?;
        Some((machine, Listed { url: member.peer_urls.pop()?, is_learner: member.is_learner }))
    });
    listed.collect()
}

pub(super) fn set_list(run: &RunContext, listed: &BTreeMap<Member, Listed>) {
    for member in Member::all(run.spec.members) {
        run.model().update(member, |it| it.listed = listed.get(&member).cloned());
    }
}
