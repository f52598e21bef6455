//! The etcd harness: runs one plan against a cluster and produces its verdict.
//!
//! It starts the members, drives clients and faults, checks invariants while the run goes on, and passes the recorded
//! history to the checker. With `cfg(madsim)` the members run in [`mettle_world`]; without it they are real processes.

pub mod atlas;
pub mod child;
pub mod client;
#[cfg(madsim)]
pub mod cluster;
pub mod consequences;
pub mod converge;
pub mod custom;
pub mod digest;
pub mod effects;
#[cfg(not(madsim))]
mod endpoints;
pub mod error;
pub mod fault;
pub mod invariant;
pub mod machine;
pub mod observe;
pub mod outcome;
pub mod planner;
pub mod recorder;
pub mod run;
pub mod run_context;
pub mod sabotage;
pub mod seen;
pub mod system;
pub mod target;
pub mod traffic;
pub mod workload;

#[cfg(madsim)]
pub use mettle_world::environment;
pub use mettle_world::{clock, disk, host, member, net, stream, trace};
