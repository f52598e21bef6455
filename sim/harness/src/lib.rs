//! The etcd harness: runs one plan against a cluster and produces its verdict.
//!
//! It starts the members, drives clients and faults, checks invariants while the run goes on, and passes the recorded
//! history to the checker. With `cfg(madsim)` the members run in [`mettle_world`]; without it they are real processes.
//!
//! # Build time
//!
//! `cargo sim` optimises this crate, but not `mettle-sim`. An async function is compiled in the crate that holds its
//! nearest caller that is neither async, generic nor `#[inline]`. The calls from [`child::child`] to the phases of a
//! run are `#[inline]`, so the large futures of faults, directed tests and drills are compiled in `mettle-sim`,
//! unoptimised. To keep a hot future optimised, box or spawn it in a plain function.

mod accounts;
mod actions;
#[cfg(madsim)]
mod admin_calls;
mod backup_file;
pub mod child;
pub mod client;
#[cfg(madsim)]
pub mod cluster;
pub mod converge;
pub mod custom;
pub mod digest;
#[cfg(madsim)]
mod drill;
pub mod effects;
#[cfg(not(madsim))]
mod endpoints;
#[cfg(madsim)]
mod epilogue;
pub mod error;
pub mod executable;
pub mod fault;
pub mod fault_counters;
pub mod invariant;
pub mod limits;
pub mod machine;
mod model;
pub mod observe;
mod oracle;
pub mod outcome;
pub mod planner;
pub mod recorder;
pub mod response_coverage;
pub mod run;
pub mod run_context;
pub mod sabotage;
mod salt;
pub mod system;
mod traced;
pub mod traffic;
pub mod workload;
mod workloads;

pub use mettle_plans::{fault_budget, target};
#[cfg(madsim)]
pub use mettle_world::environment;
pub use mettle_world::{clock, disk, host, member, net, stream, trace};

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::fault_budget as atlas;
#[doc(hidden)]
pub use self::fault_counters as consequences;
