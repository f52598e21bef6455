//! Test cluster of Raft cores, whose network and disks the test advances explicitly. It records a text trace.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use bytes::Bytes;

use super::member::{Member, announce};
use super::render;
use super::safety_checker::SafetyChecker;
use crate::consensus::{
    Config, Core, Entry, Index, MemberKind, Membership, Message, MessageBody, NodeId, Role,
    SnapshotMark,
};

/// A message in flight. For a snapshot message, `state` holds the snapshot's data.
#[derive(Clone, Debug)]
pub(in crate::consensus) struct Packet {
    pub(in crate::consensus) message: Message,
    pub(in crate::consensus) state: Option<Vec<Entry>>,
}

/// Configuration of a test cluster.
#[derive(Clone, Debug)]
pub(in crate::consensus) struct Setup {
    pub(in crate::consensus) voters: u64,
    pub(in crate::consensus) learners: u64,
    /// Number of members that are running but have not been added to the cluster yet.
    pub(in crate::consensus) spares: u64,
    pub(in crate::consensus) append_bytes_max: usize,
    pub(in crate::consensus) inflight_max: usize,
    pub(in crate::consensus) seed: u64,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            voters: 3,
            learners: 0,
            spares: 0,
            append_bytes_max: 1 << 20,
            inflight_max: 16,
            seed: 1,
        }
    }
}

/// A cluster of Raft cores with a simulated network, simulated disks and a safety checker.
#[derive(Clone)]
pub(in crate::consensus) struct Cluster {
    pub(in crate::consensus) members: BTreeMap<NodeId, Member>,
    /// Messages in flight, in the order they were sent.
    pub(in crate::consensus) wire: Vec<Packet>,
    /// Directed links (from, to) that drop all messages.
    pub(in crate::consensus) cut: BTreeSet<(NodeId, NodeId)>,
    /// Members whose disks complete a batch only on an explicit call to `persist`.
    pub(in crate::consensus) slow: BTreeSet<NodeId>,
    pub(in crate::consensus) watchman: SafetyChecker,
    /// Text trace of the run, one event per line.
    pub(in crate::consensus) trace: String,
    /// Whether messages and writes are traced, which takes most of the time.
    pub(in crate::consensus) is_traced: bool,
}

pub(in crate::consensus) const ELECTION_TIMEOUT_TICKS: u32 = 10;

impl Cluster {
    pub(in crate::consensus) fn new(setup: &Setup) -> Self {
        let voters: Vec<NodeId> = (1..=setup.voters).collect();
        let learners: Vec<NodeId> = (setup.voters + 1..=setup.voters + setup.learners).collect();
        let declared = setup.voters + setup.learners;
        let membership = Membership { voters, outgoing: Vec::new(), learners };
        let member = |id: NodeId| {
            let config = Config {
                id,
                election_timeout_ticks: ELECTION_TIMEOUT_TICKS,
                heartbeat_ticks: 1,
                append_bytes_max: setup.append_bytes_max,
                inflight_max: setup.inflight_max,
                inflight_bytes_max: crate::consensus::INFLIGHT_BYTES_MAX,
                seed: setup.seed,
            };
            let membership =
                if id <= declared { membership.clone() } else { Membership::default() };
            (id, Member::new(config, SnapshotMark { index: 0, term: 0, membership }))
        };
        Self {
            members: (1..=declared + setup.spares).map(member).collect(),
            wire: Vec::new(),
            cut: BTreeSet::new(),
            slow: BTreeSet::new(),
            watchman: SafetyChecker::default(),
            trace: String::new(),
            is_traced: true,
        }
    }

    /// Tells each member the kinds of all members, and allows follower commit.
    pub(in crate::consensus) fn announce_kinds(&mut self, arbiter: Option<NodeId>) {
        let kind = |id| if arbiter == Some(id) { MemberKind::Arbiter } else { MemberKind::Data };
        let kinds: Vec<_> = self.ids().into_iter().map(|id| (id, kind(id))).collect();
        for member in self.members.values_mut() {
            member.kinds.clone_from(&kinds);
            member.announce_kinds();
        }
    }

    pub(in crate::consensus) fn core(&mut self, id: NodeId) -> &mut Core {
        &mut self.member(id).core
    }

