//! Model checking of the real Raft core with stateright: explores every order of events within small limits.
//!
//! The model has three members and two terms. Two members may campaign, without a pre-vote as in a leadership transfer.
//! Depending on the limits there is also one proposal and one power loss. Messages arrive in any order or never, and
//! each write becomes durable at any later point or never. There is no clock: an election can start at any step.
//!
//! For follower commit, the search starts with an established leader, and any member may request a read.

use std::hash::{Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use stateright::{Checker, Model, Property};

use super::cluster::{Cluster, Packet, Setup};
use super::member::Member;
use super::safety_checker::SafetyChecker;
use crate::consensus::{Message, MessageBody, NodeId, Role, Term};

/// Limits on the explored state space.
#[derive(Clone)]
struct Limits {
    terms: u64,
    proposals: u8,
    crashes: u8,
    reads: u8,
    follower_commit: bool,
    /// The members that may campaign and may lose power.
    candidates: [NodeId; 2],
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Campaign(NodeId),
    Propose(NodeId),
    Read(NodeId),
    Persist(NodeId),
    Crash(NodeId),
    Deliver(Message),
}

#[derive(Clone)]
struct State {
    cluster: Cluster,
    proposals: u8,
    crashes: u8,
    reads: u8,
    /// Panic message of the safety violation, if one occurred.
    violation: Option<String>,
}

impl State {
    /// Returns the member state that distinguishes two model states. Timers and the text trace are excluded.
    fn members(&self) -> impl Iterator<Item = impl Hash + Eq + '_> {
        self.cluster.members.values().map(|member| {
            let Member { core, disk, writing, state, .. } = member;
            let in_memory = (core.term, core.vote, core.leader, &core.role_state, &core.log);
            (
                in_memory,
                core.leader_durable,
                &core.forwarded,
                &core.outbox.in_flight,
                disk,
                writing,
                state,
            )
        })
    }
}

impl Hash for State {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.members().for_each(|member| member.hash(state));
        self.cluster.wire.iter().for_each(|packet| packet.message.hash(state));
        self.cluster.watchman.history().hash(state);
        (self.proposals, self.crashes, self.reads, &self.violation).hash(state);
    }
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.members().eq(other.members())
            && self.messages().eq(other.messages())
            && self.cluster.watchman.history() == other.cluster.watchman.history()
            && (self.proposals, self.crashes, self.reads)
                == (other.proposals, other.crashes, other.reads)
            && self.violation == other.violation
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for member in self.cluster.members.values() {
            let (status, log) = (member.core.status(), &member.core.log);
            writeln!(out, "n{} {status:?} {log:?}", member.config.id)?;
        }
        write!(out, "{:?}", self.violation)
    }
}

impl State {
    fn messages(&self) -> impl Iterator<Item = &Message> {
        self.cluster.wire.iter().map(|packet| &packet.message)
    }

    fn act(&mut self, action: Action) {
        let cluster = &mut self.cluster;
        match action {
            Action::Campaign(id) => cluster.core(id).become_candidate(true),
            Action::Propose(id) => {
                self.proposals += 1;
                cluster
                    .core(id)
                    .propose(Bytes::from_static(b"x"))
                    .expect("the member is the leader");
            }
            Action::Read(id) => {
                self.reads += 1;
                cluster.read(id, &format!("r{}", self.reads));
            }
            Action::Persist(id) => {
                cluster.persist(id);
            }
            Action::Crash(id) => {
                self.crashes += 1;
                cluster.member(id).crash();
                cluster.member(id).restart();
            }
            Action::Deliver(message) => {
                let at = cluster.wire.iter().position(|packet| packet.message == message);
                cluster.wire.remove(at.expect("the message is in flight"));
                cluster.deliver(Packet { message, state: None });
            }
        }
        for id in cluster.ids() {
            while cluster.ready(id) {}
        }
        cluster.watch();
        SafetyChecker::match_logs(cluster.members.values());
        cluster.trace.clear();
        let (members, wire) = (&cluster.members, &mut cluster.wire);
        wire.retain(|packet| !is_obsolete(&packet.message, &members[&packet.message.to]));
        // In-flight messages are a multiset. Sort them so that equivalent states compare equal.
        wire.sort_by_cached_key(|packet| format!("{:?}", packet.message));
    }
}

