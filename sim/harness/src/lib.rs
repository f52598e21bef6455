//! Connects the etcd harness to the system under test: Mettle's server, an executable, or a test's own code.
//!
//! The run itself is in `mettle-cluster` and `mettle-observe`, which a change to the server therefore does not recompile.

pub mod child;
pub mod custom;
pub mod planner;
mod server;
pub mod system;
mod targets;
