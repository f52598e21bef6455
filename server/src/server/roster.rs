//! Who this member is, and who the others are: as the cluster was declared, or as a running cluster says.
//!
//! A member that joins cannot tell its own id, since that holds the moment at which the member was added. It asks
//! the others, and finds itself by its peer URLs. Later it knows itself from its log.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use super::decision::Response;
use super::listeners::PeerPort;
use crate::command::{Command, MemberChange, MemberChangeKind, MemberRecord};
use crate::config::{self, Config};
use crate::consensus::types::{Entry, Membership, NodeId, Payload};
use crate::identity::Identity;
use crate::mvcc::Cluster;
use crate::node::Fatal;
use crate::node::declared::{founders, membership};
use crate::node::members_file::Kept;
use crate::node::waiting::{Reminder, Wait};
use crate::peer::{self, Caller, Condition, Roster, reach};
use crate::platform::{Disk, Platform};
use crate::wal::WalError;
use crate::{planted, probe, wal};

/// Pause between two rounds of questions.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// So many answers without this member end it. One may come from a member that has not heard of the addition.
const ANSWERS_MAX: u32 = 50;
/// A member whose flags name no other one waits this many rounds for a member to dial it.
const ROUNDS_FOR_CALLERS: u32 = 3;

/// See the head of the file.
#[derive(Clone, Debug)]
pub(super) struct Known {
    pub(super) identity: Identity,
    /// None while it takes the state, or another member, to know them.
    members: Vec<MemberRecord>,
    /// The member came to a running cluster.
    pub(super) joins: bool,
}

impl Known {
    /// What is known before anything of the member's own is read but the head of its log.
    ///
    /// A member that runs again may be told of other members than at first, since they changed meanwhile, or of none:
    /// what it keeps of its cluster counts. Where it keeps nothing, its own URLs and the token tell its id, and the log
    /// the cluster's.
    pub(super) async fn find(config: &Config, platform: &Platform) -> Result<Known, Fatal> {
        Known::find_through(config, platform, None).await
    }

    /// A member of a cluster that has these members. If it lists just the founders, the member is one of them.
    pub(super) fn of_cluster(identity: Identity, members: Vec<MemberRecord>) -> Known {
        let ids = members.iter().map(|member| member.id).collect();
        Known {
            identity,
            joins: identity.cluster_id != config::cluster_id(ids) || planted!("S30"),
            members,
        }
    }

    /// As [`Known::find`]. A member that joins also asks the members that dial its `port`.
    pub(super) async fn find_through(
        config: &Config,
        platform: &Platform,
        port: Option<&PeerPort>,
    ) -> Result<Known, Fatal> {
        let owner =
            wal::owner(&*platform.disk).await.map_err(Fatal::io("read the head of the log"))?;
        if let Some(Kept { founders, identity: kept, .. }) = Kept::read(&*platform.disk).await
            && let Some(identity) = owner.or(kept)
        {
            return Ok(Known { identity, joins: founders.is_empty(), members: founders });
        }
        // The flags may say `existing` of a founder as well, and do so in many manifests.
        let is_founder = owner.is_some() && config.identity().ok() == owner && !planted!("S30");
        if config.joins && !is_founder {
            if let Some(identity) = owner {
                return Ok(Known { identity, members: Vec::new(), joins: true });
            }
            config.validate()?;
            let known = ask(config, platform, None, port).await?;
            // A founder without its disk ends once more before it begins.
            known.keep(&*platform.disk, true).await?;
            return Ok(known);
        }
        let declared = config.identity()?;
        match owner.filter(|owner| owner.member_id == declared.member_id && *owner != declared) {
            Some(identity) => Ok(Known { identity, members: Vec::new(), joins: false }),
            None => Ok(Known { identity: declared, members: founders(config), joins: false }),
        }
    }

    /// Keeps the founders as they are declared at the first start.
    pub(super) async fn keep(&self, disk: &dyn Disk, is_first: bool) -> Result<(), Fatal> {
        let is_told = !self.joins && !self.members.is_empty();
        if !is_told || !is_first && Kept::read(disk).await.is_some() {
            return Ok(());
        }
        let kept = Kept::of_founders(self.identity, self.members.clone());
        kept.write(disk).await.map_err(Fatal::io("write the list of members"))
    }

