//! Runs a test's seeds, and their crash points, until one fails.

use std::time::Instant;

use mettle_plans::crashes::{Point, counting_points, first_points, second_points, spread};
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{OPERATIONS_COUNTER, RECOVERY_COUNTER};

use super::runner::Runner;
use super::{Failure, Problem, Summary, say};
use crate::report::write_program;
use crate::{planner, scenario};

/// The reason why a sweep ends early.
enum Stop {
    /// A run failed. The text names it, and is its report directory.
    Failed(String, Box<(Plan, Verdict)>),
    /// A run passed, but its repetition was different.
    Diverged(String, Box<(Plan, Verdict)>),
    Error(Problem),
}

impl Runner {
    pub(super) fn sweep(&self) -> Result<Summary, Problem> {
        let (test, search, scenario) = (&self.test, &self.test.search, &self.scenario);
        if search.seeds.is_empty() {
            return Err(Problem::error("the range of seeds is empty"));
        }
        scenario.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
        write_program(&self.directory, &self.program)
            .map_err(|error| Problem::error(format!("{}: {error}", self.directory.display())))?;
        let ignored = scenario::ignored_keys(&test.source).map_err(Problem::Error)?;
        let (begun, mut summary) = (Instant::now(), Summary::new(&self.program.test, ignored));
        let mut seeds = search
            .seeds
            .clone()
            .take_while(|_| search.time_limit.is_none_or(|limit| begun.elapsed() < limit));
        let plan = |seed| planner::plan(scenario, seed, &test.system);
        let swept = if search.crash_points == 0 {
            self.each(seeds, |seed| (format!("seed-{seed}"), plan(*seed)), &mut summary, |_, _| {})
        } else {
            seeds.try_for_each(|seed| self.crash_points(&plan(seed), &mut summary))
        };
        match swept {
            Ok(()) => summary.require_activity(test),
            Err(Stop::Error(problem)) => Err(problem),
            Err(Stop::Diverged(name, run)) => {
                Err(self.divergence(&run.0, &run.1, &self.directory.join(name)))
            }
            Err(Stop::Failed(name, run)) => {
                Err(Problem::Failed(Box::new(self.failure(&name, run.0, &run.1, summary)?)))
            }
        }
    }

    /// Runs the named plan of each item, and passes those that pass to `passed`.
    fn each<T: Send>(
        &self,
        items: impl Iterator<Item = T> + Send,
        plan: impl Fn(&T) -> (String, Plan) + Sync,
        summary: &mut Summary,
        mut passed: impl FnMut(T, &Verdict),
    ) -> Result<(), Stop> {
        let work = |item: T| {
            let (name, plan) = plan(&item);
            let job = self.job(plan);
            let verdict = self.run(&job).map_err(Stop::Error)?.verdict;
            if verdict.verdict != Status::Pass {
                return Err(Stop::Failed(name, Box::new((job.plan, verdict))));
            }
            if self.test.search.twice
                && self.run(&job).map_err(Stop::Error)?.verdict.trace_hash != verdict.trace_hash
            {
                return Err(Stop::Diverged(name, Box::new((job.plan, verdict))));
            }
            Ok((item, verdict))
        };
        let mut result = Ok(());
        self.in_order(items, work, |ran| {
            result = ran.map(|(item, verdict)| {
                summary.add(&verdict);
                passed(item, &verdict);
            });
            result.is_ok()
        });
        result
    }

    fn crash_points(&self, base: &Plan, summary: &mut Summary) -> Result<(), Stop> {
        if planner::has_crash_point(base) {
            return Err(Stop::Error(Problem::error(
                "the scenario has a `crash_point` of its own: remove it",
            )));
        }
        let mut round = |points: Vec<Point>, counter: &str| {
            let plan = |point: &Point| {
                let Point { member, operation, again, .. } = point;
                (
                    format!("seed-{}-m{member}-{operation}-{again}-{}", base.seed, point.policy()),
                    point.plan(base),
                )
            };
            let (mut counted, counter) = (Vec::new(), format!("fault {counter}"));
            let count = |point, verdict: &Verdict| {
                counted.push((point, verdict.seen.get(&counter).copied().unwrap_or(0)));
            };
            self.each(points.into_iter(), plan, summary, count).map(|()| counted)
        };
        let sample = |all: Vec<Point>| spread(&all, all.len().min(self.test.search.crash_points));
        let operations = round(counting_points(base), OPERATIONS_COUNTER)?;
        let recoveries = round(sample(first_points(&operations)), RECOVERY_COUNTER)?;
        round(sample(second_points(&recoveries)), RECOVERY_COUNTER).map(drop)
    }

    /// Writes the report of a failed run, and shrinks the run.
    fn failure(
        &self,
        name: &str,
        plan: Plan,
        first: &Verdict,
        before: Summary,
    ) -> Result<Failure, Problem> {
        let directory = self.directory.join(name);
        let judged = self.report(plan.clone(), &directory)?;
        if judged.verdict.trace_hash != first.trace_hash {
            return Err(self.divergence(&plan, first, &directory));
        }
        let mut failure =
            self.shrink(plan, judged, None, &directory, self.test.search.shrink_for)?;
        failure.runs_before = before.runs;
        Ok(failure)
    }
}
