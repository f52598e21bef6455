//! Test fixture for a single core. The test injects messages, and the disk completes writes instantly or never.

use super::cluster::{ELECTION_TIMEOUT_TICKS, entries_of, message};
use crate::consensus::log::EntryId;
use crate::consensus::{
    Config, Core, Entry, HardState, Index, Membership, Message, MessageBody, NodeId, ReadState,
    Role, SafetyViolation, SnapshotMark, Stored, Term,
};

pub(super) struct Fixture {
    pub(super) core: Core,
    pub(super) applied: Vec<Entry>,
    pub(super) reads: Vec<ReadState>,
    pub(super) snapshots_to: Vec<NodeId>,
    pub(super) broken: Option<SafetyViolation>,
    /// While set, new batches never become durable.
    pub(super) disk_hangs: bool,
}

/// Returns a follower in `term` of a three-member cluster, whose log entries have the given `terms`.
pub(super) fn follower_with(terms: &[Term], term: Term) -> Fixture {
    Fixture::new(3, terms, term)
}

/// Returns an append message whose entries have the given `terms`.
pub(super) fn append(
    prev_index: Index,
    prev_term: Term,
    terms: &[Term],
    commit: Index,
) -> MessageBody {
    let entries = entries_of(prev_index + 1, terms);
    MessageBody::Append { prev_index, prev_term, entries, commit }
}

pub(super) fn accepted(index: Index) -> MessageBody {
    MessageBody::AppendAccepted { index }
}

pub(super) fn heartbeat(commit: Index) -> MessageBody {
    MessageBody::Heartbeat { commit, context: bytes::Bytes::new() }
}

pub(super) fn vote(last_index: Index, last_term: Term) -> MessageBody {
    MessageBody::Vote { last_index, last_term, transfer: false }
}

impl Fixture {
    /// Creates member 1 of a cluster of `voters` voters, in `term`, whose log entries have the given `terms`.
    pub(super) fn new(voters: u64, terms: &[Term], term: Term) -> Self {
        Self::boot(
            1,
            voters,
            1,
            Stored {
                hard_state: HardState { term, ..HardState::default() },
                entries: entries_of(1, terms),
                ..Stored::default()
            },
        )
    }

    pub(super) fn seeded(voters: u64, seed: u64) -> Self {
        Self::boot(1, voters, seed, Stored::default())
    }

    pub(super) fn with_id(id: NodeId, voters: u64, seed: u64) -> Self {
        Self::boot(id, voters, seed, Stored::default())
    }

    fn boot(id: NodeId, voters: u64, seed: u64, mut stored: Stored) -> Self {
        let voters = (1..=voters).collect();
        stored.snapshot.membership = Membership { voters, ..Membership::default() };
        let config = Config {
            id,
            election_timeout_ticks: ELECTION_TIMEOUT_TICKS,
            heartbeat_ticks: 1,
            append_bytes_max: 1 << 20,
            inflight_max: 16,
            inflight_bytes_max: crate::consensus::INFLIGHT_BYTES_MAX,
            seed,
        };
        Self {
            core: Core::new(config, stored),
            applied: Vec::new(),
            reads: Vec::new(),
            snapshots_to: Vec::new(),
            broken: None,
            disk_hangs: false,
        }
    }

    /// Creates the leader of term 1, with its initial no-op entry locally durable.
    pub(super) fn leader(voters: u64) -> Self {
        Self::leader_after(voters, &[], 0)
    }

    /// Creates the leader of `term + 1`, elected with a log whose entries have the given `terms`.
    pub(super) fn leader_after(voters: u64, terms: &[Term], term: Term) -> Self {
        let mut bench = Self::new(voters, terms, term);
        bench.campaign();
        (2..=voters / 2 + 1).for_each(|from| {
            bench.receive(from, term + 1, MessageBody::VoteResponse { granted: true });
        });
        assert_eq!(bench.core.role(), Role::Leader);
        bench
    }

    /// Returns member 1 of a three-member cluster in term 1, once in each of the four roles.
    pub(super) fn in_every_role() -> [(Role, Self); 4] {
        let mut asking = Self::new(3, &[], 1);
        asking.core.campaign();
        let mut candidate = Self::new(3, &[], 0);
        candidate.campaign();
        let all = [Self::new(3, &[], 1), asking, candidate, Self::leader(3)];
        all.map(|bench| (bench.core.role(), bench))
    }

    pub(super) fn term(&self) -> Term {
        self.core.status().term
    }

    /// Returns the term of each log entry.
    pub(super) fn terms(&self) -> Vec<Term> {
        let indexes = self.core.first_index()..=self.core.last_index();
        indexes.map(|index| self.core.term_at(index).expect("index is within the log")).collect()
    }

    /// Delivers a message to the core and returns the messages it sends in response.
    pub(super) fn receive(&mut self, from: NodeId, term: Term, body: MessageBody) -> Vec<Message> {
        self.core.step(message(from, self.core.config.id, term, body));
        self.drain()
    }

    /// Processes every pending `Ready`, persisting instantly unless `disk_hangs`, and returns the messages sent.
    pub(super) fn drain(&mut self) -> Vec<Message> {
        let mut messages = Vec::new();
        while self.core.has_ready() {
            let ready = self.core.ready();
            messages.extend(ready.messages);
            self.core.applied(ready.committed.last().map_or(0, |entry| entry.index));
            self.applied.extend(ready.committed);
            self.reads.extend(ready.reads);
            self.snapshots_to.extend(ready.snapshots_to);
            self.broken = ready.broken;
            if let Some(batch) = ready.append.filter(|_| !self.disk_hangs) {
                self.core.persisted(batch.token);
            }
        }
        messages
    }

    /// Starts an election without a pre-vote, and returns the recipients of the vote requests.
    pub(super) fn campaign(&mut self) -> Vec<NodeId> {
        self.core.become_candidate(false);
        let is_vote = |m: &&Message| matches!(m.body, MessageBody::Vote { .. });
        self.drain().iter().filter(is_vote).map(|m| m.to).collect()
    }

    /// Ticks the core until it sends a pre-vote request, and returns the number of ticks.
    pub(super) fn ticks_until_pre_vote(&mut self) -> u32 {
        for ticks in 1..=4 * ELECTION_TIMEOUT_TICKS {
            self.core.tick();
            let asks = |m: &Message| matches!(m.body, MessageBody::PreVote { .. });
            if self.drain().iter().any(asks) {
                return ticks;
            }
        }
        panic!("no pre-vote request within four election timeouts");
    }

    /// Notifies the core that a snapshot from `from`, ending at entry `last`, has been installed.
    pub(super) fn install(&mut self, from: NodeId, term: Term, last: EntryId) {
        let membership = self.core.membership().clone();
        let mark = SnapshotMark { index: last.index, term: last.term, membership };
        self.receive(from, term, MessageBody::Snapshot { mark });
    }
}
