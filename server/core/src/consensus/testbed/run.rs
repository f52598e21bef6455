//! Applies events to a cluster, with safety checked after each. At the end, the healed cluster must converge.

use bytes::Bytes;

use super::cluster::{Cluster, ELECTION_TIMEOUT_TICKS, Setup};
use super::safety_checker::SafetyChecker;
use crate::consensus::{Membership, MembershipChange, NodeId, Role};

/// The most members of a run: initial members plus spares.
pub(in crate::consensus) const MEMBERS: u64 = 7;

/// One step of a simulation. Member and message numbers are taken modulo the number of members or messages.
#[derive(Clone, Debug)]
pub(in crate::consensus) enum Event {
    Tick {
        id: u64,
        ticks: u8,
    },
    Ready(u64),
    Persist(u64),
    Deliver(usize),
    Double(usize),
    Drop(usize),
    Propose(u64),
    Read(u64),
    Campaign(u64),
    Overthrow(u64),
    Crash {
        id: u64,
        flush: bool,
    },
    Restart(u64),
    Compact(u64),
    Unreachable {
        at: u64,
        id: u64,
    },
    Change {
        id: u64,
        pick: usize,
    },
    Replace(usize),
    Round {
        compacts: bool,
    },
    Cut {
        from: u64,
        to: u64,
    },
    Heal,
    Stabilize,
    /// The member ticks until its election timeout has passed.
    TimeOut(u64),
    /// The leader hands over to this member.
    Transfer(u64),
    /// The member's disk stalls, or resumes.
    Stall(u64),
    /// All members tick, and what they send arrives.
    Pass {
        ticks: u8,
    },
    /// The member is cut off from all others, in both directions.
    Isolate(u64),
}

impl Event {
    /// Describes the event in a cluster of this size.
    pub(super) fn describe(&self, members: u64) -> String {
        let name = |number: &u64| format!("n{}", number % members + 1);
        match self {
            Event::Tick { id, ticks } => format!("{} ticks ×{ticks}", name(id)),
            Event::Ready(id) => format!("{} sends and applies", name(id)),
            Event::Persist(id) => format!("{} syncs a batch", name(id)),
            Event::Deliver(_) => "a message arrives".to_owned(),
            Event::Double(_) => "a message is duplicated".to_owned(),
            Event::Drop(_) => "a message is lost".to_owned(),
            Event::Propose(id) => format!("{} gets a write", name(id)),
            Event::Read(id) => format!("{} gets a read", name(id)),
            Event::Campaign(id) | Event::Overthrow(id) => format!("{} campaigns", name(id)),
            Event::TimeOut(id) => format!("{} times out", name(id)),
            Event::Crash { id, .. } => format!("{} loses power", name(id)),
            Event::Restart(id) => format!("{} restarts", name(id)),
            Event::Compact(id) => format!("{} compacts its log", name(id)),
            Event::Unreachable { at, id } => format!("{} cannot reach {}", name(at), name(id)),
            Event::Change { id, .. } => format!("{} changes one member", name(id)),
            Event::Replace(_) => "the leader changes several voters".to_owned(),
            Event::Round { .. } => "every member takes one step".to_owned(),
            Event::Cut { from, to } => {
                format!("the link from {} to {} is cut", name(from), name(to))
            }
            Event::Heal => "the network heals".to_owned(),
            Event::Stabilize => "all messages arrive".to_owned(),
            Event::Transfer(id) => format!("the leader hands over to {}", name(id)),
            Event::Stall(id) => format!("the disk of {} stalls or resumes", name(id)),
            Event::Pass { ticks } => format!("all tick ×{ticks}"),
            Event::Isolate(id) => format!("{} is cut off", name(id)),
        }
    }
}

pub(in crate::consensus) struct Run {
    pub(in crate::consensus) cluster: Cluster,
    members: u64,
    /// Number of initial members.
    initial_members: u64,
    asked: u64,
}

