//! Validates and applies membership changes to the replicated member list.
//!
//! # Source
//! etcd `api/membership/cluster.go`: `ValidateConfigurationChange`, `IsReadyToAddVotingMember`,
//! `IsReadyToRemoveVotingMember`. `docs/mettled/compatibility.md` lists the differences.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::command::{MemberChange, MemberChangeKind, MemberRecord, Rejected};
use crate::consensus::MembershipChange;
use crate::planted;

/// The replicated member list, which is populated by the first membership change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// Current members by id; empty while the cluster still has its initial membership.
    pub known: BTreeMap<u64, MemberRecord>,
    /// The ids of removed members. They can never be reused.
    pub removed: BTreeSet<u64>,
}

impl Members {
    /// Returns the current members, or the initial members `founders` if the membership has never changed.
    fn or(&self, founders: &[MemberRecord]) -> BTreeMap<u64, MemberRecord> {
        if self.known.is_empty() {
            return founders.iter().map(|member| (member.id, member.clone())).collect();
        }
        self.known.clone()
    }
}

impl Cluster {
    /// Validates a change against the current members. Returns the Raft configuration change that it implies, or `None`
    /// if it only updates peer URLs.
    pub fn check_change(
        &self,
        change: &MemberChange,
    ) -> Result<Option<MembershipChange>, Rejected> {
        let members = self.members.or(&change.founders);
        if members.is_empty() {
            // The proposer did not know the initial members, so the new member would end up as the only one.
            return Err(Rejected::Unhealthy);
        }
        let known = |id: u64| members.get(&id).ok_or(Rejected::MemberNotFound);
        match &change.kind {
            MemberChangeKind::Add(added) => {
                // etcd reports a removed id as not found, for every kind of change.
                if self.members.removed.contains(&added.id) {
                    return Err(Rejected::MemberNotFound);
                }
                if members.contains_key(&added.id) {
                    return Err(Rejected::MemberExists);
                }
                check_urls(&members, added.id, &added.peer_urls)?;
                if added.is_learner {
                    let learners = members.values().filter(|member| member.is_learner).count();
                    let has_room = learners < change.learners_max as usize;
                    let added = MembershipChange::AddLearner(added.id);
                    return if has_room { Ok(Some(added)) } else { Err(Rejected::TooManyLearners) };
                }
                self.check_begun(change)?;
                Ok(Some(MembershipChange::AddVoter(added.id)))
            }
            MemberChangeKind::Remove(id) => {
                known(*id)?;
                self.check_begun(change)?;
                Ok(Some(MembershipChange::Remove(*id)))
            }
            MemberChangeKind::Promote(id) => {
                if !known(*id)?.is_learner {
                    return Err(Rejected::NotALearner);
                }
                self.check_started(change.is_strict, &members, Some(*id), None)?;
                Ok(Some(MembershipChange::Promote(*id)))
            }
            MemberChangeKind::Update { id, peer_urls, .. } => {
                known(*id)?;
                check_urls(&members, *id, peer_urls)?;
                Ok(None)
            }
            MemberChangeKind::Alone(own) => Ok(Some(MembershipChange::Alone(own.id))),
        }
    }

