//! The scenario file format (TOML), its schema, and the plans that are generated from it.
//!
//! A [`Scenario`] describes a test, and may leave values open as ranges. A [`Plan`] describes one run, with every value
//! fixed. The simulator's planner derives a plan from a scenario and a seed.

pub mod catalog;
pub mod checks;
pub mod directed;
mod executable_probes;
pub mod fault;
pub mod file;
pub mod invocation;
pub mod kinds;
#[doc(hidden)]
pub mod names;
pub mod needs;
pub mod number;
pub mod plan;
pub mod planted;
pub mod scenario;
pub mod seeds;
pub mod settings;
pub mod swarm;
pub mod system;
pub mod tape;
pub mod time;

mod error;
mod loader;
mod probes;
mod reader;
mod retired;
mod template;

pub use error::{Diagnostic, LoadError, nearest};
pub use loader::Loader;
pub use plan::Plan;
pub use scenario::{FIXED_SEEDS, Scenario, load, load_judged, name_of, parse, schema};
pub use template::template;

#[cfg(test)]
mod tests;