impl Run {
    /// Creates a cluster and elects member 1 as its leader.
    pub(in crate::consensus) fn begin(setup: &Setup) -> Self {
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

    pub(in crate::consensus) fn end(&mut self) {
        SafetyChecker::match_logs(self.cluster.members.values());
        self.converge();
        SafetyChecker::match_logs(self.cluster.members.values());
    }

    fn id(&self, number: u64) -> NodeId {
        number % self.members + 1
    }

    pub(in crate::consensus) fn happen(&mut self, event: Event) {
        let Some(id) = self.live_target(&event) else { return };
        match event {
            Event::Tick { ticks, .. } => (0..ticks).for_each(|_| self.cluster.core(id).tick()),
            Event::Ready(_) => {
                self.cluster.ready(id);
            }
            Event::Persist(_) if !self.cluster.slow.contains(&id) => {
                self.cluster.persist(id);
            }
            Event::Deliver(at) | Event::Double(at) | Event::Drop(at) => self.carry(&event, at),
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
            Event::TimeOut(_) => self.time_out(id),
            Event::Transfer(_) => self.transfer(id),
            Event::Stall(_) if !self.cluster.slow.remove(&id) => _ = self.cluster.slow.insert(id),
            Event::Pass { ticks } => self.cluster.pass(ticks.into()),
            Event::Isolate(_) => self.cluster.partition(&[vec![id]]),
            _ => {}
        }
        self.retire();
        self.cluster.watch();
    }

    /// Delivers, duplicates or drops a message in flight.
    fn carry(&mut self, event: &Event, at: usize) {
        let wire = &mut self.cluster.wire;
        let Some(at) = at.checked_rem(wire.len()) else { return };
        if let Event::Double(_) = event {
            wire.extend(Some(wire[at].clone()).filter(|packet| packet.state.is_none()));
            return;
        }
        let packet = wire.remove(at);
        if let Event::Drop(_) = event {
            self.cluster.lost(&packet);
        } else {
            self.cluster.deliver(packet);
        }
    }

    fn time_out(&mut self, id: NodeId) {
        let core = self.cluster.core(id);
        let before = core.role();
        for _ in 0..2 * ELECTION_TIMEOUT_TICKS {
            core.tick();
            if core.role() != before {
                break;
            }
        }
    }

    fn transfer(&mut self, to: NodeId) {
        if let Some(leader) = self.cluster.leader() {
            // The target need not be a voter.
            let _ = self.cluster.core(leader).transfer(to);
        }
    }

    /// Returns the leader, if all its members follow it and have applied its whole log.
    fn settled_leader(&self) -> Option<NodeId> {
        let leader = self.cluster.leader()?;
        let core = &self.cluster.members[&leader].core;
        let follows = |id: &NodeId| {
            let member = &self.cluster.members[id];
            member.core.status().leader == leader && member.applied() == core.last_index()
        };
        let is_steady = !core.hands_over() && !core.membership().is_joint();
        (is_steady && core.membership().everyone().iter().all(follows)).then_some(leader)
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
        assert_ne!(changed, membership, "n{leader} proposes {change:?}, which changes nothing");
        let command = Bytes::from_static(b"change");
        self.cluster
            .core(leader)
            .propose_membership(changed, command)
            .expect("the leader accepts a change");
    }

    /// Returns the member that `event` targets, or `None` if it is down (for a restart, if it is up).
    pub(in crate::consensus) fn live_target(&self, event: &Event) -> Option<NodeId> {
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
            | Event::TimeOut(id)
            | Event::Transfer(id)
            | Event::Stall(id)
            | Event::Isolate(id)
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
    pub(in crate::consensus) fn statuses(&self) -> String {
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
        self.cluster.slow.clear();
        // Nothing is proposed yet, because a new entry would repair what heartbeats must.
        let mut leaders = (0..10 * ELECTION_TIMEOUT_TICKS).scan(None, |before, _| {
            self.cluster.pass(1);
            self.retire();
            let now = self.settled_leader();
            Some(now.filter(|_| std::mem::replace(before, now) == now))
        });
        let Some(leader) = leaders.find_map(|leader| leader) else {
            panic!(
                "the members do not follow one leader after all faults were healed:\n{}",
                self.statuses()
            );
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

    /// Makes the leader propose a membership that changes at least two voters. The bits of `pick` select the members.
    fn replace(&mut self, pick: usize) {
        let Some(leader) = self.cluster.leader() else { return };
        let member = &self.cluster.members[&leader];
        if !member.core.may_change_membership() {
            return;
        }
        let now = member.core.membership();
        // Count initial members explicitly: a leader that joined later may not know of one removed earlier.
        let was_in = |id: &NodeId| {
            *id <= self.initial_members
                || member.memberships().any(|known| known.everyone().contains(id))
        };
        let eligible = (1..=self.members).filter(|id| now.everyone().contains(id) || !was_in(id));
        let (voters, rest): (Vec<_>, Vec<_>) = eligible.partition(|id| pick >> id & 1 == 1);
        let is_learner = |id: &NodeId| pick >> (MEMBERS + 2 * id) & 3 == 3;
        let learners = rest.into_iter().filter(is_learner).collect();
        let wanted = Membership { voters, outgoing: Vec::new(), learners };
        if wanted.voters.is_empty() || now.voter_difference(&wanted) < 2 {
            return;
        }
        self.cluster.log_event(format!("n{leader} proposes {wanted:?}"));
        let command = Bytes::from_static(b"replace");
        self.cluster
            .core(leader)
            .propose_membership(wanted, command)
            .expect("the leader accepts a change");
    }

    /// Lets every member act once and delivers the resulting messages, which advances a change by only one step.
    fn round(&mut self, compacts: bool) {
        for id in self.cluster.ids() {
            self.cluster.ready(id);
            while !self.cluster.slow.contains(&id) && self.cluster.persist(id) {}
            self.cluster.ready(id);
            let member = self.cluster.member(id);
            if compacts && member.is_up {
                member.compact(member.applied());
            }
        }
        for packet in std::mem::take(&mut self.cluster.wire) {
            self.cluster.deliver(packet);
        }
    }
}
