//! A failure as the test is told: what broke, and the smallest run in which it does.

use std::fmt;
use std::path::PathBuf;

/// A run that breaks a guarantee, does not come back to life, or does too little to be judged.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The first seed that fails.
    pub seed: u64,
    /// Who found it: the name of a guarantee, or of an invariant.
    pub checker: String,
    /// What was found, in words.
    pub reason: String,
    /// Faults and operations of the smallest run that fails alike; nothing when there is none.
    pub smallest: Option<Smallest>,
    /// The folder with the page, the history and the plan.
    pub report: PathBuf,
    /// All of that for a person.
    pub(super) page: String,
}

/// What is left of a run that was made small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Smallest {
    /// Faults.
    pub faults: u64,
    /// Operations of clients.
    pub operations: u64,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mettle_checker::words::printable(self.page.trim_end()))
    }
}
