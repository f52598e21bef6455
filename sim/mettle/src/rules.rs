//! The names of the checks, and what a test allows.

use std::collections::BTreeSet;

use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::time::SECOND;
use serde::{Deserialize, Serialize};

pub(crate) const NO_PANIC: &str = "no_panic";
pub(crate) const NO_ERROR: &str = "no_error";
pub(crate) const NO_EXIT: &str = "no_exit";
pub(crate) const NO_HANG: &str = "no_hang";
pub(crate) const CONVERGE: &str = "converge";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rules {
    /// The checks whose violations are only counted.
    pub(crate) waived: BTreeSet<String>,
    /// The time that the system may need to open, or to serve again after a fault (ns).
    pub(crate) recovery_ns: u64,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules { waived: BTreeSet::new(), recovery_ns: 5 * SECOND }
    }
}

/// Returns a violation of `check`. The shrinker preserves the first clause of `reason`.
pub(crate) fn violation(check: &str, at_ns: u64, record: Option<usize>, reason: String) -> Finding {
    let records = record.into_iter().map(|id| id as u64).collect();
    Finding {
        verdict: Status::Broken,
        checker: check.to_owned(),
        reason,
        at_ns: Some(at_ns),
        records,
    }
}
