//! Describes the failures of a sweep: the first of each group in detail, and then all groups in brief.

use std::collections::BTreeMap;

use mettle_checker::display::cut;
use mettle_sweep::count;
use mettle_sweep::driver::Finished;

use super::seed_runs::SeedRuns;
use super::{Failure, Problem};

/// Maximum length of a finding in the list of groups, in characters.
const TITLE_CHARS: usize = 140;

/// Returns the problem of a sweep with failures, unless they are all from its checkpoint.
pub(super) fn problem(
    finished: &Finished,
    runs: &SeedRuns<'_>,
    passed_before: &BTreeMap<u64, u64>,
    has_overview: bool,
) -> Option<Problem> {
    let mut overview = vec![format!(
        "mettle: {}: {} of {} failed, in {}",
        runs.runner.name,
        finished.groups.iter().map(|group| group.count).sum::<u64>(),
        count(finished.summary.runs, "run"),
        count(finished.groups.len() as u64, "group")
    )];
    let mut found = Vec::new();
    let mut errors = Vec::new();
    let mut undetailed = Vec::new();
    for (group, entry) in finished.groups.iter().zip(&finished.entries) {
        let example = &group.messages[0];
        let title = example.reason.split("; ").next().unwrap_or_default().replace('\n', " ");
        overview.push(format!(
            "  {}, first with seed {}: {}: {}",
            count(group.count, "run"),
            example.first_seed,
            example.checker,
            cut(&title, TITLE_CHARS)
        ));
        match example.report.as_ref().and_then(|report| runs.take_failure(report)) {
            Some(Ok(failure)) => {
                let runs_before = passed_before.get(&failure.seed).copied().unwrap_or(0);
                found.push(Failure { runs: group.count, runs_before, ..failure });
            }
            Some(Err(reason)) => errors.push(reason),
            None if example.verdict == "error" => errors.push(example.reason.clone()),
            None => undetailed.push(entry.trim_start().to_owned()),
        }
    }
    if found.is_empty() && !undetailed.is_empty() {
        return None;
    }
    // Violations come first, and among those the most frequent.
    found.sort_by_key(|failure| failure.status);
    let others = found.iter().skip(1).map(Failure::to_string);
    let mut rest: Vec<String> = others.chain(undetailed).chain(errors).collect();
    rest.extend(has_overview.then(|| overview.join("\n")));
    if found.is_empty() {
        return Some(Problem::Error(rest.join("\n\n")));
    }
    let first = found.remove(0);
    rest.insert(0, first.text);
    Some(Problem::Failed(Box::new(Failure { text: rest.join("\n\n"), others: found, ..first })))
}
