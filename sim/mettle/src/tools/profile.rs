//! Finds out whether a failure after a power loss also occurs on the journalled file system.

use std::path::Path;

use mettle_checker::display::count;
use mettle_plans::shrink::is_failure;
use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::Plan;

use super::cause::signature;
use super::runner::Runner;
use crate::FileSystem;
use crate::job::{Job, Judged};

/// The label of the result, in a verdict's notes and in a terminal.
pub(super) const PROFILE: &str = "profile";

/// The directory of a run that fails under the journalled profile, within the report.
const DIRECTORY: &str = "journalled";

/// The number of seeds for a shrunk plan, and for the original one, which takes longer.
const SHRUNK_SEEDS: u64 = 12;
const ORIGINAL_SEEDS: u64 = 4;

fn journalled(mut job: Job) -> Job {
    job.rules.file_system = FileSystem::Journalled;
    job
}

/// Returns the plan with its own seed and the following ones, each with a description.
fn variants(plan: &Plan, name: &str, seeds: u64) -> Vec<(String, Plan)> {
    let seeds = (0..seeds).map(|step| plan.seed.wrapping_add(step));
    seeds
        .map(|seed| (format!("{name} plan with seed {seed}"), Plan { seed, ..plan.clone() }))
        .collect()
}

impl Runner {
    /// Returns the note for a failure that follows a power loss.
    pub(super) fn profile_note(
        &self,
        [shrunk, original]: [&Plan; 2],
        judged: &Judged,
        found: &Finding,
        report: &Path,
    ) -> Option<Finding> {
        let has_loss = judged.crashes.iter().any(|it| it.lost.is_some() && it.precedes(found));
        let reason = match self.test.system.rules.file_system {
            _ if !has_loss || !is_failure(found) => return None,
            FileSystem::Posix => {
                let mut plans = variants(
                    shrunk,
                    "the shrunk",
                    if shrunk == original { 0 } else { SHRUNK_SEEDS },
                );
                plans.extend(variants(original, "the original", ORIGINAL_SEEDS));
                format!("posix; {}", self.try_journalled(&plans, found, &report.join(DIRECTORY)))
            }
            other => other.to_string(),
        };
        Some(Finding::new(Status::Unknown, PROFILE, reason))
    }

    fn try_journalled(&self, plans: &[(String, Plan)], found: &Finding, report: &Path) -> String {
        let is_same = |it: &Finding| is_failure(it) && signature(it) == signature(found);
        let verdict = |job: Job| {
            self.run(&job).ok().map(|it| it.verdict).filter(|it| it.verdict != Status::Unknown)
        };
        let example = |(name, plan): &(String, Plan)| match self
            .run(&journalled(self.report_job(plan.clone(), report)))
        {
            Ok(_) => format!("in {name}: see the report's {DIRECTORY}/"),
            Err(problem) => format!("in {name}, which has no report: {problem}"),
        };
        let (mut runs, mut controls, mut other) = (0, 0, None);
        for entry @ (_, plan) in plans {
            let Some(verdict_there) = verdict(journalled(self.job(plan.clone()))) else { continue };
            if verdict_there.findings.iter().any(is_same) {
                return format!(
                    "this kind of failure also occurs under journalled, {}",
                    example(entry)
                );
            }
            other = other.or(verdict_there.checker.map(|check| (check, entry)));
            runs += 1;
            // A run that passes under both profiles says nothing about their difference.
            controls += usize::from(
                verdict(self.job(plan.clone())).is_some_and(|it| it.findings.iter().any(is_same)),
            );
        }
        let mut parts = vec![format!(
            "not seen under journalled in {} (under posix in {controls} of them), which does not rule it out",
            count(runs, "run")
        )];
        parts.extend(
            (runs < plans.len()).then(|| format!("{} more had no verdict", plans.len() - runs)),
        );
        parts.extend(other.map(|(check, entry)| {
            format!("another failure, of `{check}`, does occur there, {}", example(entry))
        }));
        parts.join("; ")
    }
}
