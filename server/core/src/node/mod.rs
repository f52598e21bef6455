//! Drives the pure Raft core: an event loop steps it and carries out the I/O that it requests.
//!
//! # Parts
//!
//! | part | owns |
//! |---|---|
//! | [`storage`] | the WAL writer, the applier, log truncation, incoming snapshots, defragmentation |
//! | [`integrity`] | scrubbing, state digests, repairs, and detection of stale or diverged data directories |
//! | [`membership`] | bootstrap, membership changes, learner promotion, rejoins |
//! | [`lease`] | the deadlines of leases |
//! | `flow` | the limits on proposals and entries in flight |
//!
//! # Write path
//!
//! `api` calls [`Handle::propose`], which sends the command as an [`Event`](event::Event) to the [`event_loop`]. The
//! loop proposes it to the core, and the core returns a `Ready`:
//!
//! 1. Outgoing messages go to `peer`. Its outboxes are bounded and drop messages when full; Raft tolerates the loss.
//! 2. New entries go to the [WAL writer](storage::wal_writer), a separate task, so that the loop never waits for the
//!    disk. Once they are durable, an event tells the core, which releases the messages that depended on them.
//! 3. Committed entries go to the [applier](storage::applier), also a separate task. Its results come back as an event,
//!    and [`proposals`] routes them to the waiting callers.
//!
//! # Read path
//!
//! [`Handle::read_index`] joins the next `ReadIndex` round ([`reads`]), which starts after the read has arrived. A
//! round that gets no response is retried, each time with a new context (planted bug R17, taken from etcd, reuses one).
//!
//! # Invariants
//! - The loop awaits only its inbox and its tick.
//! - The log is never truncated past the applied index of the last durable commit of the state file.
//! - Every storage error is [`Fatal`], except for a corrupt record that is repaired online.
//! - The member stops when any of its tasks dies ([`Tasks`]), so it never runs partially.

mod context;
pub mod event;
pub mod event_loop;
mod fatal;
pub mod flow;
pub mod handle;
pub mod integrity;
pub mod lease;
pub mod membership;
pub mod metrics;
pub mod proposals;
pub mod reads;
mod shutdown;
pub mod storage;
mod tasks;
mod timeout_window;
pub mod wait_reasons;
pub mod watch_sync;

pub use event::NodeError;
pub use fatal::{Fatal, Loss};
pub use flow::inbox_budget::BudgetedInbox;
pub use handle::{Handle, Member, NodeStatus};
pub use integrity::corruption_reports::CorruptionReports;
pub use tasks::Tasks;
