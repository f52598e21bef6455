//! The Raft state machine of one member: its state, construction, ticks and status.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::arbiter::Arbiter;
use super::log::{EntryId, Log};
use super::message_trace::trace_sent;
use super::progress::Progress;
use super::random::Random;
use super::read_index::Reads;
use super::ready::Outbox;
use super::stall::Stall;
use super::transfer::Transfer;
use super::types::{
    Config, Index, MemberKind, Membership, Message, MessageBody, NodeId, Role, Status, Stored, Term,
};
use crate::planted;
use crate::probe::{RaftEvent, raft_event};

/// Responses received in an election so far: whether each member granted its vote.
pub(super) type Votes = BTreeMap<NodeId, bool>;

/// A member's role, with the state that only this role has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum RoleState {
    Follower,
    PreCandidate {
        votes: Votes,
        /// Votes from this member's timed-out candidacy in the current term. Voters with slow disks respond late, and
        /// their votes can still win the term.
        late: Option<Votes>,
    },
    Candidate {
        votes: Votes,
        transfer: bool,
    },
    Leader(Leader),
}

impl RoleState {
    /// Returns the leader state. Panics if this member is not the leader.
    pub(super) fn expect_leader(&mut self) -> &mut Leader {
        match self {
            RoleState::Leader(leader) => leader,
            other => panic!("expected the leader role, but the role is {other:?}"),
        }
    }
}

/// Volatile state that only a leader has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    /// Replication progress of every other member. Responses from members without an entry here are ignored.
    pub(super) progress: BTreeMap<NodeId, Progress>,
    /// `ReadIndex` requests that await confirmation.
    pub(super) reads: Reads,
    /// Index of the first entry of this leader's term. Committing it commits all earlier entries.
    pub(super) first_index: Index,
    /// Highest index that this leader has announced as durable, and that a follower may therefore have committed.
    pub(super) announced: Index,
    /// Whether there are new entries or a higher commit index to send to followers.
    pub(super) needs_broadcast: bool,
    /// The leadership transfer in progress, if any.
    pub(super) transfer: Option<Transfer>,
    /// Index that must be applied before the next membership change is accepted.
    pub(super) changes_after: Index,
    /// Removed members that have not yet been sent the commit of their removal. They stay in `progress` until then.
    pub(super) leaving: BTreeSet<NodeId>,
    /// Whether this leader must give up leadership because leaving joint consensus removed it from the voters.
    pub(super) is_retiring: bool,
}

/// Reason why a proposal was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This member knows of no leader.
    #[error("no leader")]
    NoLeader,
    /// A leadership transfer is in progress. Retry once it has finished.
    #[error("leadership transfer in progress")]
    HandingOver,
    /// This member is not the leader, or a membership change or leadership transfer is in progress.
    #[error("the membership cannot be changed now")]
    Changing,
}

/// The Raft state machine of one member. Feed it events, then carry out the work that [`ready`](Core::ready) returns.
#[derive(Clone, Debug)]
pub struct Core {
    pub(super) config: Config,
    pub(super) membership: Membership,
    /// Index of the entry that introduced `membership`, or 0 if the member started with it.
    pub(super) membership_at: Index,
    pub(super) term: Term,
    pub(super) vote: NodeId,
    pub(super) leader: NodeId,
    pub(super) role_state: RoleState,
    pub(super) log: Log,
    pub(super) outbox: Outbox,
    /// Reads forwarded to the leader: the age of each in ticks, by context.
    pub(super) forwarded: BTreeMap<Bytes, u32>,
    /// Ticks since the last message from the leader. On a leader, ticks since the last quorum check.
    pub(super) election_elapsed_ticks: u32,
    /// Ticks since heartbeats were last sent or, on a candidate, since vote requests were last sent.
    pub(super) heartbeat_elapsed_ticks: u32,
    /// Current election timeout, in ticks. Redrawn whenever the election timer is reset.
    pub(super) randomized_timeout_ticks: u32,
    pub(super) random: Random,
    /// Last term in which this member yielded an election to another pre-candidate.
    pub(super) yielded_in_term: Option<Term>,
    /// State for detecting a stalled disk or a stalled apply loop.
    pub(super) stall: Stall,
    /// The kinds of this member and of the peers that have announced theirs.
    pub(super) kinds: BTreeMap<NodeId, MemberKind>,
    pub(super) arbiter: Arbiter,
    pub(super) allows_follower_commit: bool,
    /// The index up to which a leader has announced its log as durable, with that leader's term.
    pub(super) leader_durable: Option<EntryId>,
    /// Number of invariant checks so far, used to schedule the expensive ones.
    pub(super) events_checked: u32,
}

