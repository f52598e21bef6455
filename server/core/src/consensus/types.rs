//! Inputs and outputs of the Raft core: entries, hard state, `Ready` and configuration. Messages are in `message`.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use super::message::{Message, MessageBody};
pub use super::recovery::{SafetyViolation, Stored};

/// A member's Raft ID. Never 0.
pub type NodeId = u64;
/// A Raft term. Terms start at 1; 0 means that there has been no election yet.
pub type Term = u64;
/// A log index. Indexes start at 1; 0 is the position before the first entry.
pub type Index = u64;

/// A Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Term of the leader that created the entry.
    pub term: Term,
    /// Position of the entry in the log.
    pub index: Index,
    /// Content of the entry.
    pub payload: Payload,
}

/// Content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op: a new leader's first entry (Raft paper §8), or the barrier entry of joint consensus (see `joint`).
    Empty,
    /// A state machine command.
    Command(Bytes),
    /// A membership change.
    Membership {
        /// The new membership. Boxed so that it does not enlarge every entry.
        membership: Box<Membership>,
        /// The command that requested the change. Empty in the entry that leaves joint consensus.
        command: Bytes,
    },
}

/// Raft state that is persisted along with the log entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// Latest term this member has seen.
    pub term: Term,
    /// Candidate this member voted for in `term`, or 0 if it has not voted.
    pub vote: NodeId,
    /// Highest index known to be committed.
    pub commit: Index,
}

impl Entry {
    /// Returns the approximate size of the entry in a message, in bytes.
    pub fn size(&self) -> usize {
        let payload = match &self.payload {
            Payload::Empty => 0,
            Payload::Command(command) => command.len(),
            Payload::Membership { membership, command } => {
                8 * membership.everyone().len() + command.len()
            }
        };
        payload + 16
    }

    /// Returns the approximate size of the entry in memory, in bytes.
    pub fn held_bytes(&self) -> usize {
        size_of::<Entry>() + self.size()
    }
}

impl Payload {
    /// Returns the payload's CRC32C, which the simulator uses to compare entries across members.
    pub fn crc(&self) -> u32 {
        match self {
            Self::Empty => 0,
            Self::Command(command) => crc32c::crc32c(command),
            Self::Membership { membership, command } => {
                let Membership { voters, outgoing, learners } = &**membership;
                let ids = [voters, outgoing, learners].into_iter().flatten();
                ids.fold(crc32c::crc32c(command), |crc, id| {
                    crc32c::crc32c_append(crc, &id.to_le_bytes())
                })
            }
        }
    }
}

/// The cluster's voters and learners. The membership is joint (Raft paper §6) while `outgoing` is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// IDs of the voters, sorted. During joint consensus, those of the new configuration.
    pub voters: Vec<NodeId>,
    /// IDs of the old configuration's voters during joint consensus, sorted. Otherwise empty.
    pub outgoing: Vec<NodeId>,
    /// IDs of the learners, which receive entries but do not count towards a quorum, sorted.
    pub learners: Vec<NodeId>,
}

/// Snapshot metadata: identifies the state after applying every entry up to `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SnapshotMark {
    /// Index of the last entry that the snapshot includes.
    pub index: Index,
    /// Term of the entry at `index`.
    pub term: Term,
    /// Membership as of `index`.
    pub membership: Membership,
}

/// Identifies an [`AppendBatch`], so that storage can report to the core when the batch is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AppendToken(pub u64);

/// A batch of Raft state for storage to persist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppendBatch {
    /// Token to pass to `Core::persisted` once the whole batch is durable. Batches must be persisted in token order.
    pub token: AppendToken,
    /// The new hard state, if it changed.
    pub hard_state: Option<HardState>,
    /// Entries to append. Existing entries at or after the first one's index are truncated.
    pub entries: Vec<Entry>,
    /// An installed snapshot that replaces the whole log, if any. `entries` follow the snapshot.
    pub snapshot: Option<SnapshotMark>,
}

/// Work that the Raft core hands to the event loop, like `Ready` in etcd's `raft` library.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ready {
    /// Messages that can be sent immediately, including those released by `Core::persisted`.
    pub messages: Vec<Message>,
    /// A batch to persist asynchronously.
    pub append: Option<AppendBatch>,
    /// Entries to apply, in order. They are committed and locally durable.
    pub committed: Vec<Entry>,
    /// Reads with a confirmed read index. Serve each once its `index` is applied.
    pub reads: Vec<ReadState>,
    /// Contexts of reads that will get no read index, for example because leadership was lost or there is no leader.
    /// Retry each with a new context.
    pub dropped_reads: Vec<Bytes>,
    /// The new status, if the role, term or leader changed.
    pub status: Option<Status>,
    /// Followers that need a snapshot because the entries they lack have been compacted.
    pub snapshots_to: Vec<NodeId>,
    /// A safety violation. If set, the log can no longer be trusted and the event loop must stop the member.
    pub broken: Option<SafetyViolation>,
}

/// A linearizable read whose read index has been confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReadState {
    /// The context that the caller passed to `Core::read_index`.
    pub context: Bytes,
    /// The read index. The read may be served once this index is applied.
    pub index: Index,
}

/// A member's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Replicates a leader's log, or waits for a leader.
    Follower,
    /// Runs a pre-vote to find out whether it would win an election (Raft thesis §9.6).
    PreCandidate,
    /// Requests votes in an election.
    Candidate,
    /// Accepts proposals and replicates the log.
    Leader,
}

/// What a member stores and serves, apart from whether it votes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MemberKind {
    /// Stores the keys and serves clients.
    #[default]
    Data,
    /// A voter that keeps the log, but stores no keys and serves no clients.
    Arbiter,
    /// A learner that is never promoted.
    ReadReplica,
}

/// How much of the committed log is durable on the data members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Held {
    /// The index up to which every data member holds the log.
    pub by_all: Index,
    /// The highest committed index that two voting data members hold, or the only one.
    pub by_two: Index,
}

/// A member's role, term, leader and commit index at one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Current role.
    pub role: Role,
    /// Current term.
    pub term: Term,
    /// ID of the current leader, or 0 if unknown.
    pub leader: NodeId,
    /// Commit index.
    pub commit: Index,
}

/// Configuration of a Raft core.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's ID.
    pub id: NodeId,
    /// Minimum election timeout, in ticks. Randomized timeouts are at least this value and less than twice it.
    pub election_timeout_ticks: u32,
    /// Heartbeat interval, in ticks.
    pub heartbeat_ticks: u32,
    /// Maximum size of the entries in one append, in bytes. A single larger entry is still sent, alone.
    pub append_bytes_max: usize,
    /// Maximum number of appends in flight to one follower.
    pub inflight_max: usize,
    /// Limit on the entries in flight to one follower, in bytes. Replication pauses once it is reached.
    pub inflight_bytes_max: usize,
    /// Seed for the randomized election timeouts, taken from the platform's entropy source.
    pub seed: u64,
}
