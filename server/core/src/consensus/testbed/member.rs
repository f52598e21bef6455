//! A member of the test cluster: a Raft core, a simulated disk with writes in flight, and a state machine.

use std::collections::VecDeque;

use crate::consensus::{
    AppendBatch, Config, Core, Entry, HardState, Index, MemberKind, Membership, Message,
    MessageBody, NodeId, Payload, SnapshotMark, Stored, Term,
};
use crate::probe::{Fact, fact};

/// Tells the simulator whose events follow, because all members share one task.
pub(super) fn announce(id: NodeId) {
    fact(Fact::Other { what: "acts", number: id });
}

fn announce_start(id: NodeId) {
    fact(Fact::Other { what: "starts", number: id });
}

/// The durable Raft state of a member, which survives a power loss.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::consensus) struct Disk {
    pub(in crate::consensus) hard_state: HardState,
    pub(in crate::consensus) snapshot: SnapshotMark,
    pub(in crate::consensus) entries: Vec<Entry>,
}

impl Disk {
    /// Persists a batch atomically.
    pub(in crate::consensus) fn write(&mut self, batch: AppendBatch) {
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        if let Some(mark) = batch.snapshot {
            self.snapshot = mark;
            self.entries.clear();
        }
        if let Some(first) = batch.entries.first() {
            assert!(first.index > self.snapshot.index, "batch starts before the first log index");
            let keep = (first.index - self.snapshot.index - 1) as usize;
            assert!(keep <= self.entries.len(), "batch leaves a gap in the log");
            self.entries.truncate(keep);
            self.entries.extend(batch.entries);
        }
    }

    /// Returns the term of the entry at `index`, if it is on disk.
    pub(in crate::consensus) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.snapshot.index {
            return Some(self.snapshot.term);
        }
        let offset = index.checked_sub(self.snapshot.index + 1)?;
        self.entries.get(offset as usize).map(|entry| entry.term)
    }
}

/// A test member. It stands in for the event loop, storage and state machine around a core.
#[derive(Clone, Debug)]
pub(in crate::consensus) struct Member {
    pub(in crate::consensus) config: Config,
    pub(in crate::consensus) core: Core,
    pub(in crate::consensus) is_up: bool,
    pub(in crate::consensus) disk: Disk,
    /// Batches submitted to storage that are not yet durable.
    pub(in crate::consensus) writing: VecDeque<AppendBatch>,
    /// The state machine, modelled as the list of all applied entries.
    pub(in crate::consensus) state: Vec<Entry>,
    /// Number of entries in `state` that are durable.
    pub(in crate::consensus) flushed: usize,
    /// Whether apply progress is withheld from the core, to simulate a stalled state machine.
    pub(in crate::consensus) is_halted: bool,
    /// The kind of each member. If there are any, follower commit is allowed.
    pub(in crate::consensus) kinds: Vec<(NodeId, MemberKind)>,
    /// The initial membership.
    declared: Membership,
}

impl Member {
    pub(in crate::consensus) fn new(config: Config, snapshot: SnapshotMark) -> Self {
        let declared = snapshot.membership.clone();
        let disk = Disk { snapshot, ..Disk::default() };
        announce_start(config.id);
        let core = Core::new(config.clone(), stored(&disk, &[]));
        Self {
            config,
            core,
            is_up: true,
            disk,
            writing: VecDeque::new(),
            state: Vec::new(),
            flushed: 0,
            is_halted: false,
            kinds: Vec::new(),
            declared,
        }
    }

    /// Passes `kinds` to the core, which forgets them at a restart.
    pub(in crate::consensus) fn announce_kinds(&mut self) {
        self.core.allow_follower_commit(!self.kinds.is_empty());
        for &(id, kind) in &self.kinds {
            self.core.set_kind(id, Some(kind));
        }
    }

    /// Returns every membership that the state machine has applied, newest first, ending with the initial one.
    pub(in crate::consensus) fn memberships(&self) -> impl Iterator<Item = &Membership> {
        let changes = self.state.iter().rev().filter_map(|entry| match &entry.payload {
            Payload::Membership { membership, .. } => Some(&**membership),
            _ => None,
        });
        changes.chain([&self.declared])
    }

    /// Returns whether this member has applied its own removal.
    pub(in crate::consensus) fn is_removed(&self) -> bool {
        let is_in = |known: &Membership| known.everyone().contains(&self.config.id);
        !is_in(&self.membership()) && self.memberships().any(is_in)
    }

