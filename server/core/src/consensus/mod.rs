//! Raft consensus: replicates one log of commands across the cluster and tolerates the failure of a minority.
//!
//! The design follows etcd's `raft` library. [`Core`] is a deterministic state machine without I/O: it never blocks,
//! reads no clock, and touches neither disk nor network. The event loop (`node`) feeds it events and carries out the
//! work it returns. See `docs/design/raft.md`.
//!
//! Throughout this module, "Raft paper" is Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm"
//! (extended version), and "Raft thesis" is Ongaro, "Consensus: Bridging Theory and Practice".
//!
//! # Protocol
//!
//! Each *term* has at most one *leader*. The leader appends commands to its log and replicates them to its followers.
//! An entry is *committed* once it is durable on a quorum: every later leader has it, and every member applies it.
//!
//! **Elections** (paper §5.2). When its randomized election timeout expires, a follower first runs a *pre-vote*
//! (thesis §9.6), which changes no term or vote. Only if it wins does it increment its term and request votes. A voter
//! grants one vote per term, only to a log at least as up to date as its own (paper §5.4.1), and none while its leader
//! is alive (thesis §4.2.3), so a member that returns from a partition does not disrupt the cluster. A leader steps
//! down after an election timeout without contact to a quorum (*check-quorum*, thesis §6.2), or if its disk stalls
//! while a quorum makes progress.
//!
//! **Replication** (paper §5.3). An append carries the index and term of the preceding entry. A follower without that
//! entry rejects the append, with a hint that lets the leader skip whole terms. Conflicting entries are truncated.
//! Once the logs match, appends are pipelined up to a window. A follower that needs compacted entries gets a snapshot
//! (paper §7).
//!
//! **Reads** (thesis §6.4). A linearizable read writes no entry. The leader records its commit index and confirms its
//! leadership with a round of heartbeats; the read is served once that index is applied. A follower requests the read
//! index from the leader and serves the read itself.
//!
//! **Membership** (thesis §4.1). A log entry adds, promotes or removes one member at a time (`membership`). A change
//! of several voters uses joint consensus (paper §6), which requires both the old and the new majority (`joint`).
//!
//! **Extensions.** Among three voters, a follower commits an entry that is durable on its own disk and the leader's
//! (`follower_commit`). A voter without keys leads only to hand its log to a data member (`arbiter`).
//!
//! # Contract with the event loop
//!
//! Call [`Core::tick`], [`Core::step`], [`Core::propose`] and [`Core::read_index`] as events occur. While
//! [`Core::has_ready`] is true, take a [`Ready`] and:
//!
//! 1. Send `messages`. They need not wait for `append` to become durable.
//! 2. Submit `append` to storage, in order; several batches may be in flight. When one is durable, call
//!    [`Core::persisted`], which releases the messages that were waiting for it.
//! 3. Apply `committed` in order, and report progress with [`Core::applied`].
//! 4. Serve each of `reads` once its index is applied. Retry `dropped_reads` with a new context, and also a read
//!    whose index is still uncommitted when the leader changes.
//! 5. Send a snapshot to each of `snapshots_to`, and report the result with [`Core::snapshot_sent`]. Install a
//!    received snapshot and make it durable before stepping its message.
//! 6. Stop the member if `broken` is set.
//!
//! At startup, [`Stored::settle`] reconciles the log with the state machine and rejects inconsistent storage.
//!
//! # Invariants
//!
//! - A term has at most one leader, and that leader has every entry committed in earlier terms.
//! - A granted vote or an append acknowledgement is sent only after the vote or the entries are durable. A leader
//!   counts itself towards a quorum only up to its own durable index.
//! - A vote request is sent only after the log it describes is durable.
//! - Only entries of the leader's own term are committed by counting replicas; earlier entries commit with them
//!   (paper §5.4.2).
//! - `committed` yields each entry once, in order, and only after it is locally durable.
//! - A committed entry is never truncated. The member stops instead.
//! - A read is confirmed only by a heartbeat round that started after the read was requested, in the same term, on a
//!   leader that has committed an entry of that term.
//!
//! # Deliberately not implemented
//!
//! Lease-based reads, and limits on uncommitted entries (the event loop applies backpressure).

pub mod types;

mod message;
mod message_trace;
mod recovery;

mod core;
mod step;

mod election;
mod quorum;
mod random;

mod arbiter;
mod follower_commit;
mod joint;
mod kind_rules;
mod log;
mod membership;
mod progress;
mod replication;
mod snapshot;
mod stall;
mod transfer;

mod read_index;
mod ready;

mod invariants;
mod status_report;

pub use self::core::{Core, ProposeError};
pub use self::kind_rules::{KindRules, OriginSource};
pub use self::membership::MembershipChange;
pub use self::transfer::TransferError;
pub use self::types::*;
pub use progress::INFLIGHT_BYTES_MAX;

#[cfg(any(test, madsim))]
#[doc(hidden)]
pub mod testbed;
#[cfg(test)]
mod tests;
