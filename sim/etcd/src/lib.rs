//! Mettle's simulator: the `mettle-sim` command, and [`scenario`] for a simulation inside a `#[test]`.
//!
//! This crate implements the commands, starts one child process per run, and connects the harness to the server under
//! test. The run itself is in `mettle-cluster` and `mettle-observe`, which an edit to the server does not recompile.

mod args;
mod child;
pub mod cli;
mod command;

mod custom;
mod parent;
mod planner;
mod server;
mod simulation;
pub mod system;
mod targets;

#[doc(hidden)]
pub use child::{ChildArgs, child};
#[doc(hidden)]
pub use custom::Custom;
pub use mettle_checker::history;
pub use mettle_cluster::verdict::invariant;
use mettle_cluster::{error, sabotage};
use mettle_sweep::console;
pub use simulation::{Failure, Simulation, Smallest, scenario};
pub use system::System;

/// The interface for a client workload that a test supplies.
pub mod workload {
    pub use mettle_cluster::generator::{Turn, Workload, Workloads};
}