    /// Keeps the members of a cluster that was joined, so that later flags do not count.
    pub(super) async fn keep_members(&self, disk: &dyn Disk) -> Result<(), Fatal> {
        let founders = if self.joins { Vec::new() } else { self.members.clone() };
        let kept = Kept { founders, members: self.members.clone(), identity: Some(self.identity) };
        kept.write(disk).await.map_err(Fatal::io("write the list of members"))
    }

    /// This member's id, and the change after which it is alone, if there are others. They are forgotten.
    pub(super) fn stand_alone(&mut self) -> (NodeId, Option<MemberChange>) {
        let id = self.identity.member_id;
        let Some(own) = self.members.iter().find(|member| member.id == id) else {
            return (id, None);
        };
        let own = MemberRecord { is_learner: false, ..own.clone() };
        let founders = std::mem::replace(&mut self.members, vec![own.clone()]);
        let kind = MemberChangeKind::Alone(own);
        let change = MemberChange { kind, founders, is_strict: false, learners_max: 0 };
        (id, (change.founders.len() > 1).then_some(change))
    }

    /// The members. If log and state do not say them yet, they are the kept ones, or else asked for.
    pub(super) async fn members(
        &mut self,
        config: &Config,
        platform: &Platform,
        port: Option<&PeerPort>,
    ) -> Result<&[MemberRecord], Fatal> {
        if self.members.is_empty() {
            self.members = Kept::read(&*platform.disk).await.unwrap_or_default().members;
        }
        if self.members.is_empty() {
            self.members = ask(config, platform, Some(self.identity), port).await?.members;
        }
        Ok(&self.members)
    }

    /// State and log say who belongs to the cluster, if that ever changed. Returns the membership with which the
    /// core begins.
    ///
    /// A member that joins is no voter until its log says so: two new members could elect each other.
    ///
    /// # Errors
    /// When the flags declare another cluster than the log's, and no member ever came or went; or when another
    /// member has this address.
    pub(super) fn learn(
        &mut self,
        config: &Config,
        cluster: &Cluster,
        log: &[Entry],
    ) -> Result<Membership, Fatal> {
        let changes = changes_in(log);
        let declared = if self.members.is_empty() { None } else { Some(self.members.clone()) };
        let founders = declared.or_else(|| changes.first().map(|change| change.founders.clone()));
        // The state may be behind the log, and whoever joined has to find the others.
        let members = cluster.members_after(&changes);
        if !members.is_empty() {
            self.members = members;
        }
        if let Some(expected) = self.resident(config).filter(|_| !planted!("S25")) {
            return Err(wrong_identity(expected, self.identity));
        }
        if !cluster.membership.voters.is_empty() || config.joins {
            return Ok(cluster.membership.clone());
        }
        let founders = founders.ok_or_else(|| self.is_another(config))?;
        Ok(membership(&founders))
    }

    fn is_another(&self, config: &Config) -> Fatal {
        match config.identity() {
            Ok(expected) => wrong_identity(expected, self.identity),
            Err(error) => error.into(),
        }
    }

    /// The member that has the own peer URLs, if that is another: then this disk was put into the wrong machine.
    fn resident(&self, config: &Config) -> Option<Identity> {
        let urls = config.own_peer_urls();
        let resident = self.members.iter().find(|member| has_urls(member, &urls))?;
        let member_id = resident.id;
        (member_id != self.identity.member_id).then_some(Identity { member_id, ..self.identity })
    }
}

fn wrong_identity(expected: Identity, found: Identity) -> Fatal {
    WalError::WrongIdentity { path: wal::DIR.to_owned(), expected, found }.into()
}

/// Whether a member has exactly these peer URLs. A slash at the end does not count.
pub(super) fn has_urls(member: &MemberRecord, urls: &[String]) -> bool {
    fn set(urls: &[String]) -> BTreeSet<&str> {
        urls.iter().map(|url| url.trim_end_matches('/')).collect()
    }
    set(&member.peer_urls) == set(urls)
}

