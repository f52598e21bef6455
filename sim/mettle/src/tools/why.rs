//! Finds when a failure became inevitable, and which faults caused it, with the search of `mettle-plans`.

use mettle_checker::display::{count, time};
use mettle_plans::shrink::finding;
use mettle_plans::why::{Continuations, analyze};

use mettle_reports::html::PageAddition;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_sweep::command::why::explain;
use mettle_sweep::console::Console;
use mettle_sweep::{interrupt, pool};
use mettle_world::stream::Fork;

use super::Problem;
use super::arguments::Search;
use super::failure::{view, wanted};
use super::runner::Runner;
use super::shrink::add_to_page;
use super::trials::Trials;
use crate::job::Job;
use crate::report::commands;

/// The number of continuations from each point in time.
const FUTURES: usize = 8;
/// A continuation may show the failure later than the original, by up to this many deadlines of an operation.
const LATE_DEADLINES: u64 = 2;
/// The number of runs for which time is kept after the search: the original, and its control.
const CLOSING_RUNS: u32 = 2;
/// The file of a report that has the results of the continuations.
const JOURNAL: &str = "why.journal";

struct Futures<'a> {
    runner: &'a Runner,
    bucket: Bucket,
    /// When a continuation is cut short, from the start of its traffic (ns).
    end_ns: Option<u64>,
    trials: Trials<'a, bool>,
}

impl Continuations for Futures<'_> {
    type Error = Problem;

    fn number(&self) -> usize {
        FUTURES
    }

    fn count(
        &mut self,
        plan: &Plan,
        at_ns: u64,
        futures: usize,
        goes_on: fn(bool) -> bool,
    ) -> Result<Option<u64>, Problem> {
        self.trials.set_status(format!(
            "continuing from {}, with {}",
            time(at_ns),
            count(plan.faults.len(), "fault")
        ));
        // Returns `None` once the time is up.
        let work = |number| {
            let (fork, end_ns) = (Some(Fork { at_ns, number }), self.end_ns);
            let job = Job { fork, end_ns, ..self.runner.job(plan.clone()) };
            self.trials
                .run(job, |judged| Ok(finding(&judged?.verdict.findings, &self.bucket).is_some()))
        };
        let (mut failing, mut last) = (0, Ok(Some(true)));
        pool::in_order(1..=futures as u64, self.runner.jobs, work, Result::is_err, |fails| {
            failing += u64::from(matches!(fails, Ok(Some(true))));
            last = fails;
            last.as_ref().is_ok_and(|fails| fails.is_some_and(goes_on))
        });
        last.map(|last| last.map(|_| failing))
    }

    fn is_over(&self, share: f64) -> bool {
        self.trials.limits.is_past(share)
    }
}

impl Runner {
    /// Analyzes a finding of a report's run, adds the result to its page, and prints it.
    pub(super) fn why(&mut self, Search { rerun, limits }: &Search) -> Result<u8, Problem> {
        self.jobs = limits.jobs.get();
        let (directory, limit) = (&*rerun.of.report, limits.time_limit());
        let (plan, judged) = &self.reproduce(directory, rerun.force)?;
        let found = wanted(&judged.verdict, rerun.of.check.as_deref())?;
        interrupt::install();
        let end_ns = found.at_ns.unwrap_or((judged.verdict.sim_seconds * 1e9) as u64);
        let bucket = Bucket::of(found);
        let limit = limit.saturating_sub(CLOSING_RUNS * judged.real_time).max(limit / 2);
        let trials = Trials::open(self, &directory.join(JOURNAL), judged, &bucket, limit)?;
        // A failure that shows during the traffic needs neither the rest of that nor the recovery.
        let shown_ns = found.at_ns.and_then(|at_ns| at_ns.checked_sub(judged.origin_ns));
        let cut_ns = shown_ns.map(|ns| ns + LATE_DEADLINES * plan.traffic.deadline_ns);
        let cut_ns = cut_ns.filter(|_| shown_ns < Some(plan.duration_ns));
        let mut futures = Futures { runner: self, bucket, end_ns: cut_ns, trials };
        let cause = analyze(plan, &judged.strikes, end_ns, &mut futures)?;
        // Nothing happens at time zero.
        let certain_ns = cause.certain_ns.filter(|at_ns| *at_ns > 0);
        let mut job = self.job_around(plan.clone(), certain_ns.or(Some(end_ns)));
        job.output.usual_lines = self.usual_lines(plan);
        let around = self.run(&job)?;
        let mut data = serde_json::json!(cause);
        (data["checker"], data["shown_ns"], data["events"]) =
            (found.checker.clone().into(), found.at_ns.into(), serde_json::json!(around.events));
        add_to_page(directory, PageAddition::Why, &data)?;
        let mut view = view(&around, Some(&found.checker), directory);
        explain(&mut view, &around.verdict, &cause, &around.events, &commands(directory));
        Console::new(rerun.json).show(&view, &data)?;
        Ok(found.verdict.exit_code())
    }
}
