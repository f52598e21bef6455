//! Randomized simulation of a cluster of Raft cores, with safety checked after every event.
//!
//! Messages are dropped, duplicated and reordered, disks are slow, and members lose power with writes in flight. At the
//! end all faults are healed, and the cluster must converge and make progress. `joint` adds joint consensus changes.

mod joint;

use bytes::Bytes;
use proptest::prelude::*;

use super::cluster::{Cluster, Setup};
use super::safety_checker::SafetyChecker;
use crate::consensus::{MembershipChange, NodeId, Role};

/// One step of a simulation. Member and message numbers are taken modulo the number of members or messages.
#[derive(Clone, Debug)]
pub(super) enum Event {
    Tick { id: u64, ticks: u8 },
    Ready(u64),
    Persist(u64),
    Deliver(usize),
    Double(usize),
    Drop(usize),
    Propose(u64),
    Read(u64),
    Campaign(u64),
    Overthrow(u64),
    Crash { id: u64, flush: bool },
    Restart(u64),
    Compact(u64),
    Unreachable { at: u64, id: u64 },
    Change { id: u64, pick: usize },
    Replace(usize),
    Round { compacts: bool },
    Cut { from: u64, to: u64 },
    Heal,
    Stabilize,
}

fn event(members: u64) -> impl Strategy<Value = Event> {
    let id = || 0..members;
    prop_oneof![
        6 => (id(), 1..12_u8).prop_map(|(id, ticks)| Event::Tick { id, ticks }),
        20 => id().prop_map(Event::Ready),
        10 => id().prop_map(Event::Persist),
        40 => any::<usize>().prop_map(Event::Deliver),
        3 => any::<usize>().prop_map(Event::Double),
        3 => any::<usize>().prop_map(Event::Drop),
        8 => id().prop_map(Event::Propose),
        5 => id().prop_map(Event::Read),
        2 => id().prop_map(Event::Campaign),
        2 => id().prop_map(Event::Overthrow),
        1 => (id(), any::<bool>()).prop_map(|(id, flush)| Event::Crash { id, flush }),
        2 => id().prop_map(Event::Restart),
        1 => id().prop_map(Event::Compact),
        1 => (id(), id()).prop_map(|(at, id)| Event::Unreachable { at, id }),
        3 => (id(), any::<usize>()).prop_map(|(id, pick)| Event::Change { id, pick }),
        1 => (id(), id()).prop_map(|(from, to)| Event::Cut { from, to }),
        2 => Just(Event::Heal),
        2 => Just(Event::Stabilize),
    ]
}

struct Run {
    cluster: Cluster,
    members: u64,
    /// Number of initial members.
    initial_members: u64,
    asked: u64,
}

impl Run {
    /// Creates a cluster and elects member 1 as its leader.
    fn begin(setup: &Setup) -> Self {
        let members = setup.voters + setup.spares;
        let mut run =
            Run { cluster: Cluster::new(setup), members, initial_members: setup.voters, asked: 0 };
        if setup.seed.is_multiple_of(2) {
            run.cluster.announce_kinds(None);
        }
        run.cluster.core(1).campaign();
        run.cluster.stabilize();
        run
    }

    fn end(&mut self) {
        SafetyChecker::match_logs(self.cluster.members.values());
        self.converge();
        SafetyChecker::match_logs(self.cluster.members.values());
    }

    fn id(&self, number: u64) -> NodeId {
        number % self.members + 1
    }

