//! Mettle's simulator: the `mettle-sim` command, and [`scenario`] for a simulation inside a `#[test]`.
//!
//! This crate implements the commands and starts one child process per run. The code that runs in the child is in
//! `mettle-harness` and `mettle-world`, whose modules are re-exported here.

mod args;
pub mod cli;
mod command;
mod compat;
mod console;
mod parent;
mod simulation;

pub use mettle_checker::history;
pub use mettle_harness::system::System;
use mettle_harness::{child, response_coverage};
pub use mettle_harness::{
    client, clock, converge, custom, disk, effects, error, fault, fault_budget, fault_counters,
    host, invariant, machine, member, net, observe, outcome, planner, recorder, run, run_context,
    sabotage, stream, system, target, trace, traffic, workload,
};
#[cfg(madsim)]
pub use mettle_harness::{cluster, environment};
pub use simulation::{Failure, Simulation, Smallest, scenario};

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
#[cfg(madsim)]
pub use self::compat::platform;
#[doc(hidden)]
pub use self::compat::world;
#[doc(hidden)]
pub use self::fault_budget as atlas;
#[doc(hidden)]
pub use self::fault_counters as consequences;
