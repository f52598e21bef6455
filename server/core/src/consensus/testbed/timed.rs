//! Checks what needs a clock: a healthy quorum makes progress, keeps its leader, and hands over on request.

use std::collections::BTreeMap;

use super::cluster::{Cluster, ELECTION_TIMEOUT_TICKS};
use crate::consensus::{Index, NodeId, Role, Term};

/// What happens to a member outside the quorum.
#[derive(Clone, Copy, Debug)]
pub(super) enum MemberFault {
    Crashed,
    CutOff,
    DiskStalled,
}

/// A period in which some members have failed, and the disks of the others are equally fast.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    /// The members that fail, unless the quorum needs them. Numbers are taken modulo the number of members.
    pub(super) failures: Vec<(u64, MemberFault)>,
    /// How long an fsync takes.
    pub(super) sync_ticks: u32,
    /// The healthy voter to which the leader hands over at the end.
    pub(super) heir: Option<u64>,
}

/// A converged cluster during an outage.
struct Timed<'a> {
    cluster: &'a mut Cluster,
    sync_ticks: u32,
    healthy: Vec<NodeId>,
    /// The fsync in progress on each member: its remaining ticks, and the number of batches that it covers.
    syncs: BTreeMap<NodeId, (u32, usize)>,
}

impl Outage {
    pub(super) fn check(&self, cluster: &mut Cluster) {
        let leader = cluster.leader().expect("the cluster has converged");
        let membership = cluster.core(leader).membership().clone();
        let members = membership.everyone();
        let mut timed = Timed {
            cluster,
            sync_ticks: self.sync_ticks,
            healthy: members.clone(),
            syncs: BTreeMap::new(),
        };
        let mut cut_off = Vec::new();
        for &(number, failure) in &self.failures {
            let id = if number == 0 { leader } else { members[number as usize % members.len()] };
            let voters =
                timed.healthy.iter().filter(|other| **other != id && membership.is_voter(**other));
            if 2 * voters.count() <= membership.voters.len() || !timed.healthy.contains(&id) {
                continue;
            }
            timed.healthy.retain(|other| *other != id);
            match failure {
                MemberFault::Crashed => timed.cluster.member(id).crash(),
                MemberFault::CutOff => {
                    timed.cluster.partition(&[vec![id]]);
                    cut_off.push(id);
                }
                MemberFault::DiskStalled => _ = timed.cluster.slow.insert(id),
            }
        }
        timed.cluster.slow.extend(timed.healthy.iter().filter(|_| self.sync_ticks > 0));
        let (leader, term) = timed.await_progress();
        timed.keep(leader, term);
        for id in cut_off {
            let known = timed.cluster.core(id).status().leader;
            assert!(
                known == 0,
                "n{id} has long been cut off, and still takes n{known} for its leader"
            );
        }
        let voters: Vec<NodeId> = timed
            .healthy
            .iter()
            .copied()
            .filter(|id| *id != leader && membership.is_voter(*id))
            .collect();
        // A transfer has one election timeout, for several fsyncs.
        let has_time = 4 * self.sync_ticks < ELECTION_TIMEOUT_TICKS;
        if let Some(heir) = self.heir.filter(|_| has_time && !voters.is_empty()) {
            timed.hand_over(leader, voters[heir as usize % voters.len()], term);
        }
    }
}

impl Timed<'_> {
    /// Lets one tick pass. Each fsync covers the batches that were pending when it began.
    fn tick(&mut self) {
        self.cluster.pass(1);
        for &id in &self.healthy {
            let pending = self.cluster.members[&id].writing.len();
            match self.syncs.remove(&id).unwrap_or((self.sync_ticks, pending)) {
                (_, 0) => {}
                (left @ 2.., batches) => _ = self.syncs.insert(id, (left - 1, batches)),
                (_, batches) => (0..batches).for_each(|_| _ = self.cluster.persist(id)),
            }
        }
        self.cluster.stabilize();
    }

    /// Lets one tick pass, in which a client writes to any leader.
    fn tick_under_load(&mut self) {
        if let Some(leader) = self.cluster.leader() {
            self.cluster.propose(leader, "load");
        }
        self.tick();
    }

    fn commit_of(&self, id: NodeId) -> Index {
        self.cluster.members[&id].core.status().commit
    }

    /// Returns a healthy leader that has committed a new entry of its term, and that term.
    fn await_progress(&mut self) -> (NodeId, Term) {
        let before = self.healthy.iter().map(|id| self.commit_of(*id)).max().unwrap_or(0);
        // If an fsync outlasts the election timeout, rivals start before the votes arrive. A round then takes two or
        // three fsyncs and often fails, so only a long series of them is a livelock.
        let syncs = if self.sync_ticks < ELECTION_TIMEOUT_TICKS { 16 } else { 64 };
        let limit = 12 * ELECTION_TIMEOUT_TICKS + syncs * self.sync_ticks;
        for _ in 0..limit {
            self.tick_under_load();
            let Some(leader) = self.cluster.leader().filter(|id| self.healthy.contains(id)) else {
                continue;
            };
            let core = &self.cluster.members[&leader].core;
            let status = core.status();
            let follows = |id: &NodeId| self.cluster.members[id].core.status().term == status.term;
            if status.commit > before
                && core.term_at(status.commit) == Some(status.term)
                && self.healthy.iter().all(follows)
            {
                return (leader, status.term);
            }
        }
        panic!(
            "the healthy quorum {:?} has no leader that commits within {limit} ticks",
            self.healthy
        );
    }

    /// Checks that the leader stays, and goes on committing.
    fn keep(&mut self, leader: NodeId, term: Term) {
        let before = self.commit_of(leader);
        for _ in 0..3 * ELECTION_TIMEOUT_TICKS.max(self.sync_ticks) {
            self.tick_under_load();
            let status = self.cluster.members[&leader].core.status();
            assert!(
                (status.role, status.term) == (Role::Leader, term),
                "n{leader} has lost the leadership of term {term}, although its quorum {:?} is healthy",
                self.healthy
            );
        }
        assert!(self.commit_of(leader) > before, "n{leader} has stopped committing");
    }

    fn hand_over(&mut self, leader: NodeId, heir: NodeId, term: Term) {
        self.cluster.core(leader).transfer(heir).expect("the heir is a voter");
        (0..2 * ELECTION_TIMEOUT_TICKS).for_each(|_| self.tick());
        let status = self.cluster.members[&heir].core.status();
        assert!(
            (status.role, status.term) == (Role::Leader, term + 1),
            "n{leader} handed term {term} over to n{heir}, which is now {:?} in term {}",
            status.role,
            status.term
        );
    }
}
