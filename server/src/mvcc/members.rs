//! Who belongs to the cluster, by the log: what may change, and what a change does.
//!
//! # Source
//! etcd `api/membership/cluster.go`: `ValidateConfigurationChange`, `IsReadyToAddVotingMember`,
//! `IsReadyToRemoveVotingMember`. `server/COMPATIBILITY.md` says where this server differs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::command::{MemberChange, MemberChangeKind, MemberRecord, Rejected};
use crate::consensus::MembershipChange;
use crate::planted;

/// The members, once one has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// By id; none while the cluster is as it was declared.
    pub known: BTreeMap<u64, MemberRecord>,
    /// Members that were removed. None of them comes back.
    pub removed: BTreeSet<u64>,
}

impl Members {
    /// The members, which are the founders until one changes.
    fn or(&self, founders: &[MemberRecord]) -> BTreeMap<u64, MemberRecord> {
        if self.known.is_empty() {
            return founders.iter().map(|member| (member.id, member.clone())).collect();
        }
        self.known.clone()
    }
}

impl Cluster {
    /// Whether a change fits to the members as they are, and what it means for consensus; nothing if a member
    /// only moves.
    pub fn check_change(
        &self,
        change: &MemberChange,
    ) -> Result<Option<MembershipChange>, Rejected> {
        let members = self.members.or(&change.founders);
        if members.is_empty() {
            // Whoever proposed it does not know the cluster, and one of the new member alone would remain.
            return Err(Rejected::Unhealthy);
        }
        let known = |id: u64| members.get(&id).ok_or(Rejected::MemberNotFound);
        match &change.kind {
            MemberChangeKind::Add(added) => {
                // etcd does not find an id that was removed, whatever the change is.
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

    /// Whether enough voters have begun for a voter to come or to go, whatever else there is against the change.
    pub fn check_begun(&self, change: &MemberChange) -> Result<(), Rejected> {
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

    /// Whether the voters that have begun are a quorum after the change. A member has begun once it has
    /// published itself, and a learner that is in step has begun.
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
        let has_started = |id: &&u64| self.published.contains_key(id) || planted!("M68");
        let started = before.iter().filter(has_started).count();
        let voters = before.len() + usize::from(comes.is_some());
        // A cluster of one grows, though the two of then are no quorum without the new one.
        let grows_from_one = comes.is_some() && before.len() == 1 && started == 1;
        let learner = usize::from(comes.is_some_and(|id| members.contains_key(&id)));
        if voters > 0 && (!is_strict || grows_from_one || started + learner > voters / 2) {
            return Ok(());
        }
        Err(Rejected::NotEnoughStarted)
    }

    /// The members after changes that may be applied already; none if there never was a change.
    pub fn members_after(&self, changes: &[MemberChange]) -> Vec<MemberRecord> {
        let mut after = self.clone();
        for change in changes {
            after.change_members(change);
        }
        after.members.known.into_values().collect()
    }

    /// Changes the members. The change was checked.
    pub(super) fn change_members(&mut self, change: &MemberChange) {
        self.members.known = self.members.or(&change.founders);
        let known = &mut self.members.known;
        match &change.kind {
            MemberChangeKind::Add(added) => drop(known.insert(added.id, added.clone())),
            MemberChangeKind::Remove(id) => self.let_go(*id),
            MemberChangeKind::Promote(id) => {
                known.entry(*id).and_modify(|member| member.is_learner = false);
            }
            MemberChangeKind::Update { id, peer_urls, peer_addr } => {
                known.entry(*id).and_modify(|member| {
                    member.peer_urls.clone_from(peer_urls);
                    member.peer_addr = *peer_addr;
                    if planted!("X24") {
                        member.is_learner = false;
                    }
                });
            }
            MemberChangeKind::Alone(own) => {
                let others: Vec<u64> = known.keys().copied().filter(|id| *id != own.id).collect();
                known.insert(own.id, own.clone());
                for id in others {
                    self.let_go(id);
                }
            }
        }
    }

    /// A member is none any more, and never will be again.
    fn let_go(&mut self, id: u64) {
        self.members.known.remove(&id);
        self.members.removed.insert(id);
        self.published.remove(&id);
        self.alarms.remove(&id);
        self.corrupt.remove(&id);
    }
}

/// No two members have a peer URL in common.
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

    /// Three members, of which so many have begun.
    fn cluster(started: u64) -> Cluster {
        let said = |member| (member, Attributes { member, ..Attributes::default() });
        Cluster { published: (1..=started).map(said).collect(), ..Cluster::default() }
    }

    fn changed(cluster: &mut Cluster, kind: MemberChangeKind) -> Result<(), Rejected> {
        let change = change(kind);
        cluster.check_change(&change).map(|_| cluster.change_members(&change))
    }

    #[test]
    fn a_member_comes_once_and_goes_for_good() {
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
    fn a_change_leaves_a_quorum_of_members_that_have_begun() {
        let add = || MemberChangeKind::Add(record(4, false));
        assert_eq!(changed(&mut cluster(2), add()), Err(Rejected::NotEnoughStarted));
        assert_eq!(changed(&mut cluster(3), add()), Ok(()));
        // Of two that are left, one has not begun.
        let remove = changed(&mut cluster(2), MemberChangeKind::Remove(1));
        assert_eq!(remove, Err(Rejected::NotEnoughStarted));
        assert_eq!(changed(&mut cluster(2), MemberChangeKind::Remove(3)), Ok(()));
        let mut with_learner = cluster(2);
        changed(&mut with_learner, MemberChangeKind::Add(record(4, true))).unwrap();
        assert_eq!(changed(&mut with_learner, MemberChangeKind::Promote(4)), Ok(()));
        // That comes first, even for a member that cannot come at all.
        let twin = change(MemberChangeKind::Add(record(1, false)));
        assert_eq!(cluster(1).check_begun(&twin), Err(Rejected::NotEnoughStarted));
        assert_eq!(cluster(1).check_change(&twin), Err(Rejected::MemberExists));
    }

    #[test]
    fn whoever_stands_alone_is_the_whole_cluster() {
        let mut cluster = cluster(3);
        changed(&mut cluster, MemberChangeKind::Alone(record(2, false))).unwrap();
        assert!(cluster.members.known.keys().eq([&2]));
        assert!(cluster.published.keys().eq([&2]));
        let back = changed(&mut cluster, MemberChangeKind::Add(record(3, false)));
        assert_eq!(back, Err(Rejected::MemberNotFound), "others come back as new members");
        changed(&mut cluster, MemberChangeKind::Add(record(4, false))).unwrap();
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
        assert!(cluster.members.known[&4].is_learner, "a learner that moves gets no vote");
        changed(&mut cluster, MemberChangeKind::Promote(4)).unwrap();
        assert!(!cluster.members.known[&4].is_learner);
    }
}
