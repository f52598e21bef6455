//! Mettle's simulator: the `mettle-sim` command, and [`scenario`] for a simulation inside a `#[test]`.
//!
//! This crate implements the commands and starts one child process per run. The code that runs in the child is in
//! `mettle-harness` and `mettle-cluster`.

mod args;
pub mod cli;
mod command;
mod console;
mod parent;
mod simulation;

pub use mettle_checker::history;
pub use mettle_cluster::verdict::invariant;
use mettle_cluster::{error, sabotage};
pub use mettle_harness::system::{self, System};
use mettle_harness::{child, custom, planner};
pub use simulation::{Failure, Simulation, Smallest, scenario};

/// The interface for a client workload that a test supplies.
pub mod workload {
    pub use mettle_cluster::generator::{Turn, Workload, Workloads};
}