    fn happen(&mut self, event: Event) {
        let Some(id) = self.live_target(&event) else { return };
        let wire = self.cluster.wire.len().max(1);
        match event {
            Event::Tick { ticks, .. } => (0..ticks).for_each(|_| self.cluster.core(id).tick()),
            Event::Ready(_) => {
                self.cluster.ready(id);
            }
            Event::Persist(_) => {
                self.cluster.persist(id);
            }
            Event::Deliver(at) if !self.cluster.wire.is_empty() => {
                let packet = self.cluster.wire.remove(at % wire);
                self.cluster.deliver(packet);
            }
            Event::Double(at) if !self.cluster.wire.is_empty() => {
                let packet = self.cluster.wire[at % wire].clone();
                if packet.state.is_none() {
                    self.cluster.wire.push(packet);
                }
            }
            Event::Drop(at) if !self.cluster.wire.is_empty() => {
                let packet = self.cluster.wire.remove(at % wire);
                self.cluster.lost(&packet);
            }
            Event::Propose(_) => {
                self.asked += 1;
                self.cluster.propose(id, &format!("c{}", self.asked));
            }
            Event::Read(_) => {
                self.asked += 1;
                self.cluster.read(id, &format!("r{}", self.asked));
            }
            Event::Campaign(_) => self.cluster.core(id).campaign(),
            Event::Overthrow(_) => {
                let core = self.cluster.core(id);
                if core.role() != Role::Leader && core.membership().is_voter(id) {
                    core.become_candidate(true);
                }
            }
            Event::Crash { flush, .. } => {
                let member = self.cluster.member(id);
                member.flushed = if flush { member.state.len() } else { member.flushed };
                member.crash();
            }
            Event::Restart(_) if !self.cluster.members[&id].is_removed() => {
                self.cluster.member(id).restart();
            }
            Event::Compact(_) => {
                let member = self.cluster.member(id);
                member.compact(member.applied());
            }
            Event::Unreachable { id: other, .. } => {
                let other = self.id(other);
                self.cluster.core(id).unreachable(other);
            }
            Event::Change { pick, .. } => self.change(id, pick),
            Event::Replace(pick) => self.replace(pick),
            Event::Round { compacts } => self.round(compacts),
            Event::Cut { to, .. } => {
                let to = self.id(to);
                self.cluster.cut.insert((id, to));
            }
            Event::Heal => self.cluster.cut.clear(),
            Event::Stabilize => self.cluster.stabilize(),
            _ => {}
        }
        self.retire();
        self.cluster.watch();
    }

    /// Permanently stops every member that has applied its own removal.
    fn retire(&mut self) {
        for id in self.cluster.ids() {
            let member = self.cluster.member(id);
            if member.is_up && member.is_removed() {
                if member.has_left_a_joint_membership() {
                    member.flushed = member.state.len();
                }
                member.crash();
                self.cluster.lose(|message| message.to == id);
            }
        }
    }

    /// Proposes a change chosen by `pick`: adds a spare member, promotes a learner, or permanently removes a voter.
    fn change(&mut self, leader: NodeId, pick: usize) {
        let member = &self.cluster.members[&leader];
        if !member.core.may_change_membership() {
            return;
        }
        let was_in = |id: &NodeId| member.memberships().any(|known| known.everyone().contains(id));
        let mut spares = self.initial_members + 1..=self.members;
        let spare = spares.find(|id| !was_in(id));
        let membership = member.core.membership().clone();
        let change = match (pick % 4, spare, membership.learners.first()) {
            (0, Some(id), _) => MembershipChange::AddVoter(id),
            (1, Some(id), _) => MembershipChange::AddLearner(id),
            (2, _, Some(&id)) => MembershipChange::Promote(id),
            _ => {
                // Never remove the leader: the server would transfer leadership first.
                let mut others = membership.voters.clone();
                others.retain(|id| *id != leader);
                let Some(&id) = others.get(pick / 4 % others.len().max(1)) else { return };
                MembershipChange::Remove(id)
            }
        };
        self.cluster.log_event(format!("n{leader} proposes {change:?}"));
        let changed = membership.with(change);
        let command = Bytes::from_static(b"change");
        self.cluster
            .core(leader)
            .propose_membership(changed, command)
            .expect("the leader accepts a change");
    }

    /// Returns the member that `event` targets, or `None` if it is down (for a restart, if it is up).
    fn live_target(&self, event: &Event) -> Option<NodeId> {
        let (number, wants_up) = match *event {
            Event::Tick { id, .. }
            | Event::Ready(id)
            | Event::Persist(id)
            | Event::Propose(id)
            | Event::Read(id)
            | Event::Campaign(id)
            | Event::Overthrow(id)
            | Event::Crash { id, .. }
            | Event::Compact(id)
            | Event::Change { id, .. }
            | Event::Unreachable { at: id, .. } => (id, true),
            Event::Restart(id) => (id, false),
            Event::Cut { from, .. } => return Some(self.id(from)),
            _ => return Some(1),
        };
        let id = self.id(number);
        (self.cluster.members[&id].is_up == wants_up).then_some(id)
    }