/// The members of this member's cluster, as the best informed peer lists them.
///
/// A peer of an earlier release is asked for them. If no known peer takes part, the members that dial this one are.
pub(super) async fn current(
    platform: &Platform,
    identity: Identity,
    peers: &BTreeMap<NodeId, SocketAddr>,
    responses: &BTreeMap<NodeId, Response>,
    callers: Vec<Caller>,
) -> Option<Vec<MemberRecord>> {
    let has_own =
        |members: &[MemberRecord]| members.iter().any(|member| member.id == identity.member_id);
    let reports = responses.values().filter_map(|(_, report)| report.as_ref());
    let informed =
        reports.filter(|report| report.history.committed.index > 0 && has_own(&report.members));
    let best = informed
        .max_by_key(|report| (report.condition == Condition::Serving, report.history.committed));
    if let Some(serving) = best.filter(|report| report.condition == Condition::Serving) {
        return Some(serving.members.clone());
    }
    let earlier =
        responses.iter().filter(|(_, (standing, report))| report.is_none() && !standing.is_removed);
    let is_news = |caller: &&Caller| {
        caller.identity.cluster_id == identity.cluster_id
            && !responses.contains_key(&caller.identity.member_id)
    };
    let dialling = callers
        .iter()
        .filter(is_news)
        .filter_map(|it| reach(&*platform.net, std::slice::from_ref(&it.url)));
    let addrs: Vec<_> = earlier.map(|(id, _)| peers[id]).chain(dialling).collect();
    for addr in addrs {
        match peer::ask_members(platform, addr).await {
            Ok(Roster { cluster_id, members })
                if cluster_id == identity.cluster_id && has_own(&members) =>
            {
                return Some(members);
            }
            _ => {}
        }
    }
    best.filter(|report| report.condition == Condition::Leaderless)
        .map(|report| report.members.clone())
}

/// The changes of members in a log, committed or not.
fn changes_in(log: &[Entry]) -> Vec<MemberChange> {
    let changes = log.iter().filter_map(|entry| match &entry.payload {
        Payload::Membership { command, .. } => Command::member_change(command),
        Payload::Empty | Payload::Command(_) => None,
    });
    changes.map(|(_, change)| change).collect()
}

/// The other members that the flags name. Flags of discovery name nobody after the first start: then the kept list counts.
async fn whom_to_ask(config: &Config, platform: &Platform) -> Vec<SocketAddr> {
    let named = config.initial_cluster.iter().filter(|member| member.name != config.name);
    let mut others: Vec<_> = named.map(|member| member.peer_urls.clone()).collect();
    if others.is_empty() {
        let Kept { members, identity, .. } = Kept::read(&*platform.disk).await.unwrap_or_default();
        let own = identity.map(|identity| identity.member_id);
        let kept = members.into_iter().filter(|member| Some(member.id) != own);
        others.extend(kept.map(|member| member.peer_urls));
    }
    others.iter().filter_map(|urls| reach(&*platform.net, urls)).collect()
}

/// Asks the other members in turn until one knows this member: by its peer URLs, or by the identity that it has `kept`.
/// An SRV record may spell the URL otherwise than the flags do.
async fn ask(
    config: &Config,
    platform: &Platform,
    kept: Option<Identity>,
    port: Option<&PeerPort>,
) -> Result<Known, Fatal> {
    let urls = config.own_peer_urls();
    let named = whom_to_ask(config, platform).await;
    let (mut answers, mut reminder) = (0, Reminder::default());
    for round in 0u32.. {
        if round > 0 {
            reminder.say(platform.clock.now(), &Wait::Cluster);
        }
        // The flags may be older than all current members.
        let callers = port.map(|port| port.callers().take()).unwrap_or_default();
        let dialling =
            callers.into_iter().filter_map(|caller| reach(&*platform.net, &[caller.url]));
        for other in named.iter().copied().chain(dialling).collect::<Vec<_>>() {
            let Ok(Roster { cluster_id, members }) = peer::ask_members(platform, other).await
            else {
                continue;
            };
            answers += 1;
            let is_own = |member: &&MemberRecord| {
                has_urls(member, &urls)
                    || kept == Some(Identity { cluster_id, member_id: member.id })
            };
            if let Some(own) = members.iter().find(is_own) {
                probe!("member joins a running cluster");
                return Ok(Known::of_cluster(Identity { cluster_id, member_id: own.id }, members));
            }
        }
        if answers >= ANSWERS_MAX || named.is_empty() && round >= ROUNDS_FOR_CALLERS {
            break;
        }
        platform.clock.sleep(ASK_AGAIN_AFTER).await;
    }
    Err(Fatal::NotAMember { urls: urls.join(",") })
}
