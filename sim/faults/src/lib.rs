//! Schedules a planned fault, and injects power losses. This crate exists only for Mettle's two harnesses.
//!
//! It builds on [`mettle_plans::inject`], which has the triggers and the other shared faults. The traits here hold what
//! the harnesses do differently.
#![doc(hidden)]

mod power;
mod scheduler;

pub use power::{Power, crash_point, power_loss};
pub use scheduler::{Scheduler, begin, schedule};
