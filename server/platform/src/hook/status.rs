//! Member status and Raft messages, reported to the simulator for traces.
//!
//! These reports are only built when the run is traced ([`is_watched`]) or the simulator requests member status.

use std::fmt;

use super::HOOK;

/// A member's status between two iterations of its event loop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStatus {
    /// `follower`, `pre-candidate`, `candidate` or `leader`.
    pub role: &'static str,
    /// The current Raft term.
    pub term: u64,
    /// The candidate that the member voted for in this term; 0 if none.
    pub vote: u64,
    /// The leader's member id; 0 if unknown.
    pub leader: u64,
    /// The first index in the Raft log.
    pub first: u64,
    /// The last index in the Raft log.
    pub last: u64,
    /// The last log index that is durable on this member.
    pub durable: u64,
    /// The commit index.
    pub commit: u64,
    /// The applied index.
    pub applied: u64,
    /// Replication progress of each follower; empty unless this member is the leader.
    pub peers: Vec<Follower>,
    /// The store's revision.
    pub revision: i64,
    /// The store's compact revision.
    pub compact_revision: i64,
    /// The number of watchers on this member.
    pub watchers: usize,
    /// Bytes of messages queued for peers.
    pub outbox_bytes: usize,
    /// Bytes of admitted proposals that count against the proposal admission limit.
    pub taken_bytes: usize,
    /// Bytes of entries submitted to the WAL writer and the state machine but not yet processed.
    pub backlog_bytes: usize,
    /// Whether the temporary state file is in use, by an incoming snapshot or by a rewrite of the state file.
    pub is_beside_taken: bool,
}

/// The leader's replication progress for one follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Follower {
    /// The follower's member id.
    pub id: u64,
    /// The follower's match index.
    pub matched: u64,
    /// The number of unacknowledged append messages.
    pub in_flight: usize,
    /// The replication state: `probe`, `replicate` or `snapshot`.
    pub sending: &'static str,
}

/// A Raft message, as reported by its sender or receiver.
pub struct TracedMessage<'a> {
    /// The id of the other member.
    pub peer: u64,
    /// True if the reporting member sent the message, false if it received it.
    pub is_sent: bool,
    /// The message's term.
    pub term: u64,
    /// A human-readable description of the message.
    pub words: &'a dyn fmt::Display,
}

/// Returns whether the simulator is tracing this run.
pub fn is_tracing() -> bool {
    HOOK.get().is_some_and(|hook| hook.is_tracing())
}

/// Reports a Raft message, if the run is traced.
pub fn trace_message(message: &TracedMessage<'_>) {
    if let Some(hook) = HOOK.get().filter(|hook| hook.is_tracing()) {
        hook.trace_message(message);
    }
}

/// Reports the calling member's status, if the simulator requests it.
pub fn report_status(describe: impl FnOnce() -> MemberStatus) {
    if let Some(hook) = HOOK.get().filter(|hook| hook.wants_status()) {
        hook.report_status(describe());
    }
}
