//! Who this member is, and who the others are: as the cluster was declared, or as a running cluster says.
//!
//! A member that joins cannot tell its own id, since that holds the moment at which the member was added. It asks
//! the others, and finds itself by its peer URLs. Later it knows itself from its log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::command::{Command, MemberChange, MemberChangeKind, MemberRecord};
use crate::config::{self, Config};
use crate::consensus::types::{Entry, Membership, NodeId, Payload};
use crate::identity::Identity;
use crate::mvcc::Cluster;
use crate::node::Fatal;
use crate::node::declared::{founders, membership, others};
use crate::node::members_file::Kept;
use crate::peer::reach;
use crate::peer::{self, Roster};
use crate::platform::{Disk, Platform};
use crate::wal::WalError;
use crate::{planted, probe, wal};

/// Pause between two rounds of questions.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// So many answers without this member end it. One may come from a member that has not heard of the addition.
const ANSWERS_MAX: u32 = 50;
/// So many rounds pass before the member says again for whom it waits.
const ROUNDS_BETWEEN_WORDS: u32 = 50;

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
            let known = ask(config, platform, None).await?;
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

    /// The change after which this member is alone; nothing if there are no others. They are forgotten.
    pub(super) fn stand_alone(&mut self) -> Option<MemberChange> {
        let own = self.members.iter().find(|member| member.id == self.identity.member_id)?;
        let own = MemberRecord { is_learner: false, ..own.clone() };
        let founders = std::mem::replace(&mut self.members, vec![own.clone()]);
        let kind = MemberChangeKind::Alone(own);
        let change = MemberChange { kind, founders, is_strict: false, learners_max: 0 };
        (change.founders.len() > 1).then_some(change)
    }

    /// The members, asked for if nobody has said them yet.
    pub(super) async fn members(
        &mut self,
        config: &Config,
        platform: &Platform,
    ) -> Result<&[MemberRecord], Fatal> {
        if self.members.is_empty() {
            self.members = ask(config, platform, Some(self.identity)).await?.members;
        }
        Ok(&self.members)
    }

    /// Where the other members are.
    pub(super) async fn others(
        &mut self,
        config: &Config,
        platform: &Platform,
    ) -> Result<BTreeMap<NodeId, SocketAddr>, Fatal> {
        let own = self.identity.member_id;
        let members = self.members(config, platform).await?;
        Ok(others(&*platform.net, members, own))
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

/// Whether a member has exactly these peer URLs, which are sorted.
fn has_urls(member: &MemberRecord, urls: &[String]) -> bool {
    let mut found = member.peer_urls.clone();
    found.sort();
    found == urls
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
async fn ask(config: &Config, platform: &Platform, kept: Option<Identity>) -> Result<Known, Fatal> {
    let urls = config.own_peer_urls();
    let others = whom_to_ask(config, platform).await;
    let mut answers = 0;
    for round in 0u32.. {
        if round % ROUNDS_BETWEEN_WORDS == 1 {
            tracing::info!(
                others = others.len(),
                answers,
                "waiting for the cluster that is joined"
            );
        }
        for other in &others {
            let Ok(Roster { cluster_id, members }) = peer::ask_members(platform, *other).await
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
                let identity = Identity { cluster_id, member_id: own.id };
                // Where nobody came or went, it is a founder that has lost its disk.
                let ids = members.iter().map(|member| member.id).collect();
                return Ok(Known {
                    identity,
                    joins: cluster_id != config::cluster_id(ids) || planted!("S30"),
                    members,
                });
            }
        }
        if answers >= ANSWERS_MAX || others.is_empty() {
            break;
        }
        platform.clock.sleep(ASK_AGAIN_AFTER).await;
    }
    Err(Fatal::NotAMember { urls: urls.join(",") })
}
