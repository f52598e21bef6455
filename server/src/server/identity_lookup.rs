//! Determines this member's identity and its peers, from the flags, the data directory or a running cluster.
//!
//! A joining member cannot compute its own id, which depends on the time at which it was added. It fetches the member
//! list from a peer and finds itself by its peer URLs. On later starts it reads its id from the WAL.

mod damaged_header;
mod from_peers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use futures_util::future::join_all;
use mettle_core::command::{Command, MemberChange, MemberChangeKind, MemberRecord, ProposalId};
use mettle_core::config::{self, Config};
use mettle_core::consensus::types::{Entry, Membership, NodeId, Payload};
use mettle_core::identity::Identity;
use mettle_core::internal::ClusterInternals as _;
use mettle_core::mvcc::{Members, Store};
use mettle_core::node::Fatal;
use mettle_core::node::membership::initial_members::{founders, membership, others};
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::peer::{self, BootState, Caller, Condition, PeerHello, Roster, reach};
use mettle_core::platform::{Disk, Platform};
use mettle_core::wal;
use mettle_core::wal::WalError;

use self::from_peers::ask;
use super::decision::Response;
use super::listeners::PeerPort;
use crate::planted;

/// This member's identity, and the cluster's members as far as they are known at startup.
#[derive(Clone, Debug)]
pub(super) struct Known {
    pub(super) identity: Identity,
    /// Empty until they are read from the store or fetched from a peer.
    members: Vec<MemberRecord>,
    /// The store's current and removed members, after the changes in the WAL.
    pub(super) logged: Members,
    /// Whether the member was added to a running cluster instead of being an initial member.
    pub(super) joins: bool,
    /// The initial members, if this member is known to be one. Unlike `members`, they are never updated.
    pub(super) founders: Vec<MemberRecord>,
    /// Whether the `members` file names this member as the only voter, and no WAL header could be read.
    pub(super) is_alone_without_header: bool,
    /// Whether the `members` file shows that this initial member has applied a membership change.
    pub(super) has_applied_change: bool,
    /// Whether there is no `members` file, and the flags declare a new cluster with other ids than the stored ones.
    pub(super) overrides_flags: bool,
}

impl Known {
    fn new(identity: Identity, members: Vec<MemberRecord>, joins: bool) -> Known {
        let founders = if joins { Vec::new() } else { members.clone() };
        let logged = Members::default();
        Known {
            identity,
            members,
            logged,
            joins,
            founders,
            is_alone_without_header: false,
            has_applied_change: false,
            overrides_flags: false,
        }
    }

    /// Determines the identity from the WAL header, the `members` file and the flags, without opening the store.
    ///
    /// On a restart the flags may list other members than at first, or none, so the `members` file takes precedence.
    /// Without that file, the WAL's ids still hold: the flags hash to other ids once a peer URL has changed.
    pub(super) async fn find(config: &Config, platform: &Platform) -> Result<Known, Fatal> {
        Known::find_through(config, platform, None, false).await
    }

    /// Builds the value from a member list. This is an initial member if the listed ids hash to the cluster id.
    pub(super) fn of_cluster(identity: Identity, members: Vec<MemberRecord>) -> Known {
        let ids = members.iter().map(|member| member.id).collect();
        let joins = identity.cluster_id != config::cluster_id(ids);
        let joins = if planted!("initial_member_taken_for_joiner") { true } else { joins };
        Known::new(identity, members, joins)
    }

