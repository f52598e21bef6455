//! The parts of `mettled` that every write passes through: Raft, the WAL, the store, watches and the peer protocol.
//!
//! This crate exists only for `mettle-server`. It is apart so that the simulated build can
//! optimise it alone. For the same reason its busy tasks are boxed here: a future is compiled in the crate that boxes
//! it.
#![doc(hidden)]

pub mod apply;
pub mod auth;
pub mod command;
pub mod config;
pub mod consensus;
mod encoding;
pub mod histogram;
pub mod identity;
pub mod limits;
pub mod listener;
pub mod meters;
pub mod mvcc;
pub mod node;
pub mod peer;
pub mod platform;
pub mod probe;
pub mod remedy;
pub mod transport;
pub mod wal;
pub mod watch;
pub mod wire;
