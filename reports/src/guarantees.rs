//! Lists the checks behind a verdict: what each one verifies, and how many cases it examined.

use std::cmp::Reverse;

use mettle_scenarios::checks;
use serde::Serialize;

use crate::verdict::{OBSERVED, Verdict};

/// One check's results in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CheckResult<'a> {
    /// The check's long name, as in `Finding::checker`.
    pub name: &'a str,
    /// The check's short id, such as `raft.one_leader`.
    pub id: &'a str,
    /// The property that the check verifies.
    pub question: String,
    /// The number of cases examined: operations, responses, log entries or points in time.
    pub examined: u64,
    /// The number of findings that the check reported.
    pub found: usize,
}

/// Returns the checks that examined at least one case: those with findings first, then by descending case count.
pub fn examined(verdict: &Verdict) -> Vec<CheckResult<'_>> {
    let exercised = verdict.examined.iter().filter(|(_, examined)| **examined > 0);
    let mut all: Vec<CheckResult<'_>> = exercised
        .map(|(name, examined)| CheckResult {
            name,
            id: checks::id(name),
            question: question(name),
            examined: *examined,
            found: verdict.findings.iter().filter(|finding| finding.checker == *name).count(),
        })
        .collect();
    all.sort_by_key(|one| (one.found == 0, Reverse(one.examined), one.name));
    all
}

fn question(name: &str) -> String {
    let own = || name.strip_prefix(OBSERVED).unwrap_or(name).replace('_', " ");
    crate::checks::meaning(name).map_or_else(own, str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn failed_checks_come_first_and_checks_without_cases_are_omitted() {
        let mut verdict = fixture::broken();
        verdict.findings[0].checker = "lease".to_owned();
        let names = ["observe.one_leader_per_term", "service.latency", "lease", "header"];
        verdict.examined =
            names.into_iter().zip([5, 900, 1, 0]).map(|(name, at)| (name.to_owned(), at)).collect();
        let all = examined(&verdict);
        let shown: Vec<_> = all.iter().map(|one| (one.name, one.examined, one.found)).collect();
        assert_eq!(shown, [("lease", 1, 1), (names[1], 900, 0), (names[0], 5, 0)]);
        assert_eq!(all[2].question, "At most one member leads a term.");
        assert!(all[1].question.contains("latency limit"), "{}", all[1].question);
    }
}
