//! Turns the groups of a sweep's failures into the [`Problem`] of a test.

use std::collections::BTreeMap;

use mettle_sweep::driver::Finished;

use super::seed_runs::SeedRuns;
use super::{Failure, Problem};

/// Returns the problem of a sweep with failures. With `has_overview`, its text ends with the sweep's summary.
pub(super) fn problem(
    finished: &Finished,
    runs: &SeedRuns<'_>,
    passed_before: &BTreeMap<u64, u64>,
    has_overview: bool,
) -> Problem {
    let (mut found, mut errors) = (Vec::new(), Vec::new());
    for (group, view) in finished.groups.iter().zip(&finished.examples) {
        let example = &group.messages[0];
        match example.report.as_ref().and_then(|report| runs.take_failure(report)) {
            Some(Ok(failure)) => {
                let runs_before = passed_before.get(&failure.seed).copied().unwrap_or(0);
                found.push(Failure { runs: group.count, runs_before, ..failure });
            }
            Some(Err(reason)) => errors.push(reason),
            None if example.verdict == "error" => errors.push(example.reason.clone()),
            None => errors.push(view.to_string()),
        }
    }
    // Violations come first, and among those the most frequent.
    found.sort_by_key(|failure| failure.view.status);
    let mut rest: Vec<String> =
        found.iter().skip(1).map(Failure::to_string).chain(errors).collect();
    rest.extend(has_overview.then(|| finished.view.to_string()));
    if found.is_empty() {
        return Problem::Error(rest.join("\n\n"));
    }
    let first = found.remove(0);
    Problem::Failed(Box::new(Failure { rest, others: found, ..first }))
}