impl Core {
    /// Creates a core from the state recovered from storage. Applying resumes after `stored.applied`.
    ///
    /// `stored` must come from [`Stored::settle`]; otherwise this function may panic.
    pub fn new(config: Config, stored: Stored) -> Self {
        assert!(config.id != 0, "member ID must not be 0");
        assert!(
            0 < config.heartbeat_ticks && config.heartbeat_ticks < config.election_timeout_ticks,
            "heartbeat interval ({} ticks) must be positive and below the election timeout ({} ticks)",
            config.heartbeat_ticks,
            config.election_timeout_ticks,
        );
        let hard_state = stored.hard_state;
        let mut core = Self {
            membership: stored.snapshot.membership.clone(),
            membership_at: 0,
            term: hard_state.term,
            vote: hard_state.vote,
            leader: 0,
            role_state: RoleState::Follower,
            outbox: Outbox::new(hard_state),
            log: Log::new(stored),
            forwarded: BTreeMap::new(),
            election_elapsed_ticks: 0,
            heartbeat_elapsed_ticks: 0,
            randomized_timeout_ticks: 0,
            random: Random::new(config.seed, config.id),
            yielded_in_term: None,
            stall: Stall::default(),
            kinds: BTreeMap::new(),
            arbiter: Arbiter::default(),
            allows_follower_commit: false,
            leader_durable: None,
            events_checked: 0,
            config,
        };
        // A membership change takes effect on commit, so use one that is committed but not yet applied.
        if let Some(membership) = core.log.committed_membership() {
            core.membership = membership.clone();
        }
        core.join();
        core.reset_election_timer();
        core
    }

    /// Counts time that passed before this core was created towards its first election.
    pub fn advance_election_timer(&mut self, ticks: u32) {
        self.election_elapsed_ticks = ticks.min(self.config.election_timeout_ticks - 1);
    }

    /// Advances the logical clock by one tick, which drives elections, heartbeats and stall detection.
    pub fn tick(&mut self) {
        raft_event(|| RaftEvent::Tick(self.own()));
        self.election_elapsed_ticks += 1;
        self.age_forwarded_reads();
        self.check_disk_stall();
        self.check_apply_stall();
        self.heartbeat_elapsed_ticks += 1;
        let is_heartbeat_due = self.heartbeat_elapsed_ticks >= self.config.heartbeat_ticks;
        if is_heartbeat_due {
            self.heartbeat_elapsed_ticks = 0;
        }
        if matches!(self.role_state, RoleState::Leader(_)) {
            if self.election_elapsed_ticks >= self.config.election_timeout_ticks {
                self.election_elapsed_ticks = 0;
                self.check_quorum();
            }
            self.age_transfer();
            self.retire();
            self.leave_joint();
            self.hand_over_as_arbiter();
            if is_heartbeat_due {
                self.send_heartbeats();
                self.send_held();
                self.send_timeout_now();
            }
        } else if self.election_elapsed_ticks
            >= self.randomized_timeout_ticks + self.stall.extension_ticks + self.deferral_ticks()
            && !self.storage_hangs()
            && !self.is_vote_in_flight()
        {
            self.campaign();
        } else if is_heartbeat_due {
            self.request_votes();
        }
        self.check_after_event();
    }

    /// Queues a message to be sent without waiting for storage.
    pub(super) fn send(&mut self, to: NodeId, body: MessageBody) {
        self.send_in_term(to, self.term, body);
    }

    /// Queues a message like `send`, but with an explicit term. Pre-votes carry a term that is not the sender's.
    pub(super) fn send_in_term(&mut self, to: NodeId, term: Term, body: MessageBody) {
        self.outbox.messages.push(trace_sent(Message { from: self.config.id, to, term, body }));
    }

    /// Queues a message to be sent once this member's current hard state and log are durable.
    pub(super) fn send_when_durable(&mut self, to: NodeId, body: MessageBody) {
        let message = trace_sent(Message { from: self.config.id, to, term: self.term, body });
        // Bug: votes without waiting for the fsync.
        if planted!("vote_not_persisted")
            && matches!(message.body, MessageBody::VoteResponse { .. })
        {
            return self.release(message);
        }
        // Bug: acknowledges entries without waiting for the fsync.
        if planted!("follower_acks_before_durable")
            && matches!(message.body, MessageBody::AppendAccepted { .. })
        {
            return self.release(message);
        }
        self.outbox.deferred.push(message);
    }

    /// Returns this member's current role.
    pub fn role(&self) -> Role {
        match self.role_state {
            RoleState::Follower => Role::Follower,
            RoleState::PreCandidate { .. } => Role::PreCandidate,
            RoleState::Candidate { .. } => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Returns the current role, term, leader and commit index.
    pub fn status(&self) -> Status {
        let (role, commit) = (self.role(), self.log.commit());
        Status { role, term: self.term, leader: self.leader, commit }
    }

    /// Returns the membership currently in effect on this member.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the first index of the in-memory log.
    pub(crate) fn first_index(&self) -> Index {
        self.log.first_index()
    }

    /// Returns the last index of the log, including entries that are not yet durable.
    pub fn last_index(&self) -> Index {
        self.log.last_index()
    }

    /// Returns the term of the entry at `index`, or `None` if `index` is outside the in-memory log.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term_at(index)
    }
}
