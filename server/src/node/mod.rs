//! Drives the pure Raft core: an event loop steps it and carries out the I/O that it requests.
//!
//! # Write path
//!
//! `api` calls [`Handle::propose`], which sends the command as an [`Event`](event::Event) to the [`event_loop`]. The
//! loop proposes it to the core, and the core returns a `Ready`:
//!
//! 1. Outgoing messages go to `peer`. Its outboxes are bounded and drop messages when full; Raft tolerates the loss.
//! 2. New entries go to the WAL [`writer`], a separate task, so that the loop never waits for the disk. Once they are
//!    durable, an event returns their token, and the core releases the messages that depended on them.
//! 3. Committed entries go to the [`applier`], also a separate task. Its results come back as an event, and
//!    [`proposals`] routes them to the waiting callers.
//!
//! # Read path
//!
//! [`Handle::read_index`] joins the next `ReadIndex` round ([`reads`]), which starts after the read has arrived. A
//! round that gets no response is retried, each time with a new context (planted bug R17, taken from etcd, reuses one).
//!
//! # Invariants
//! - The loop awaits only its inbox and its tick.
//! - The log is never truncated past the applied index of the last durable commit of the state file.
//! - Every storage error is [`Fatal`], except for a corrupt record that is repaired online ([`findings`]).
//! - The member stops when any of its tasks dies ([`Tasks`]), so it never runs partially.

mod admissions;
mod audit;
mod backlog;
pub mod ballast;
pub mod ballasted;
mod checks;
pub mod compactor;
mod connections;
mod cutting;
pub mod declared;
mod defragment;
mod entrance;
mod fatal;
mod findings;
mod gathered;
mod held;
mod intake;
pub(crate) mod mend;

pub mod event;

pub mod applier;
pub mod bootstrap;
pub mod event_loop;
pub mod handle;
pub mod lessor;
pub(crate) mod members_file;
pub(crate) mod met_file;
pub mod metrics;
pub(crate) mod pace;
mod promoter;
pub mod proposals;
pub mod reads;
pub mod repairs;
mod rereading;
pub mod scrub;
pub mod snapshot;
mod stopping;
mod storing;
mod sweeper;
mod tasks;
pub(crate) mod waiting;
pub mod watchers;
mod whole_file;
pub mod writer;

pub(crate) use entrance::Entrance;
pub use event::NodeError;
pub use fatal::{Fatal, Loss};
pub(crate) use findings::Findings;
pub use handle::{Handle, Member, NodeStatus};
pub(crate) use tasks::Tasks;