    /// Like [`Known::find`], but a joining member also queries the peers that connect to `port`. If the directory
    /// `has_state`, other headers can stand in for a damaged WAL header.
    pub(super) async fn find_through(
        config: &Config,
        platform: &Platform,
        port: Option<&PeerPort>,
        has_state: bool,
    ) -> Result<Known, Fatal> {
        let owner = wal::owner(&*platform.disk).await.map_err(Fatal::io("read the WAL header"))?;
        if let Some(MembersFile { founders, identity: kept, members }) =
            MembersFile::read(&*platform.disk).await
            && let Some(identity) = owner.or(kept)
        {
            let joins = founders.is_empty();
            let voters = members.iter().filter(|it| !it.is_learner).map(|it| it.id);
            let is_alone_without_header = owner.is_none() && voters.eq([identity.member_id]);
            let has_applied_change = !joins && members != founders;
            let known = Known::new(identity, founders, joins);
            return Ok(Known { is_alone_without_header, has_applied_change, ..known });
        }
        // Many deployments pass `--initial-cluster-state existing` to initial members too.
        let is_founder = owner.is_some() && config.identity().ok() == owner;
        let is_founder =
            if planted!("initial_member_taken_for_joiner") { false } else { is_founder };
        if config.joins && !is_founder {
            if let Some(identity) = owner {
                return Ok(Known::new(identity, Vec::new(), true));
            }
            config.validate()?;
            let known = ask(config, platform, None, port).await?;
            // Persist this now: an initial member that has lost its disk restarts once more before it serves.
            known.keep(&*platform.disk, true).await?;
            return Ok(known);
        }
        let declared = config.identity()?;
        let owner = match owner {
            None if has_state => damaged_header::owner(platform, config.limits.store).await?,
            owner => owner,
        };
        let owner = if planted!("flags_override_wal_identity") { None } else { owner };
        Ok(match owner.filter(|owner| *owner != declared) {
            Some(owner) => Known { overrides_flags: true, ..Known::new(owner, Vec::new(), true) },
            None => Known::new(declared, founders(config), false),
        })
    }

    /// Recognises an initial member that looked like an added one without its `members` file, and restores that file.
    /// Fills in an empty `initial` membership, since no entry will name those voters.
    pub(super) async fn recover_founders(
        &mut self,
        disk: &dyn Disk,
        initial: &mut Membership,
    ) -> Result<(), Fatal> {
        if !self.joins || !self.is_founder_among(&self.members) {
            return Ok(());
        }
        if initial.voters.is_empty() {
            *initial = membership(&self.members);
        }
        self.joins = false;
        self.founders.clone_from(&self.members);
        self.keep(disk, false).await
    }

    /// Writes the initial members to the `members` file, at the first start or if the file is missing.
    pub(super) async fn keep(&self, disk: &dyn Disk, is_first: bool) -> Result<(), Fatal> {
        let is_told = !self.joins && !self.members.is_empty();
        if !is_told || !is_first && MembersFile::read(disk).await.is_some() {
            return Ok(());
        }
        let kept = MembersFile::of_founders(self.identity, self.members.clone());
        kept.write(disk).await.map_err(Fatal::io("write the members file"))
    }

    /// Writes the member list to the `members` file after joining a cluster, so that later starts ignore the flags.
    pub(super) async fn keep_members(&self, disk: &dyn Disk) -> Result<(), Fatal> {
        let founders = if self.joins { Vec::new() } else { self.members.clone() };
        let kept =
            MembersFile { founders, members: self.members.clone(), identity: Some(self.identity) };
        kept.write(disk).await.map_err(Fatal::io("write the members file"))
    }

    /// Forgets all other members. Returns this member's id, and the change that removes the others if there are any.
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

    /// Returns the members: from the WAL and the store, else from the `members` file, else from a peer.
    ///
    /// # Errors
    /// When the peers do not list this member, or when its peer URLs belong to another member.
    pub(super) async fn members(
        &mut self,
        config: &Config,
        platform: &Platform,
        port: Option<&PeerPort>,
    ) -> Result<&[MemberRecord], Fatal> {
        if !self.members.is_empty() {
            return Ok(&self.members);
        }
        self.members = MembersFile::read(&*platform.disk).await.unwrap_or_default().members;
        if self.members.is_empty() {
            // Unless a peer lists the stored ids, the flags are wrong, and `member add` would not help.
            let mismatch = self.overrides_flags.then(|| self.is_another(config));
            if let Some(error) = &mismatch {
                tracing::warn!(%error, "the flags do not match the stored ids: querying the peers");
            }
            let asked = ask(config, platform, Some(self.identity), port).await;
            let listed = asked.map_err(|unlisted| mismatch.unwrap_or(unlisted))?;
            if listed.identity.cluster_id != self.identity.cluster_id {
                return Err(wrong_identity(listed.identity, self.identity));
            }
            self.members = listed.members;
        }
        if planted!("empty_foreign_disk_accepted") {
            return Ok(&self.members);
        }
        // A joining member's log names no members until the leader has reached it.
        self.check_machine(config, platform, 0).await?;
        Ok(&self.members)
    }