impl Model for Limits {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut cluster = Cluster::new(&Setup::default());
        if self.follower_commit {
            cluster.announce_kinds(None);
            cluster.core(1).campaign();
            cluster.stabilize();
        }
        vec![State { cluster, proposals: 0, crashes: 0, reads: 0, violation: None }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (&id, member) in &state.cluster.members {
            let status = member.core.status();
            let is_leader = status.role == Role::Leader;
            let is_candidate = self.candidates.contains(&id);
            if !is_leader && is_candidate && status.term < self.terms {
                actions.push(Action::Campaign(id));
            }
            if is_leader && state.proposals < self.proposals {
                actions.push(Action::Propose(id));
            }
            // A read before any proposal cannot be stale.
            if state.reads < self.reads && state.proposals > 0 {
                actions.push(Action::Read(id));
            }
            if !member.writing.is_empty() {
                actions.push(Action::Persist(id));
                if state.crashes < self.crashes && is_candidate {
                    actions.push(Action::Crash(id));
                }
            }
        }
        let mut seen = None;
        for message in state.messages().filter(|message| seen.replace(*message) != Some(message)) {
            actions.push(Action::Deliver(message.clone()));
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut next = last.clone();
        let outcome = catch_unwind(AssertUnwindSafe(|| next.act(action)));
        if let Err(cry) = outcome {
            let text = cry.downcast_ref::<String>().cloned();
            next.violation = Some(text.unwrap_or_else(|| "panic without a message".to_owned()));
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always("no safety violation", |_, state: &State| state.violation.is_none()),
            // Reachability checks, which guard against a search that passes vacuously.
            Property::sometimes("the last term has a leader", |limits: &Self, state| {
                leads(state, limits.terms)
            }),
            Property::sometimes("an entry is applied", |_, state| applies(state)),
        ];
        if self.follower_commit {
            properties.push(Property::sometimes("a follower commits first", |_, state| {
                commits_first(state)
            }));
        }
        if self.reads > 0 {
            let is_read = |_: &Self, state: &State| {
                commits_first(state) && state.cluster.watchman.confirmed > 0
            };
            properties
                .push(Property::sometimes("a read is confirmed while the leader lags", is_read));
        }
        if self.crashes > 0 {
            let is_lost = |_: &Self, state: &State| state.crashes > 0;
            properties.push(Property::sometimes("power is lost with a write in flight", is_lost));
        }
        properties
    }
}

/// Returns whether a message can never affect its receiver and may be pruned: a response to a request that is no longer
/// outstanding, or a vote request from a past term.
fn is_obsolete(message: &Message, receiver: &Member) -> bool {
    let status = receiver.core.status();
    let answers = match message.body {
        MessageBody::VoteResponse { .. } => status.role != Role::Candidate,
        MessageBody::AppendAccepted { .. } | MessageBody::HeartbeatResponse { .. } => {
            status.role != Role::Leader
        }
        MessageBody::Vote { .. } => false,
        _ => return false,
    };
    message.term < status.term || (message.term == status.term && answers)
}

fn leads(state: &State, term: Term) -> bool {
    let mut all = state.cluster.members.values().map(|member| member.core.status());
    all.any(|status| status.role == Role::Leader && status.term == term)
}

fn commits_first(state: &State) -> bool {
    let commit = |id| state.cluster.members[&id].core.status().commit;
    leads(state, 1) && commit(2).max(commit(3)) > commit(1)
}

fn applies(state: &State) -> bool {
    state.cluster.members.values().any(|member| member.applied() > 0)
}

const ELECTIONS: Limits = Limits {
    terms: 2,
    proposals: 0,
    crashes: 0,
    reads: 0,
    follower_commit: false,
    candidates: [1, 2],
};
const FOLLOWER_COMMIT: Limits = Limits { proposals: 1, follower_commit: true, ..ELECTIONS };

#[test]
fn every_order_of_a_follower_commit_and_a_read_is_safe() {
    Limits { terms: 1, reads: 1, ..FOLLOWER_COMMIT }
        .checker()
        .spawn_bfs()
        .join()
        .assert_properties();
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn every_order_of_a_follower_commit_and_an_election_is_safe() {
    Limits { candidates: [2, 2], ..FOLLOWER_COMMIT }
        .checker()
        .threads(2)
        .spawn_bfs()
        .join()
        .assert_properties();
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn with_follower_commit_a_read_an_election_and_power_loss_the_first_states_are_safe() {
    let limits = Limits { reads: 1, crashes: 1, ..FOLLOWER_COMMIT };
    limits.checker().threads(2).target_state_count(300_000).spawn_bfs().join().assert_properties();
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn every_order_of_two_elections_and_their_first_entries_is_safe() {
    let checker = ELECTIONS.checker().threads(2).spawn_bfs().join();
    checker.assert_properties();
    let states = checker.unique_state_count();
    assert!(states > 40_000, "only {states} states explored, expected more than 40,000");
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn with_power_loss_and_proposals_the_first_hundred_thousand_states_are_safe() {
    let bounds = Limits { proposals: 1, crashes: 1, ..ELECTIONS };
    let checker = bounds.checker().threads(2).target_state_count(100_000).spawn_bfs().join();
    checker.assert_properties();
}
