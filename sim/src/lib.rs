//! The simulated world.

mod args;
pub mod atlas;
mod child;
pub mod cli;
pub mod client;
pub mod clock;
#[cfg(madsim)]
pub mod cluster;
mod command;
pub mod consequences;
mod console;
pub mod converge;
pub mod custom;
pub mod disk;
pub mod effects;
#[cfg(madsim)]
pub mod environment;
pub mod error;
pub mod fault;
pub mod host;
pub mod invariant;
pub mod machine;
pub mod member;
pub mod net;
pub mod observe;
pub mod outcome;
mod parent;
pub mod planner;
pub mod recorder;
mod rule_names;
pub mod run;
pub mod run_context;
pub mod sabotage;
mod seen;
mod share;
mod simulation;
pub mod stream;
pub mod system;
pub mod target;
pub mod trace;
pub mod traffic;
pub mod workload;

pub use mettle_checker::history;
pub use simulation::{Failure, Simulation, Smallest, scenario};
pub use system::System;