    /// Updates the members from the store and the WAL, and returns the initial membership for the Raft core.
    ///
    /// A joining member is not a voter until its own log says so. Otherwise two new members could elect each other.
    ///
    /// # Errors
    /// When the flags declare a different cluster than the WAL's and the membership has never changed.
    pub(super) fn learn(
        &mut self,
        config: &Config,
        store: &Store,
        log: &[Entry],
        commit: u64,
    ) -> Result<Membership, Fatal> {
        let (cluster, changes) = (store.cluster(), changes_in(log));
        let declared = if self.members.is_empty() { None } else { Some(self.members.clone()) };
        let founders = declared.or_else(|| changes.first().map(|change| change.founders.clone()));
        // Include the changes in the WAL: the store may lag behind it, and a joined member must find its peers.
        // Repeating an applied addition would undo later updates of that member's URLs.
        let applied = store.applied().index;
        let applied = if planted!("reused_peer_url_rejected") { 0 } else { applied };
        let unapplied = &log[log.partition_point(|entry| entry.index <= applied)..];
        let pending = pending_changes(unapplied, commit, |id| store.is_past(id));
        self.logged = cluster.replay_changes(&pending);
        if !self.logged.known.is_empty() {
            self.members = self.logged.known.values().cloned().collect();
        }
        if !cluster.membership.voters.is_empty() {
            return Ok(cluster.membership.clone());
        }
        if config.joins {
            // An initial member that lost its `members` file looks like an added one, but no entry will name its voters.
            let lists: [Option<Vec<MemberRecord>>; 2] =
                [Some(cluster.members.known.values().cloned().collect()), founders];
            let own = lists.into_iter().flatten().find(|it| self.is_founder_among(it));
            return Ok(own.map_or_else(|| cluster.membership.clone(), |it| membership(&it)));
        }
        let founders = founders.ok_or_else(|| self.is_another(config))?;
        Ok(membership(&founders))
    }

    /// Returns whether `members` are the cluster's initial members, and include this one.
    fn is_founder_among(&self, members: &[MemberRecord]) -> bool {
        if planted!("moved_founder_has_no_voters") {
            return false;
        }
        members.iter().any(|it| it.id == self.identity.member_id)
            && !Known::of_cluster(self.identity, members.to_vec()).joins
    }

    pub(super) fn is_another(&self, config: &Config) -> Fatal {
        match config.identity() {
            Ok(expected) => wrong_identity(expected, self.identity),
            Err(error) => error.into(),
        }
    }

    /// Fails if another member owns the configured peer URLs, which means that this disk is in the wrong machine.
    ///
    /// The local member list, as of index `commit`, may still show a former owner of the URLs. So the `members` file
    /// or a better informed peer can overrule it.
    pub(super) async fn check_machine(
        &mut self,
        config: &Config,
        platform: &Platform,
        commit: u64,
    ) -> Result<(), Fatal> {
        let Err(conflict) = self.check_urls(config) else { return Ok(()) };
        if planted!("reused_peer_url_rejected") {
            return Err(conflict);
        }
        let (identity, urls) = (self.identity, config.own_peer_urls());
        let confirms = |members: &[MemberRecord]| {
            members.iter().any(|it| it.id == identity.member_id && has_urls(it, &urls))
        };
        if confirms(&self.members) {
            return Ok(());
        }
        let kept = MembersFile::read(&*platform.disk).await.unwrap_or_default().members;
        if confirms(&kept) {
            self.members = kept;
            return Ok(());
        }
        let own = PeerHello { identity, beginning: BootState::default() };
        let peers = others(&*platform.net, self.members.iter().chain(&kept), identity.member_id);
        let asked = peers.into_iter().map(|(to, addr)| peer::query(platform, own, to, addr));
        let reports = join_all(asked).await.into_iter().filter_map(|reply| reply.ok()?.report);
        let newest = reports.max_by_key(|report| report.history.committed);
        let newer =
            newest.filter(|it| it.history.committed.index >= commit && confirms(&it.members));
        self.members = newer.ok_or(conflict)?.members;
        Ok(())
    }

