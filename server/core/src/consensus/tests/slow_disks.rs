//! Tests with slow disks: a leader steps down only if another member could do better.

use std::collections::BTreeMap;

use super::cluster::{Cluster, ELECTION_TIMEOUT_TICKS, Setup};
use super::fixture::{Fixture, accepted};
use crate::consensus::{Membership, MessageBody, NodeId, Role};

/// A cluster with a configurable fsync latency per member. Each fsync covers the batches pending when it starts.
struct Slow {
    cluster: Cluster,
    sync_ticks: BTreeMap<NodeId, u32>,
    /// The fsync in progress on each member: remaining ticks, and the number of batches it covers.
    syncs: BTreeMap<NodeId, (u32, usize)>,
}

impl Slow {
    fn new(seed: u64, sync_ticks: u32) -> Slow {
        let mut cluster = Cluster::new(&Setup { seed, ..Setup::default() });
        cluster.slow = cluster.ids().into_iter().collect();
        let sync_ticks = cluster.ids().into_iter().map(|id| (id, sync_ticks)).collect();
        Slow { cluster, sync_ticks, syncs: BTreeMap::new() }
    }

    fn pass(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.cluster.pass(1);
            for (&id, &sync_ticks) in &self.sync_ticks {
                let waiting = self.cluster.members[&id].writing.len();
                let (left, batches) = self.syncs.remove(&id).unwrap_or((sync_ticks, waiting));
                if batches == 0 {
                    continue;
                }
                if left > 1 {
                    self.syncs.insert(id, (left - 1, batches));
                } else {
                    for _ in 0..batches {
                        self.cluster.persist(id);
                    }
                }
            }
            self.cluster.stabilize();
        }
    }

    fn term(&self) -> u64 {
        self.cluster.members.values().map(|member| member.core.status().term).max().unwrap_or(0)
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_leader_stays_while_all_disks_are_slow() {
    for seed in 1..=2 {
        let mut slow = Slow::new(seed, 1);
        slow.pass(60);
        let leader = slow.cluster.leader().expect("a leader is elected");
        let term = slow.term();
        slow.sync_ticks.values_mut().for_each(|ticks| *ticks = 3 * ELECTION_TIMEOUT_TICKS);
        let before = slow.cluster.members[&leader].core.status().commit;
        for command in 0..400 {
            slow.cluster.propose(leader, &command.to_string());
            slow.pass(1);
        }
        assert_eq!((slow.cluster.leader(), slow.term()), (Some(leader), term), "seed {seed}");
        let commit = slow.cluster.members[&leader].core.status().commit;
        assert!(
            commit > before + 300,
            "seed {seed}: commit index only rose from {before} to {commit}"
        );
    }
}

#[test]
fn a_leader_is_found_while_all_disks_are_slow() {
    for seed in 1..=8 {
        for sync_ticks in [1, 5, 9, 12, 15, 20, 35, 80] {
            let mut slow = Slow::new(seed, sync_ticks);
            let timeout_ticks = 6 * ELECTION_TIMEOUT_TICKS + 8 * sync_ticks;
            slow.pass(timeout_ticks);
            let leader = slow.cluster.leader();
            assert!(
                leader.is_some(),
                "seed {seed}: no leader with an fsync latency of {sync_ticks} ticks, at term {}",
                slow.term()
            );
        }
    }
}

#[test]
fn a_leader_whose_disk_alone_hangs_steps_down() {
    let mut slow = Slow::new(1, 1);
    slow.pass(60);
    let leader = slow.cluster.leader().expect("a leader is elected");
    slow.sync_ticks.insert(leader, u32::MAX);
    slow.cluster.propose(leader, "a");
    slow.pass(5 * ELECTION_TIMEOUT_TICKS);
    let next = slow.cluster.leader().expect("a new leader is elected");
    assert_ne!(next, leader);
    assert_eq!(slow.cluster.core(leader).role(), Role::Follower);
}

/// Five members: one is down, and one needs a snapshot that the leader must read from its stalled disk.
#[test]
fn a_stalled_leader_steps_down_if_a_quorum_needs_its_snapshot() {
    for (heard, role) in [(&[2, 3, 4][..], Role::Follower), (&[2, 3], Role::Leader)] {
        let mut bench = Fixture::leader_after(5, &[1, 1, 1, 1], 1);
        bench.receive(2, 2, accepted(5));
        bench.receive(3, 2, accepted(5));
        bench.core.compact(4);
        let lacks_all = MessageBody::AppendRejected { rejected: 4, hint_index: 1, hint_term: 1 };
        bench.receive(4, 2, lacks_all);
        assert_eq!(bench.snapshots_to, [4]);
        bench.disk_hangs = true;
        bench.core.propose(bytes::Bytes::new()).unwrap();
        bench.drain();
        for member in [2, 3] {
            bench.receive(member, 2, accepted(6));
        }
        for _ in 0..4 * ELECTION_TIMEOUT_TICKS {
            bench.core.tick();
            bench.drain();
            for member in heard {
                let alive = MessageBody::HeartbeatResponse { context: bytes::Bytes::new() };
                bench.receive(*member, 2, alive);
            }
        }
        assert_eq!(bench.core.role(), role, "responsive followers: {heard:?}");
    }
}

#[test]
fn an_added_voter_passes_one_quorum_check_while_the_commit_is_unsent() {
    let mut core = Fixture::leader(1).core;
    core.begin_membership(Membership {
        voters: vec![1, 3],
        learners: vec![2],
        ..Membership::default()
    });
    for role in [Role::Leader, Role::Follower] {
        let progress = &mut core.role_state.expect_leader().progress;
        progress.get_mut(&2).expect("the learner is tracked").active = true;
        core.check_quorum();
        assert_eq!(core.role(), role);
    }
}
