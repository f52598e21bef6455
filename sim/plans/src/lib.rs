//! Everything that is done with a plan, whatever system it runs against.
//!
//! | module | purpose |
//! |---|---|
//! | [`planner`] | draws a plan from a scenario and a seed |
//! | [`target`], [`fault_budget`] | select the members that a fault affects |
//! | [`inject`] | applies a plan's settings and faults to the simulated world |
//! | [`impairment`] | records what the faults have done to each member, and when |
//! | [`exits`] | decides whether a fault explains a process's exit |
//! | [`crashes`] | derives one plan for each crash point |
//! | [`shrink`] | reduces a failing plan |
//! | [`why`] | finds when a failure became inevitable, and which faults caused it |
//!
//! This crate runs nothing itself, and depends on neither Mettle's server nor etcd's API.

pub mod crashes;
pub mod exits;
pub mod fault_budget;
pub mod impairment;
pub mod inject;
pub mod planner;
pub mod shrink;
pub mod target;
pub mod why;

#[cfg(madsim)]
use mettle_world::sabotage;
use mettle_world::{clock, disk, host, member, net, stream};
