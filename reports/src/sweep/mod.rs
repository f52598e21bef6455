//! The results of many runs: failures by group, the coverage matrix, and the page that shows both.

mod coverage;
mod dimensions;
#[cfg(test)]
mod exclusions;
mod failures;
mod known;
pub mod page;
mod signature;
#[cfg(test)]
mod tests;

pub use coverage::Coverage;
pub use failures::{Failure, Group, Shrunk, groups};
pub use known::KnownRuns;
