//! Selects the failure to shrink for.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_plans::shrink::{finding, is_failure};
use mettle_reports::verdict::{Finding, Verdict};

use super::super::report_dir::folder_of;
use super::journal::shrunk_for;
use crate::error::HarnessError;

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

/// Returns whether a report is the result of shrinking for this failure.
pub(in super::super) fn is_shrunk_for(report: &Path, found: &Finding) -> bool {
    shrunk_for(folder_of(report)) == Some(mettle_reports::verdict::Bucket::of(found))
}

/// Returns the first failure of `checker`, or the first of all if none is given.
pub(in super::super) fn wanted<'f>(
    verdict: &'f Verdict,
    checker: Option<&str>,
) -> Result<&'f Finding, HarnessError> {
    let mut failures = verdict.findings.iter().filter(|finding| is_failure(finding));
    let check = checker.or(verdict.lead().map(|lead| &*lead.checker));
    let is_wanted = |finding: &&Finding| Some(&*finding.checker) == check;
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
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let about = |checker| asked(&verdict, checker, &folder).unwrap().checker.clone();
        assert_eq!(about(None), "first", "the directory does not exist");
        let program = crate::parent::Program::SIMULATOR;
        Journal::open(
            &folder,
            "p",
            &mettle_reports::verdict::Bucket::of(&verdict.findings[1]),
            program,
        )
        .unwrap();
        assert_eq!((about(None), about(Some("first"))), ("kept".to_owned(), "first".to_owned()));
    }
}
