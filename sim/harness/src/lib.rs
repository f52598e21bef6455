//! The etcd harness: runs one plan against a cluster and produces its verdict.
//!
//! It starts the members, drives clients and faults, checks invariants while the run goes on, and passes the recorded
//! history to the checker. With `cfg(madsim)` the members run in [`mettle_world`]; without it they are real processes.
//!
//! This crate has the public API, and everything that calls Mettle's server. The run itself is in the internal crates
//! `mettle-cluster` and `mettle-observe`, which a change to the server therefore does not recompile.

pub mod child;
#[cfg(madsim)]
pub mod cluster;
pub mod converge;
pub mod custom;
pub mod executable;
pub mod fault;
mod forward;
pub mod observe;
pub mod planner;
mod reexports;
pub mod run;
pub mod run_context;
mod server;
pub mod system;
mod targets;

pub use mettle_plans::{fault_budget, target};
#[cfg(madsim)]
pub use mettle_world::environment;
pub use mettle_world::{clock, disk, host, member, net, stream, trace};
pub use reexports::{
    client, digest, effects, error, fault_counters, invariant, limits, machine, outcome, recorder,
    response_coverage, sabotage, traffic, workload,
};

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::fault_budget as atlas;
#[doc(hidden)]
pub use self::fault_counters as consequences;