    /// Checks only that enough voters have started to add or remove a voter safely.
    pub(crate) fn check_begun(&self, change: &MemberChange) -> Result<(), Rejected> {
        let members = self.members.or(&change.founders);
        let is_learner = |id: &u64| members.get(id).is_some_and(|member| member.is_learner);
        match &change.kind {
            MemberChangeKind::Add(added) if !added.is_learner => {
                self.check_started(change.is_strict, &members, Some(added.id), None)
            }
            MemberChangeKind::Remove(id) if !is_learner(id) => {
                self.check_started(change.is_strict, &members, None, Some(*id))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the started voters form a quorum after the change. A member counts as started once it has published
    /// its attributes, and so does a learner that is being promoted.
    ///
    /// # Source
    /// etcd `api/membership/cluster.go`, `IsReadyToPromoteMember`: the learner counts as started.
    fn check_started(
        &self,
        is_strict: bool,
        members: &BTreeMap<u64, MemberRecord>,
        comes: Option<u64>,
        goes: Option<u64>,
    ) -> Result<(), Rejected> {
        let before =
            members.values().filter(|member| !member.is_learner && Some(member.id) != goes);
        let before: Vec<u64> = before.map(|member| member.id).collect();
        let has_started = |id: &&u64| self.published.contains_key(id);
        let started = before.iter().filter(has_started).count();
        let started =
            if planted!("added_voter_counts_as_started") { before.len() } else { started };
        let voters = before.len() + usize::from(comes.is_some());
        // A single-member cluster may grow, although it has no quorum until the new member starts.
        let grows_from_one = comes.is_some() && before.len() == 1 && started == 1;
        let learner = usize::from(comes.is_some_and(|id| members.contains_key(&id)));
        if voters > 0 && (!is_strict || grows_from_one || started + learner > voters / 2) {
            return Ok(());
        }
        Err(Rejected::NotEnoughStarted)
    }

    /// Returns the members after `changes`, some of which may be applied already. Empty if there never was a change.
    pub fn members_after(&self, changes: &[MemberChange]) -> Vec<MemberRecord> {
        self.replay_changes(changes).known.into_values().collect()
    }

    /// Like [`Cluster::members_after`], but also returns the removed ids.
    pub fn replay_changes(&self, changes: &[MemberChange]) -> Members {
        let mut after = self.clone();
        for change in changes {
            // The leader appends an update of peer URLs even if it is invalid.
            let is_update = matches!(change.kind, MemberChangeKind::Update { .. });
            if !is_update || after.check_change(change).is_ok() {
                after.change_members(change);
            }
        }
        after.members
    }

    /// Applies a change that has already been validated.
    pub(super) fn change_members(&mut self, change: &MemberChange) {
        self.members.known = self.members.or(&change.founders);
        let known = &mut self.members.known;
        match &change.kind {
            MemberChangeKind::Add(added) => drop(known.insert(added.id, added.clone())),
            MemberChangeKind::Remove(id) => self.remove_member(*id),
            MemberChangeKind::Promote(id) => {
                known.entry(*id).and_modify(|member| member.is_learner = false);
            }
            MemberChangeKind::Update { id, peer_urls, peer_addr } => {
                known.entry(*id).and_modify(|member| {
                    member.peer_urls.clone_from(peer_urls);
                    member.peer_addr = *peer_addr;
                });
                if planted!("moved_learner_listed_as_voter") {
                    known.entry(*id).and_modify(|member| member.is_learner = false);
                }
            }
            MemberChangeKind::Alone(own) => {
                let others: Vec<u64> = known.keys().copied().filter(|id| *id != own.id).collect();
                known.insert(own.id, own.clone());
                for id in others {
                    self.remove_member(id);
                }
            }
        }
    }

    /// Removes a member permanently, with its attributes and alarms.
    fn remove_member(&mut self, id: u64) {
        self.members.known.remove(&id);
        self.members.removed.insert(id);
        self.published.remove(&id);
        self.alarms.remove(&id);
        self.corrupt.remove(&id);
    }
}

/// Checks that no member other than `own` uses any of `urls`.
fn check_urls(
    members: &BTreeMap<u64, MemberRecord>,
    own: u64,
    urls: &[String],
) -> Result<(), Rejected> {
    let mut others = members.values().filter(|member| member.id != own);
    let is_taken = others.any(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
    if is_taken { Err(Rejected::PeerUrlExists) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Attributes;

    fn record(id: u64, is_learner: bool) -> MemberRecord {
        let peer_addr = ([10, 0, 0, id as u8], 2380).into();
        let peer_urls = vec![format!("http://{peer_addr}")];
        MemberRecord { id, name: format!("m{id}"), peer_urls, peer_addr, is_learner }
    }

    fn change(kind: MemberChangeKind) -> MemberChange {
        let founders = [1, 2, 3].map(|id| record(id, false)).to_vec();
        MemberChange { kind, founders, is_strict: true, learners_max: 1 }
    }

    /// Returns a three-member cluster in which `started` members have started.
    fn cluster(started: u64) -> Cluster {
        let said = |member| (member, Attributes { member, ..Attributes::default() });
        Cluster { published: (1..=started).map(said).collect(), ..Cluster::default() }
    }

    fn changed(cluster: &mut Cluster, kind: MemberChangeKind) -> Result<(), Rejected> {
        let change = change(kind);
        cluster.check_change(&change).map(|_| cluster.change_members(&change))
    }

    #[test]
    fn a_member_is_added_once_and_removed_permanently() {
        let mut cluster = cluster(3);
        changed(&mut cluster, MemberChangeKind::Add(record(4, false))).unwrap();
        assert_eq!(cluster.members.known.len(), 4);
        let again = changed(&mut cluster, MemberChangeKind::Add(record(4, false)));
        assert_eq!(again, Err(Rejected::MemberExists));
        let twin = MemberRecord { id: 5, ..record(4, false) };
        let twin = changed(&mut cluster, MemberChangeKind::Add(twin));
        assert_eq!(twin, Err(Rejected::PeerUrlExists));
        changed(&mut cluster, MemberChangeKind::Remove(4)).unwrap();
        let back = changed(&mut cluster, MemberChangeKind::Add(record(4, false)));
        assert_eq!(back, Err(Rejected::MemberNotFound));
        let gone = changed(&mut cluster, MemberChangeKind::Remove(4));
        assert_eq!(gone, Err(Rejected::MemberNotFound));
    }

    #[test]
    fn a_change_leaves_a_quorum_of_started_members() {
        let add = || MemberChangeKind::Add(record(4, false));
        assert_eq!(changed(&mut cluster(2), add()), Err(Rejected::NotEnoughStarted));
        assert_eq!(changed(&mut cluster(3), add()), Ok(()));
        // One of the two remaining members has not started.
        let remove = changed(&mut cluster(2), MemberChangeKind::Remove(1));
        assert_eq!(remove, Err(Rejected::NotEnoughStarted));
        assert_eq!(changed(&mut cluster(2), MemberChangeKind::Remove(3)), Ok(()));
        let mut with_learner = cluster(2);
        changed(&mut with_learner, MemberChangeKind::Add(record(4, true))).unwrap();
        assert_eq!(changed(&mut with_learner, MemberChangeKind::Promote(4)), Ok(()));
        // For a duplicate member, `check_begun` reports too few started voters, but `check_change` the duplicate.
        let twin = change(MemberChangeKind::Add(record(1, false)));
        assert_eq!(cluster(1).check_begun(&twin), Err(Rejected::NotEnoughStarted));
        assert_eq!(cluster(1).check_change(&twin), Err(Rejected::MemberExists));
    }

    #[test]
    fn force_new_cluster_removes_all_other_members() {
        let mut cluster = cluster(3);
        changed(&mut cluster, MemberChangeKind::Alone(record(2, false))).unwrap();
        assert!(cluster.members.known.keys().eq([&2]));
        assert!(cluster.published.keys().eq([&2]));
        let back = changed(&mut cluster, MemberChangeKind::Add(record(3, false)));
        assert_eq!(back, Err(Rejected::MemberNotFound), "removed members need a new id");
        changed(&mut cluster, MemberChangeKind::Add(record(4, false))).unwrap();
    }

    #[test]
    fn replayed_changes_mention_removed_members() {
        use MemberChangeKind::{Add, Remove};

        let changes = [Add(record(4, true)), Remove(4), Remove(3)].map(change);
        let members = cluster(3).replay_changes(&changes);
        assert!(members.known.keys().eq([&1, &2]));
        assert!(members.removed.iter().eq([&3, &4]));
    }

    #[test]
    fn a_learner_is_promoted_once() {
        let mut cluster = cluster(3);
        let early = changed(&mut cluster, MemberChangeKind::Promote(3));
        assert_eq!(early, Err(Rejected::NotALearner));
        changed(&mut cluster, MemberChangeKind::Add(record(4, true))).unwrap();
        let second = changed(&mut cluster, MemberChangeKind::Add(record(5, true)));
        assert_eq!(second, Err(Rejected::TooManyLearners));
        let MemberRecord { peer_urls, peer_addr, .. } = record(5, true);
        changed(&mut cluster, MemberChangeKind::Update { id: 4, peer_urls, peer_addr }).unwrap();
        assert!(cluster.members.known[&4].is_learner, "an update must not promote a learner");
        changed(&mut cluster, MemberChangeKind::Promote(4)).unwrap();
        assert!(!cluster.members.known[&4].is_learner);
    }
}
