//! The result of `why`, as written to `why.json` and `--json`. It contains no wall-clock times, so it is reproducible.

use std::path::Path;

use mettle_plans::why::Cause;
use mettle_reports::html::PageAddition;
use mettle_reports::verdict::TimelineEvent;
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
    #[serde(flatten)]
    pub(super) cause: Cause,
    /// The faults, requests and steps that led to the violation. Empty unless it is the first of its run.
    pub(super) course: Vec<TimelineEvent>,
    /// The events around the time at which the failure became inevitable or, if that is zero or unknown, was detected.
    pub(super) events: [Vec<String>; 2],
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
