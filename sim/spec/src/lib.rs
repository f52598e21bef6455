//! [`RunSpec`], the description of a run that the etcd harness works from.
//!
//! A `Plan` is the stored form of a run. It is released and cannot gain a field or a variant, so it holds some actions
//! and settings in disguise. Only the module `compat` sees through them.
#![doc(hidden)]

mod action;
mod compat;
pub mod limits;
mod spec;

pub use action::{Action, Arguments, FAULT_WRITES_MAX, PlannedAction};
pub use compat::split_edge_cases;
pub use spec::RunSpec;

#[cfg(test)]
mod tests;
