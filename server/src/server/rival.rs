//! Finds the cluster that a member belongs to without knowing it, because its directory is empty or an early copy.
//!
//! Such a member has no peer to ask. But the members of that cluster keep dialling its peer URL.

use std::time::Duration;

use super::data_dir::{DataDir, Marker};
use super::roster::has_urls;
use crate::command::{Lineage, MemberRecord};
use crate::config::Config;
use crate::identity::Identity;
use crate::mvcc::Cluster;
use crate::node::declared::others;
use crate::node::{Fatal, Handle};
use crate::peer::{self, Caller, Callers, Condition, Roster, Speaker, reach};
use crate::platform::Platform;
use crate::probe;

/// etcd's default for `--initial-cluster-token`.
const DEFAULT_TOKEN: &str = "etcd-cluster";
/// A caller whose stream is accepted does not dial again, so it is asked several times.
const ATTEMPTS: u32 = 5;
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// A cluster that lists this member.
pub(super) struct Rival {
    /// The member's identity there.
    pub(super) identity: Identity,
    pub(super) members: Vec<MemberRecord>,
    pub(super) has_leader: bool,
}

/// The member that looks for a rival.
pub(super) struct Seeker<'a> {
    pub(super) config: &'a Config,
    pub(super) platform: &'a Platform,
    pub(super) identity: Identity,
    pub(super) members: &'a [MemberRecord],
    pub(super) cluster: &'a Cluster,
    pub(super) lineage: &'a Lineage,
}

impl Seeker<'_> {
    /// Whether a caller is none of the members that this one knows, removed or not, and may be of its true cluster.
    fn is_stranger(&self, caller: &Caller) -> bool {
        let Identity { cluster_id, member_id } = caller.identity;
        if cluster_id != self.identity.cluster_id {
            // Flags that name only the member give another cluster id. A restore or a grown cluster is deliberate.
            return !self.lineage.is_restored() && self.cluster.members.known.is_empty();
        }
        let theirs =
            caller.history.as_ref().map(|history| history.lineage.clone()).unwrap_or_default();
        !self.members.iter().any(|member| member.id == member_id)
            && !self.cluster.members.removed.contains(&member_id)
            && !self.lineage.was_forced_from(&theirs)
    }

    /// The identity under which a cluster lists this member.
    fn place_in(&self, Roster { cluster_id, members }: &Roster) -> Option<Identity> {
        let is_same_cluster = *cluster_id == self.identity.cluster_id;
        let urls = self.config.own_peer_urls();
        let is_own = |member: &&MemberRecord| {
            has_urls(member, &urls) || is_same_cluster && member.id == self.identity.member_id
        };
        // Another token says that the operator wants another cluster. Only a founder's id shows the token.
        let has_token =
            |member: &MemberRecord| member.id == self.config.founder_id(&member.peer_urls);
        let is_related = is_same_cluster
            || self.config.initial_cluster_token == DEFAULT_TOKEN
            || members.iter().any(has_token);
        let own = members.iter().find(is_own).filter(|_| is_related && members.len() > 1)?;
        Some(Identity { cluster_id: *cluster_id, member_id: own.id })
    }

    /// Asks the strangers among the callers for their members.
    pub(super) async fn find(&self, callers: &[Caller]) -> Option<Rival> {
        for caller in callers.iter().filter(|caller| self.is_stranger(caller)) {
            let Some(addr) = reach(&*self.platform.net, std::slice::from_ref(&caller.url)) else {
                continue;
            };
            let Ok(roster) = peer::ask_members(self.platform, addr).await else { continue };
            let Some(identity) = self.place_in(&roster) else { continue };
            let to = caller.identity.member_id;
            let own = Speaker { identity, beginning: peer::Beginning::default() };
            let Ok((standing, report)) = peer::ask_report(self.platform, own, to, addr).await
            else {
                continue;
            };
            if !standing.is_removed
                && others(&*self.platform.net, &roster.members, identity.member_id)
                    .contains_key(&to)
            {
                let has_leader = report.is_none_or(|report| report.condition == Condition::Serving);
                return Some(Rival { identity, members: roster.members, has_leader });
            }
        }
        None
    }
}

/// Ends a member that is the only voter as soon as a rival appears.
pub(super) async fn watch(handle: Handle, callers: Callers) -> Result<(), Fatal> {
    let (config, platform, identity) = (handle.config(), handle.platform(), handle.identity());
    loop {
        callers.arrival().await;
        let callers = callers.take();
        for _ in 0..ATTEMPTS {
            let report = handle.shared().register.own().report().clone();
            let (cluster, lineage) = (handle.store().cluster(), &report.history.lineage);
            let seeker = Seeker {
                config,
                platform,
                identity,
                members: &report.members,
                cluster: &cluster,
                lineage,
            };
            let voters = report.members.iter().filter(|member| !member.is_learner);
            let is_alone = voters.map(|member| member.id).eq([identity.member_id]);
            let Some(stranger) =
                callers.iter().find(|caller| is_alone && seeker.is_stranger(caller))
            else {
                break;
            };
            match seeker.find(&callers).await {
                Some(rival) if rival.has_leader || !lineage.is_restored() => {
                    probe!("lone member finds its cluster");
                    if !lineage.is_restored() {
                        DataDir::read(&platform.disk).await?.mark(&[Marker::Superseded]).await?;
                    }
                    return Err(Fatal::Superseded { by: stranger.identity.member_id });
                }
                _ => platform.clock.sleep(RETRY_AFTER).await,
            }
        }
    }
}
