//! A cluster of Raft cores without a runtime, for the unit tests and for the simulator's `raft_core`.
//!
//! | module | purpose |
//! |---|---|
//! | `cluster`, `member` | the network, the disks and the state machines |
//! | `safety_checker` | Raft's safety properties |
//! | `run` | events, and the recovery after them |
//! | `timed` | progress and stability while a minority fails |
//! | `case` | draws all of these from a seed |
//!
//! A violation is a panic.
#![cfg_attr(not(test), allow(dead_code, reason = "the unit tests use the rest"))]

mod case;
pub(super) mod cluster;
pub(super) mod member;
pub(super) mod render;
pub(super) mod run;
pub(super) mod safety_checker;
mod timed;

pub use case::Case;
