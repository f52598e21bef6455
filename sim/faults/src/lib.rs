//! Schedules a planned fault, injects pauses and power losses, and classifies exits. This crate exists only for
//! Mettle's two harnesses.
//!
//! It builds on [`mettle_plans::inject`], which has the triggers and the other shared faults. The traits here hold what
//! the harnesses do differently.
#![doc(hidden)]

pub mod exits;
mod power;
mod process;
mod scheduler;

pub use power::{Power, crash_point, power_loss};
pub use process::interrupt;
pub use scheduler::{Scheduler, schedule};
