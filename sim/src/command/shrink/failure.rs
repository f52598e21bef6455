//! Selects the failure to shrink for, and extracts what the search needs to know about a failing run.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_reports::verdict::{Bucket, Finding, Status, Verdict};
use serde::{Deserialize, Serialize};

use super::super::report_dir::folder_of;
use super::journal::shrunk_for;
use crate::error::HarnessError;
use crate::parent::{FaultActivation, Judged};

/// The details of one run that reproduces the target failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Found {
    /// Simulated time at which the failure was detected (ns), if it has one.
    pub(super) at_ns: Option<u64>,
    /// Simulated duration of the run (ns).
    pub(super) end_ns: u64,
    /// Number of client operations.
    pub(super) operations: u64,
    /// When each fault fired, and which members it affected.
    pub(super) strikes: Vec<FaultActivation>,
}

impl Found {
    /// Returns the details if the run has a failure in `bucket`. Other failures are ignored.
    pub(super) fn of(judged: Judged, bucket: &Bucket) -> Option<Found> {
        let Judged { verdict, strikes, .. } = judged;
        let finding = finding(&verdict.findings, bucket)?;
        let operations = verdict.operations;
        Some(Found {
            at_ns: finding.at_ns,
            end_ns: (verdict.sim_seconds * 1e9) as u64,
            operations: operations.ok + operations.fail + operations.unknown,
            strikes,
        })
    }
}

/// Returns the first failure that belongs to `bucket`.
pub(in super::super) fn finding<'f>(
    findings: &'f [Finding],
    bucket: &Bucket,
) -> Option<&'f Finding> {
    findings.iter().find(|finding| is_failure(finding) && finding.bucket() == *bucket)
}

/// Selects the failure of a report to analyze: the first one of `checker` if given, else the one that the run was
/// shrunk for, else the first one.
pub(in super::super) fn asked<'f>(
    verdict: &'f Verdict,
    checker: Option<&str>,
    report: &Path,
) -> Result<&'f Finding, HarnessError> {
    let kept = if checker.is_none() { shrunk_for(folder_of(report)) } else { None };
    let kept = kept.and_then(|bucket| finding(&verdict.findings, &bucket));
    kept.map_or_else(|| wanted(verdict, checker), Ok)
}

/// Returns the first failure of `checker`, or the first of all if none is given.
pub(in super::super) fn wanted<'f>(
    verdict: &'f Verdict,
    checker: Option<&str>,
) -> Result<&'f Finding, HarnessError> {
    let mut failures = verdict.findings.iter().filter(|finding| is_failure(finding));
    let is_wanted = |finding: &&Finding| checker.is_none_or(|checker| finding.checker == checker);
    let no_such =
        || HarnessError::NoSuchFailure { others: others(verdict, checker.unwrap_or_default()) };
    failures.find(is_wanted).ok_or_else(no_such)
}

/// Returns the distinct names of the failed checks other than `checker`.
pub(in super::super) fn others(verdict: &Verdict, checker: &str) -> Vec<String> {
    let failures = verdict.findings.iter().filter(|finding| is_failure(finding));
    let names = failures.map(|finding| finding.checker.clone()).filter(|name| name != checker);
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns whether a finding can be shrunk. An unknown verdict cannot, because small runs are often inconclusive.
fn is_failure(finding: &Finding) -> bool {
    matches!(finding.verdict, Status::Broken | Status::NoConvergence)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::journal::Journal;
    use super::*;

    #[test]
    fn a_shrunk_run_defaults_to_the_failure_it_was_shrunk_for() {
        let finding = |checker: &str| json!({"verdict": "broken", "checker": checker, "reason": "it broke", "at_ns": 5, "records": []});
        let verdict: Verdict = serde_json::from_value(json!({
            "version": 1, "scenario": "x", "seed": 1, "plants": [], "verdict": "broken",
            "checker": "first", "reason": "it broke", "findings": [finding("first"), finding("kept")],
            "sim_seconds": 1.0, "operations": {"ok": 0, "fail": 0, "unknown": 0}, "faults": [],
            "probes": {}, "leaders": 0, "trace_hash": "", "plan_hash": "",
        }))
        .unwrap();
        let folder = std::env::temp_dir().join(format!("mettle-asked-{}", std::process::id()));
        let about = |checker| asked(&verdict, checker, &folder).unwrap().checker.clone();
        assert_eq!(about(None), "first", "the directory does not exist");
        Journal::open(&folder, "p", &verdict.findings[1].bucket()).unwrap();
        assert_eq!((about(None), about(Some("first"))), ("kept".to_owned(), "first".to_owned()));
        std::fs::remove_dir_all(folder).unwrap();
    }
}