    pub(in crate::consensus) fn member(&mut self, id: NodeId) -> &mut Member {
        announce(id);
        self.members.get_mut(&id).expect("member ID exists in the test cluster")
    }

    pub(in crate::consensus) fn ids(&self) -> Vec<NodeId> {
        self.members.keys().copied().collect()
    }

    pub(in crate::consensus) fn leader(&self) -> Option<NodeId> {
        let leads = |member: &&Member| member.is_up && member.core.role() == Role::Leader;
        let newest = |member: &&Member| member.core.status().term;
        self.members.values().filter(leads).max_by_key(newest).map(|member| member.config.id)
    }

    pub(in crate::consensus) fn log_event(&mut self, line: impl AsRef<str>) {
        writeln!(self.trace, "{}", line.as_ref()).expect("writing to a String cannot fail");
    }

    /// Processes one `Ready` of member `id`. Returns whether it had one.
    pub(in crate::consensus) fn ready(&mut self, id: NodeId) -> bool {
        let member = self.members.get_mut(&id).expect("member ID exists in the test cluster");
        if !member.is_up || !member.core.has_ready() {
            return false;
        }
        announce(id);
        let ready = member.core.ready();
        let mut lines = Vec::new();
        let mut note =
            |line: std::fmt::Arguments<'_>| lines.extend(self.is_traced.then(|| line.to_string()));
        if let Some(status) = ready.status {
            let leader = lazy(|| match status.leader {
                0 => "unknown".to_owned(),
                leader => format!("n{leader}"),
            });
            let role = render::role(status.role);
            note(format_args!("n{id} is {role} in term {}, leader {leader}", status.term));
        }
        if let Some(batch) = ready.append {
            note(format_args!("n{id} writes {}", lazy(|| render::batch(&batch))));
            member.writing.push_back(batch);
        }
        if !ready.committed.is_empty() {
            note(format_args!("n{id} applies {}", lazy(|| render::entries(&ready.committed))));
            self.watchman.applied(id, &ready.committed);
            member.apply(&ready.committed);
        }
        for read in ready.reads {
            let context = String::from_utf8_lossy(&read.context);
            note(format_args!("n{id} serves read {context} at index {}", read.index));
            self.watchman.read_confirmed(&read.context, read.index);
        }
        for context in ready.dropped_reads {
            note(format_args!("n{id} drops read {}", String::from_utf8_lossy(&context)));
        }
        if let Some(broken) = ready.broken {
            note(format_args!("n{id} stops: {broken}"));
            self.watchman.broken.push((id, broken));
            member.crash();
        }
        for message in &ready.messages {
            SafetyChecker::sent(member, message);
        }
        let snapshots = ready.snapshots_to.iter().map(|&to| {
            let (message, state) = member.snapshot_for(to);
            Packet { message, state: Some(state) }
        });
        let plain = ready.messages.into_iter().map(|message| Packet { message, state: None });
        let packets: Vec<Packet> = plain.chain(snapshots).collect();
        for line in lines {
            self.log_event(line);
        }
        for packet in packets {
            self.send(packet);
        }
        true
    }

    fn send(&mut self, packet: Packet) {
        let (from, to) = (packet.message.from, packet.message.to);
        let arrives = !self.cut.contains(&(from, to)) && self.members[&to].is_up;
        if self.is_traced {
            self.log_event(render::packet(&packet, arrives));
        }
        if arrives {
            self.wire.push(packet);
        } else {
            self.lost(&packet);
        }
    }

    /// Handles a dropped packet. If it is a snapshot, the sender is notified of the failure.
    pub(in crate::consensus) fn lost(&mut self, packet: &Packet) {
        if packet.state.is_some() {
            self.core(packet.message.from).snapshot_sent(packet.message.to, false);
        }
    }

    /// Delivers one packet.
    pub(in crate::consensus) fn deliver(&mut self, packet: Packet) {
        let (from, to) = (packet.message.from, packet.message.to);
        if !self.members[&to].is_up {
            return self.lost(&packet);
        }
        let member = self.member(to);
        let Packet { message, state } = packet;
        match state {
            // The event loop holds such a proposal back.
            None if member.core.hands_over()
                && matches!(message.body, MessageBody::Propose { .. }) => {}
            None => member.core.step(message),
            Some(state) => {
                member.install(message, state);
                self.core(from).snapshot_sent(to, true);
            }
        }
        self.watch();
    }

