//! The result of `why`, as written to `why.json` and `--json`. It contains no wall-clock times, so it is reproducible.

use std::path::Path;

use mettle_reports::html::PageAddition;
use serde::Serialize;

use super::super::report_dir::{add_to_page, folder_of};
use crate::error::HarnessError;

/// File name of the result in the report directory.
const FILE: &str = "why.json";

/// When a failure became inevitable, and which faults caused it.
#[derive(Debug, Serialize)]
pub(super) struct Analysis {
    pub(super) scenario: String,
    pub(super) seed: u64,
    pub(super) plants: Vec<String>,
    /// Report directory of the analyzed run. If the original run was slow, this is its shrunk version.
    pub(super) report: String,
    /// The check that failed.
    pub(super) checker: String,
    /// Description of the failure.
    pub(super) reason: String,
    /// The other checks that failed in the run.
    pub(super) others: Vec<String>,
    /// Simulated time at which the failure was detected (ns), if it has one.
    pub(super) shown_ns: Option<u64>,
    /// Time from which every reseeded continuation fails the same way (ns). `None` if some continuation still passed at
    /// the time of detection, or if the analysis timed out.
    pub(super) certain_ns: Option<u64>,
    /// Number of continuations run from each point in time.
    pub(super) futures: u64,
    /// The latest point at which the failure was still avoidable. `None` if it never was, or if the analysis timed out.
    pub(super) before: Option<Before>,
    /// The faults that had started when the failure became inevitable, in time order.
    pub(super) faults: Vec<AnalyzedFault>,
    /// Number of such faults that were not analyzed because time ran out.
    pub(super) not_asked: usize,
    /// The events just before and just after the failure became inevitable.
    pub(super) events: [Vec<String>; 2],
}

/// A point in time at which the failure was still avoidable.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Before {
    pub(super) at_ns: u64,
    /// Number of continuations from this point that fail the same way; `None` if time ran out.
    pub(super) failing: Option<u64>,
}

/// A fault, and whether the failure depends on it.
#[derive(Debug, Serialize)]
pub(super) struct AnalyzedFault {
    pub(super) id: u32,
    pub(super) name: String,
    pub(super) target: String,
    pub(super) start_ns: u64,
    /// Whether some continuation avoids the failure once this fault is removed; `None` until analyzed.
    pub(super) decided: Option<bool>,
}

impl Analysis {
    /// Writes `why.json` to the report directory, and embeds the result in the report's HTML page.
    pub(super) fn write(&self, report: &Path) -> Result<(), HarnessError> {
        let path = folder_of(report).join(FILE);
        let mut text = serde_json::to_string_pretty(self).expect("the analysis serializes to JSON");
        text.push('\n');
        std::fs::write(&path, text)
            .map_err(|cause| HarnessError::ReportUnwritten { path, cause })?;
        add_to_page(report, PageAddition::Why, self)
    }
}
