//! Collects the failed runs of a sweep, and reports the first of each group.

use mettle_checker::display::{count, cut};
use mettle_reports::sweep;
use mettle_reports::verdict::{Bucket, Status, Verdict};
use mettle_scenarios::Plan;
use mettle_sweep::{Buckets, by_cause};

use super::runner::Runner;
use super::{Failure, Problem, cause};

/// A sweep ends at this many different failures, because each may be shrunk.
const SIGNATURES_MAX: usize = 32;
/// Maximum length of a finding in the list of groups, in characters.
const TITLE_CHARS: usize = 140;

/// A run that has a verdict.
pub(super) struct Completed {
    /// The name of its report directory.
    pub(super) name: String,
    pub(super) plan: Plan,
    pub(super) verdict: Verdict,
}

/// The first run with some signature.
struct Example {
    run: Completed,
    passed_before: u64,
}

#[derive(Default)]
pub(super) struct Failures(Buckets<(Status, Bucket), Example>);

impl Failures {
    pub(super) fn is_empty(&self) -> bool {
        self.0.all().len() == 0
    }

    /// Counts a failed run. Returns an error if no further one may be added.
    pub(super) fn add(&mut self, run: Completed, passed_before: u64) -> Result<(), Problem> {
        let finding = &run.verdict.findings[0];
        let key = (finding.verdict, cause::signature(finding));
        self.0.add(key, Example { run, passed_before }, |_| false);
        if self.0.all().len() == SIGNATURES_MAX {
            return Err(Problem::Error(format!(
                "the limit of {SIGNATURES_MAX} different failures is reached"
            )));
        }
        Ok(())
    }

    /// Returns the first run and the size of each group: violations first, and among those the most frequent.
    fn groups(&self) -> Vec<(&Example, u64)> {
        let entries = self.0.all().map(|((status, signature), count, example)| {
            let Completed { name, plan, verdict } = &example.run;
            let finding = &verdict.findings[0];
            // `by_cause` merges the reasons with the same prefix, which would merge different errors.
            let reason = if cause::quoted(finding).is_some() { "" } else { &finding.reason };
            let mut entry = sweep::Failure::new(status.name(), signature, plan.seed, reason, name);
            entry.count = count;
            (entry, example)
        });
        let mut groups: Vec<_> =
            by_cause(entries).into_iter().map(|(group, it)| (it, group.count)).collect();
        groups.sort_by_key(|(example, _)| example.run.verdict.verdict);
        groups
    }
}

impl Runner {
    /// Returns the problem of a sweep with failures. `error` is what ended it early.
    pub(super) fn report_failures(
        &self,
        failures: &Failures,
        passed: u64,
        error: Option<Problem>,
    ) -> Problem {
        let groups = failures.groups();
        let failed: u64 = groups.iter().map(|(_, runs)| runs).sum();
        let mut overview = vec![format!(
            "mettle: {}: {failed} of {} failed, in {}",
            self.name,
            count((failed + passed) as usize, "run"),
            count(groups.len(), "group")
        )];
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        for (Example { run, passed_before, .. }, runs) in groups {
            let finding = &run.verdict.findings[0];
            let title = cut(
                &finding.reason.split("; ").next().unwrap_or_default().replace('\n', " "),
                TITLE_CHARS,
            );
            overview.push(format!(
                "  {}, first with seed {}: {}: {title}",
                count(runs as usize, "run"),
                run.plan.seed,
                finding.checker
            ));
            match self.failure(run) {
                Ok(failure) => found.push(Failure { runs, runs_before: *passed_before, ..failure }),
                Err(Problem::Error(reason)) => errors.push(reason),
                Err(problem) => return problem,
            }
        }
        overview.extend(error.map(|error| format!("the sweep ended early: {error}")));
        let mut rest: Vec<String> =
            found.iter().skip(1).map(Failure::to_string).chain(errors).collect();
        rest.extend(self.test.search.keeps_going.then(|| overview.join("\n")));
        if found.is_empty() {
            return Problem::Error(rest.join("\n\n"));
        }
        let first = found.remove(0);
        rest.insert(0, first.text);
        Problem::Failed(Box::new(Failure { text: rest.join("\n\n"), others: found, ..first }))
    }

    /// Writes the report of a failed run, and shrinks the run.
    fn failure(&self, Completed { name, plan, verdict }: &Completed) -> Result<Failure, Problem> {
        let directory = self.directory.join(name);
        let judged = self.report(plan.clone(), &directory)?;
        if judged.verdict.trace_hash != verdict.trace_hash {
            return Err(self.divergence(plan, verdict, &directory));
        }
        self.shrink(plan.clone(), judged, None, &directory, self.test.search.shrink_for)
    }
}