    /// Makes the oldest in-flight batch of member `id` durable. Returns whether there was one.
    pub(in crate::consensus) fn persist(&mut self, id: NodeId) -> bool {
        let Some(batch) = self.member(id).persist() else { return false };
        if self.is_traced {
            self.log_event(format!("n{id} persisted batch #{}", batch.token.0));
        }
        self.watch();
        true
    }

    /// Processes `Ready`s, disk writes and messages until the cluster is quiescent.
    pub(in crate::consensus) fn stabilize(&mut self) {
        let mut moved = true;
        while moved {
            moved = false;
            for id in self.ids() {
                while self.ready(id) {
                    moved = true;
                }
                while !self.slow.contains(&id) && self.persist(id) {
                    moved = true;
                }
            }
            for packet in std::mem::take(&mut self.wire) {
                self.deliver(packet);
                moved = true;
            }
            self.watch();
        }
    }

    /// Advances every running member by `ticks` ticks, delivering all messages after each tick.
    pub(in crate::consensus) fn pass(&mut self, ticks: u32) {
        for _ in 0..ticks {
            for id in self.ids() {
                if self.members[&id].is_up {
                    self.core(id).tick();
                }
            }
            self.stabilize();
        }
    }

    /// Requests a read on member `id`, and records the commit index that the read must observe.
    pub(in crate::consensus) fn read(&mut self, id: NodeId, context: &str) {
        let committed = self.members.values().map(|member| member.core.status().commit).max();
        let context = Bytes::copy_from_slice(context.as_bytes());
        self.watchman.read_requested(context.clone(), committed.unwrap_or(0));
        self.core(id).read_index(context);
    }

    /// Partitions the network: drops all messages between different `groups`, in both directions.
    pub(in crate::consensus) fn partition(&mut self, groups: &[Vec<NodeId>]) {
        let group_of = |id| groups.iter().position(|group| group.contains(&id));
        for from in self.ids() {
            for to in self.ids() {
                if group_of(from) != group_of(to) {
                    self.cut.insert((from, to));
                }
            }
        }
        let cut = self.cut.clone();
        self.lose(|message| cut.contains(&(message.from, message.to)));
    }

    pub(in crate::consensus) fn propose(&mut self, id: NodeId, command: &str) -> bool {
        self.core(id).propose(Bytes::copy_from_slice(command.as_bytes())).is_ok()
    }

    /// Returns the entries that member `id` has applied, as text, without no-op entries.
    pub(in crate::consensus) fn commands(&self, id: NodeId) -> Vec<String> {
        let state = &self.members[&id].state;
        state.iter().map(render::entry).filter(|text| !text.ends_with(" -")).collect()
    }

    /// Returns the term of each entry in the in-memory log of member `id`.
    pub(in crate::consensus) fn terms(&self, id: NodeId) -> Vec<u64> {
        let core = &self.members[&id].core;
        let indexes = core.first_index()..=core.last_index();
        indexes.map(|index| core.term_at(index).expect("index is within the log")).collect()
    }

    /// Drops the in-flight messages that match `is_lost`.
    pub(in crate::consensus) fn lose(&mut self, is_lost: impl Fn(&Message) -> bool) {
        for packet in std::mem::take(&mut self.wire) {
            if is_lost(&packet.message) {
                self.lost(&packet);
            } else {
                self.wire.push(packet);
            }
        }
    }

    pub(in crate::consensus) fn watch(&mut self) {
        self.watchman.watch(self.members.values());
    }
}

/// Formats only if it is displayed.
fn lazy(text: impl Fn() -> String) -> impl std::fmt::Display {
    std::fmt::from_fn(move |f| f.write_str(&text()))
}

/// Builds a message for a test to inject.
pub(in crate::consensus) fn message(
    from: NodeId,
    to: NodeId,
    term: u64,
    body: MessageBody,
) -> Message {
    Message { from, to, term, body }
}

/// Returns consecutive entries with the given `terms`, starting at index `first`.
pub(in crate::consensus) fn entries_of(first: Index, terms: &[u64]) -> Vec<Entry> {
    let entry = |(at, &term): (usize, &u64)| Entry {
        term,
        index: first + at as Index,
        payload: crate::consensus::Payload::Command(Bytes::from(format!("t{term}"))),
    };
    terms.iter().enumerate().map(entry).collect()
}