    /// Returns whether this member has applied its own removal, and the removal used joint consensus.
    pub(in crate::consensus) fn has_left_a_joint_membership(&self) -> bool {
        let mut known = self.memberships();
        let last_in = known.find(|known| known.everyone().contains(&self.config.id));
        last_in.is_some_and(Membership::is_joint) && self.is_removed()
    }

    /// Returns the newest membership that the state machine has applied.
    fn membership(&self) -> Membership {
        self.memberships().next().expect("the initial membership always exists").clone()
    }

    pub(in crate::consensus) fn applied(&self) -> Index {
        self.state.last().map_or(0, |entry| entry.index)
    }

    /// Applies entries in order, skipping those that are already applied.
    pub(in crate::consensus) fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            if entry.index > self.applied() {
                assert_eq!(entry.index, self.applied() + 1, "entries must be applied without gaps");
                self.state.push(entry.clone());
            }
        }
        if !self.is_halted {
            self.core.applied(self.applied());
        }
    }

    /// Makes the oldest in-flight batch durable and returns it.
    pub(in crate::consensus) fn persist(&mut self) -> Option<AppendBatch> {
        let batch = self.writing.pop_front()?;
        self.disk.write(batch.clone());
        self.core.persisted(batch.token);
        Some(batch)
    }

    /// Simulates a power loss: discards all state that is not durable.
    pub(in crate::consensus) fn crash(&mut self) {
        self.is_up = false;
        self.writing.clear();
        self.state.truncate(self.flushed);
    }

    pub(in crate::consensus) fn restart(&mut self) {
        self.is_up = true;
        self.disk.snapshot.membership = self.membership();
        let stored = stored(&self.disk, &self.state);
        // `settle` may have discarded the log. Persist that before the core starts.
        self.disk.snapshot = stored.snapshot.clone();
        self.disk.entries.clone_from(&stored.entries);
        announce_start(self.config.id);
        // A process draws its own seed. With the same one, each start would repeat the first election timeouts.
        self.config.seed = self.config.seed.wrapping_add(1 << 32);
        self.core = Core::new(self.config.clone(), stored);
        self.announce_kinds();
    }

    /// Restarts the member in `term` with the given log entries, none of them committed.
    pub(in crate::consensus) fn boot_with(&mut self, entries: Vec<Entry>, term: Term) {
        self.disk.entries = entries;
        self.disk.hard_state.term = term;
        self.restart();
    }

    /// Makes the state machine durable and compacts the log up to `index`.
    pub(in crate::consensus) fn compact(&mut self, index: Index) {
        self.flushed = self.state.len();
        self.core.compact(index);
        let start = self.core.first_index() - 1;
        // After a snapshot is installed, the on-disk log may not reach `start` yet.
        if let Some(term) = self.disk.term_at(start) {
            self.disk.entries.retain(|entry| entry.index > start);
            self.disk.snapshot.index = start;
            self.disk.snapshot.term = term;
        }
    }

    /// Returns the snapshot message and data that this member would send to `to`.
    pub(in crate::consensus) fn snapshot_for(&self, to: NodeId) -> (Message, Vec<Entry>) {
        let last = self.state.last().expect("a member with a compacted log has applied entries");
        let membership = self.membership();
        let mark = SnapshotMark { index: last.index, term: last.term, membership };
        let (from, term) = (self.config.id, self.core.status().term);
        let body = MessageBody::Snapshot { mark };
        (Message { from, to, term, body }, self.state.clone())
    }

    /// Installs a snapshot durably, unless the local state is newer, and then steps the snapshot message.
    pub(in crate::consensus) fn install(&mut self, message: Message, state: Vec<Entry>) {
        if state.len() > self.state.len() {
            self.state = state;
            self.flushed = self.state.len();
        }
        self.core.step(message);
    }

    /// Returns whether the entry is durable on this member, in either the log or the state machine.
    pub(in crate::consensus) fn holds_durably(&self, index: Index, term: Term) -> bool {
        let in_state = |entry: &&Entry| entry.index == index;
        let state = self.state[..self.flushed].iter().find(in_state).map(|entry| entry.term);
        self.disk.term_at(index).or(state) == Some(term)
    }
}

fn stored(disk: &Disk, state: &[Entry]) -> Stored {
    let (applied, term) = state.last().map_or((0, 0), |entry| (entry.index, entry.term));
    let stored = Stored {
        hard_state: disk.hard_state,
        snapshot: disk.snapshot.clone(),
        entries: disk.entries.clone(),
        applied: 0,
    };
    stored.settle(applied, term).expect("the test disk never loses durable entries")
}
