//! Declares kinds of action by name, with their parameters and needs.
//!
//! A new action is a [`Declaration`], which needs no variant in the fault enums. The harness can declare an action in
//! the file that implements it. The scenario reader, plans, swarms, the schema and the reference page then know it in
//! every program that links the harness.

mod declaration;
mod group;
mod impact;
pub mod kubernetes;
mod need;
mod parameter;
mod registry;
pub mod shipped;
mod step;
pub mod window;

pub use declaration::{ANY_RUNNING, Declaration, Family, Targets};
pub use group::{Group, UnknownGroup};
pub use impact::{FaultImpact, ProcessState};
pub use inventory::submit;
pub use need::{Need, Requirement, UNDOCUMENTED};
pub use parameter::{Domain, Parameter};
pub use registry::{Declared, declared};
pub use step::{STEPS_KEY, STEPS_MAX, Step};