    /// Fails if the local member list shows another member at the configured peer URLs.
    pub(super) fn check_urls(&self, config: &Config) -> Result<(), Fatal> {
        if planted!("foreign_disk_accepted") {
            return Ok(());
        }
        let urls = config.own_peer_urls();
        match self.members.iter().find(|member| has_urls(member, &urls)) {
            Some(&MemberRecord { id: member_id, .. }) if member_id != self.identity.member_id => {
                Err(wrong_identity(Identity { member_id, ..self.identity }, self.identity))
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn wrong_identity(expected: Identity, found: Identity) -> Fatal {
    WalError::WrongIdentity { path: wal::DIR.to_owned(), expected, found }.into()
}

/// Returns whether `member` has exactly these peer URLs, ignoring trailing slashes.
pub(super) fn has_urls(member: &MemberRecord, urls: &[String]) -> bool {
    fn set(urls: &[String]) -> BTreeSet<&str> {
        urls.iter().map(|url| url.trim_end_matches('/')).collect()
    }
    set(&member.peer_urls) == set(urls)
}

/// Returns whether `caller` is one of `members`, but advertises a peer URL that they do not show.
pub(super) fn has_moved(caller: &Caller, own: Identity, members: &[MemberRecord]) -> bool {
    if planted!("wiped_founder_ignores_moved_peers") {
        return false;
    }
    let Identity { cluster_id, member_id } = caller.identity;
    cluster_id == own.cluster_id
        && members.iter().any(|it| it.id == member_id && !it.peer_urls.contains(&caller.url))
}

/// Returns the cluster's members according to the most up-to-date peer.
///
/// If no peer reports that it is serving, this queries peers on earlier releases, which send no report, and then
/// unknown members that have connected to this one.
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
    let is_unknown = |caller: &&Caller| {
        caller.identity.cluster_id == identity.cluster_id
            && !responses.contains_key(&caller.identity.member_id)
    };
    let dialling = callers
        .iter()
        .filter(is_unknown)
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

/// Returns the membership changes in `log`, committed or not.
pub(super) fn changes_in(log: &[Entry]) -> Vec<MemberChange> {
    let changes = log.iter().filter_map(|entry| match &entry.payload {
        Payload::Membership { command, .. } => Command::member_change(command),
        Payload::Empty | Payload::Command(_) => None,
    });
    changes.map(|(_, change)| change).collect()
}

/// Like [`changes_in`], but includes the updates of peer URLs up to index `commit`, without duplicate proposals.
///
/// Updates are normal entries, and take effect only once committed. Any other change in a normal entry was rejected.
fn pending_changes(
    log: &[Entry],
    commit: u64,
    is_applied: impl Fn(ProposalId) -> bool,
) -> Vec<MemberChange> {
    let (mut changes, mut seen) = (Vec::new(), Vec::new());
    for entry in log {
        changes.extend(changes_in(std::slice::from_ref(entry)));
        if let Payload::Command(command) = &entry.payload
            && entry.index <= commit
            && let Some((id, change)) = Command::member_change(command)
            && matches!(change.kind, MemberChangeKind::Update { .. })
            && !is_applied(id)
            && !seen.contains(&id)
        {
            seen.push(id);
            changes.push(change);
        }
    }
    changes
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests;
