//! Mettle's simulator: the `mettle-sim` command, and [`scenario`] for a simulation inside a `#[test]`.
//!
//! This crate implements the commands and starts one child process per run. The code that runs in the child is in
//! `mettle-harness` and `mettle-world`, whose modules are re-exported here.

mod args;
pub mod cli;
mod command;
mod console;
mod parent;
mod share;
mod simulation;

pub use mettle_checker::history;
pub use mettle_harness::system::System;
pub use mettle_harness::{
    atlas, client, clock, consequences, converge, custom, disk, effects, error, fault, host,
    invariant, machine, member, net, observe, outcome, planner, recorder, run, run_context,
    sabotage, stream, system, target, trace, traffic, workload,
};
use mettle_harness::{child, seen};
#[cfg(madsim)]
pub use mettle_harness::{cluster, environment};
pub use simulation::{Failure, Simulation, Smallest, scenario};

/// Registers this crate's commit and compiler as the build that reports and verdicts record.
fn register_build() {
    mettle_build::this_build!().set_current();
}
