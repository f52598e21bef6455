//! The failure that a simulation reports to the calling test.

use std::fmt;
use std::path::PathBuf;

/// A run that violated a guarantee, failed to converge, or had too little activity to be checked.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The first seed that fails.
    pub seed: u64,
    /// Name of the check or invariant that failed.
    pub checker: String,
    /// Description of the violation.
    pub reason: String,
    /// Size of the shrunk run, or `None` if the run could not be shrunk.
    pub smallest: Option<Smallest>,
    /// Report directory, with the HTML page, the history and the plan.
    pub report: PathBuf,
    /// Human-readable summary, printed by `Display`.
    pub(super) page: String,
}

/// Size of a shrunk run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Smallest {
    /// Number of faults.
    pub faults: u64,
    /// Number of client operations.
    pub operations: u64,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mettle_checker::display::printable(self.page.trim_end()))
    }
}