    /// Formats the status of every member, one per line.
    fn statuses(&self) -> String {
        let lines = self.cluster.members.iter().map(|(id, member)| {
            let (core, runs) = (&member.core, if member.is_up { "up" } else { "down" });
            let (status, last) = (core.status(), core.last_index());
            let (now, open) = (core.membership(), core.log.uncommitted_membership());
            format!("n{id} is {runs}: {status:?}, last index {last}, membership {now:?}, uncommitted {open:?}")
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Heals all faults, then asserts that a leader is elected and that every member applies what it commits.
    fn converge(&mut self) {
        self.cluster.cut.clear();
        for id in self.cluster.ids() {
            if !self.cluster.members[&id].is_up && !self.cluster.members[&id].is_removed() {
                self.cluster.member(id).restart();
            }
        }
        for _ in 0..10 {
            self.cluster.pass(10);
            self.retire();
        }
        let Some(leader) = self.cluster.leader() else {
            panic!("no leader after all faults were healed:\n{}", self.statuses());
        };
        assert!(self.cluster.propose(leader, "last"));
        self.cluster.read(leader, "last");
        let confirmed = self.cluster.watchman.confirmed;
        self.cluster.pass(3);
        assert_eq!(
            self.cluster.watchman.confirmed,
            confirmed + 1,
            "the final read must be confirmed"
        );
        let expected = self.cluster.commands(leader);
        assert!(expected.last().is_some_and(|last| last.ends_with("last")));
        let membership = self.cluster.core(leader).membership().clone();
        assert!(membership.voters.contains(&leader), "leader n{leader} is not a voter");
        assert!(!membership.is_joint(), "leader n{leader} did not leave joint {membership:?}");
        for id in membership.everyone() {
            assert_eq!(self.cluster.commands(id), expected, "n{id} diverges from leader n{leader}");
        }
    }
}

/// Input of one simulation: the cluster configuration and the sequence of events.
type Scenario = (Setup, Vec<Event>);

pub(super) fn story() -> impl Strategy<Value = Scenario> {
    let setup = (
        prop_oneof![Just(1_u64), Just(3), Just(3), Just(5)],
        1..4_usize,
        prop_oneof![Just(1_usize), Just(40), Just(1 << 20)],
        any::<u64>(),
        0..4_u64,
    )
        .prop_map(|(voters, inflight_max, append_bytes_max, seed, spares)| Setup {
            voters,
            learners: 0,
            spares,
            inflight_max,
            append_bytes_max,
            seed,
        });
    (setup, prop::collection::vec(event(5), 0..600))
}

/// Runs one simulation. Panics on a safety violation or if the healed cluster does not converge.
pub(super) fn play(story: Scenario) {
    let (setup, events) = story;
    let mut run = Run::begin(&setup);
    for event in events {
        run.happen(event);
    }
    run.end();
}

proptest! {
    #[test]
    fn safety_holds_and_a_healed_cluster_converges(story in story()) {
        play(story);
    }
}

/// Regression test: the leader promotes a learner, then loses power while an entry is durable only on the new voter.
#[test]
fn a_voter_unaware_of_its_promotion_does_not_block_elections() {
    let setup = Setup {
        voters: 1,
        learners: 0,
        spares: 1,
        append_bytes_max: 1 << 20,
        inflight_max: 3,
        seed: 0,
    };
    let change = |pick| Event::Change { id: 0, pick };
    let events = vec![
        change(1),
        Event::Stabilize,
        change(2),
        Event::Ready(0),
        Event::Propose(0),
        Event::Persist(0),
        Event::Deliver(0),
        Event::Ready(0),
        change(0),
        Event::Deliver(0),
        Event::Ready(0),
        Event::Persist(0),
        Event::Crash { id: 0, flush: false },
        Event::Deliver(11_383_798),
        Event::Ready(1),
        Event::Persist(1),
    ];
    play((setup, events));
}
