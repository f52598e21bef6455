//! Runs a test's seeds and their crash points.

use mettle_plans::crashes::{Point, counting_points, first_points, second_points, spread};
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{OPERATIONS_COUNTER, RECOVERY_COUNTER};
use mettle_sweep::{Limits, Order, Sweep, pool};

use super::groups::{Completed, Failures};
use super::runner::{Plans, Runner};
use super::{Problem, Summary, say};
use crate::report::write_program;
use crate::{planner, scenario};

/// The reason why a sweep ends early.
enum Stop {
    Failed,
    /// A run passed, but its repetition was different.
    Diverged(Box<Completed>),
    Error(Problem),
}

struct Results {
    passed: Summary,
    failed: Failures,
}

impl Runner {
    pub(super) fn sweep(&self) -> Result<Summary, Problem> {
        let search = &self.test.search;
        if search.seeds.as_ref().is_some_and(std::ops::Range::is_empty) {
            return Err(Problem::error("the range of seeds is empty"));
        }
        self.warn();
        write_program(&self.directory, &self.program)
            .map_err(|error| Problem::error(format!("{}: {error}", self.directory.display())))?;
        let (own, default, ignored) = match &self.plans {
            Plans::Drawn(_) => {
                (None, 0..10, scenario::ignored_keys(&self.test.source).map_err(Problem::Error)?)
            }
            Plans::Saved(plan) => {
                (Some(plan.seed), 0..0, self.test.options.keys().map(ToString::to_string).collect())
            }
        };
        let passed = Summary::new(&self.name, ignored);
        let mut results = Results { passed, failed: Failures::default() };
        // The time limit is checked between seeds, so that it never cuts the crash points of one short.
        let time = Limits::start(search.time_limit);
        let others = search.seeds.clone().unwrap_or(default).filter(|seed| own != Some(*seed));
        let mut seeds = own.into_iter().chain(others).take_while(|_| time.reached().is_none());
        let swept = if search.crash_points == 0 {
            self.each(seeds, |seed| self.plan(*seed), &mut results, |_, _| {})
        } else {
            seeds.try_for_each(|seed| self.crash_points(seed, &mut results))
        };
        let error = match swept {
            Ok(()) | Err(Stop::Failed) => None,
            Err(Stop::Error(problem)) => Some(problem),
            Err(Stop::Diverged(run)) => {
                Some(self.divergence(&run.plan, &run.verdict, &self.directory.join(&run.name)))
            }
        };
        if !results.failed.is_empty() {
            return Err(self.report_failures(&results.failed, results.passed.runs, error));
        }
        error.map_or_else(|| results.passed.require_activity(&self.test), Err)
    }

    pub(super) fn warn(&self) {
        let nodes = self.test.system.nodes();
        match &self.plans {
            Plans::Drawn(scenario) => {
                scenario.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
            }
            Plans::Saved(plan) if plan.members < nodes => {
                say(&format!(
                    "warning: the plan uses only {} of the test's {nodes} nodes",
                    plan.members
                ));
            }
            Plans::Saved(_) => {}
        }
    }

    /// Returns the name of a seed's report, and its plan.
    pub(super) fn plan(&self, seed: u64) -> (String, Plan) {
        match &self.plans {
            Plans::Drawn(scenario) => {
                (format!("seed-{seed}"), planner::plan(scenario, seed, &self.test.system))
            }
            Plans::Saved(plan) => (format!("plan-seed-{seed}"), Plan { seed, ..Plan::clone(plan) }),
        }
    }

    /// Runs the named plan of each item, and passes those that pass to `passed`.
    fn each<T: Send>(
        &self,
        items: impl Iterator<Item = T> + Send,
        plan: impl Fn(&T) -> (String, Plan) + Sync,
        results: &mut Results,
        mut passed: impl FnMut(T, &Verdict),
    ) -> Result<(), Stop> {
        let work = |item: T| {
            let (name, plan) = plan(&item);
            let mut job = self.job(plan);
            job.output.error_report = Some(self.directory.join(&name));
            let verdict = self.run(&job).map_err(Stop::Error)?.verdict;
            let differs = verdict.verdict == Status::Pass
                && self.test.search.twice
                && self.run(&job).map_err(Stop::Error)?.verdict.trace_hash != verdict.trace_hash;
            let run = Completed { name, plan: job.plan, verdict };
            if differs { Err(Stop::Diverged(Box::new(run))) } else { Ok((item, run)) }
        };
        let record = |ran: Result<(T, Completed), Stop>| {
            let (item, run) = ran?;
            if run.verdict.verdict != Status::Pass {
                results.failed.add(run, results.passed.runs).map_err(Stop::Error)?;
                return Ok(true);
            }
            results.passed.add(&run.verdict);
            passed(item, &run.verdict);
            Ok(false)
        };
        let max_failures = (!self.test.search.keeps_going).then_some(1);
        let limits = &Limits::start(None).with_max_failures(max_failures);
        let sweep = Sweep { jobs: pool::cores(), order: Order::Input, limits };
        sweep.run(items, work, record)?.map_or(Ok(()), |_| Err(Stop::Failed))
    }

    fn crash_points(&self, seed: u64, results: &mut Results) -> Result<(), Stop> {
        let (name, base) = &self.plan(seed);
        if planner::has_crash_point(base) {
            return Err(Stop::Error(Problem::error(
                "the scenario has a `crash_point` of its own: remove it",
            )));
        }
        let mut round = |points: Vec<Point>, counter: &str| {
            let plan = |point: &Point| {
                let Point { member, operation, again, .. } = point;
                (
                    format!("{name}-m{member}-{operation}-{again}-{}", point.policy()),
                    point.plan(base),
                )
            };
            let (mut counted, counter) = (Vec::new(), format!("fault {counter}"));
            let count = |point, verdict: &Verdict| {
                counted.push((point, verdict.seen.get(&counter).copied().unwrap_or(0)));
            };
            self.each(points.into_iter(), plan, results, count).map(|()| counted)
        };
        let sample = |all: Vec<Point>| spread(&all, all.len().min(self.test.search.crash_points));
        let operations = round(counting_points(base), OPERATIONS_COUNTER)?;
        let recoveries = round(sample(first_points(&operations)), RECOVERY_COUNTER)?;
        round(sample(second_points(&recoveries)), RECOVERY_COUNTER).map(drop)
    }
}
