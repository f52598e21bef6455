//! Finds when a failure became inevitable, and which faults caused it, with the search of `mettle-plans`.

use std::path::Path;
use std::time::Duration;

use mettle_checker::display::{count, time};
use mettle_plans::shrink::finding;
use mettle_plans::why::{Continuations, analyze};
use mettle_reports::excerpt::interleave;
use mettle_reports::html::PageAddition;
use mettle_reports::verdict::{Bucket, Finding};
use mettle_scenarios::Plan;
use mettle_sweep::pool;
use mettle_world::stream::Fork;

use super::Problem;
use super::runner::Runner;
use super::shrink::add_to_page;
use super::trials::Trials;
use crate::job::{Job, Judged};

/// The number of continuations from each point in time.
const FUTURES: usize = 8;
/// The number of runs for which time is kept after the search: the original, and its control.
const CLOSING_RUNS: u32 = 2;
/// The file of a report that has the results of the continuations.
const JOURNAL: &str = "why.journal";

struct Futures<'a> {
    runner: &'a Runner,
    bucket: Bucket,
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
            let job = Job { fork: Some(Fork { at_ns, number }), ..self.runner.job(plan.clone()) };
            self.trials
                .run(job, |judged| Ok(finding(&judged?.verdict.findings, &self.bucket).is_some()))
        };
        let (mut failing, mut last) = (0, Ok(Some(true)));
        pool::in_order(1..=futures as u64, pool::cores(), work, Result::is_err, |fails| {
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
    /// Analyzes a finding of the run whose report is in `directory`. Adds the result to its page, and returns the text.
    pub(super) fn why(
        &self,
        plan: &Plan,
        judged: &Judged,
        found: &Finding,
        directory: &Path,
        limit: Duration,
    ) -> Result<String, Problem> {
        let end_ns = found.at_ns.unwrap_or((judged.verdict.sim_seconds * 1e9) as u64);
        let bucket = found.bucket();
        let limit = limit.saturating_sub(CLOSING_RUNS * judged.real_time).max(limit / 2);
        let trials = Trials::open(self, &directory.join(JOURNAL), judged, &bucket, limit)?;
        let mut futures = Futures { runner: self, bucket, trials };
        let cause = analyze(plan, &judged.strikes, end_ns, &mut futures)?;
        // Nothing happens at time zero.
        let certain_ns = cause.certain_ns.filter(|at_ns| *at_ns > 0);
        let mut job = self.job_around(plan.clone(), certain_ns.or(Some(end_ns)));
        job.output.usual_lines = self.usual_lines(plan);
        let Judged { events, excerpt, verdict, .. } = self.run(&job)?;
        let mut data = serde_json::json!(cause);
        (data["checker"], data["shown_ns"], data["events"]) =
            (found.checker.clone().into(), found.at_ns.into(), serde_json::json!(events));
        add_to_page(directory, PageAddition::Why, &data)?;
        let [before, after] = events;
        let mut lines =
            vec![format!("{}: {}", found.checker, found.reason), cause.describe(found.at_ns)];
        if verdict.findings.first() == Some(found) && !verdict.course.is_empty() {
            lines.push("\nbefore the violation".to_owned());
            let course = interleave(&verdict.course, &excerpt).into_iter();
            lines.extend(
                course.map(|event| format!("  {:>12}  {}", time(event.at_ns), event.words)),
            );
        }
        lines.push(format!(
            "\nevents around {}",
            certain_ns.map_or("the violation", |_| "that time")
        ));
        lines.extend(
            before.into_iter().chain(certain_ns.map(|_| cause.divider().to_owned())).chain(after),
        );
        lines.push("\nfaults up to that time".to_owned());
        lines.extend(cause.faults.iter().map(ToString::to_string));
        lines.extend(
            (cause.faults.is_empty() && cause.not_asked == 0).then(|| "    none".to_owned()),
        );
        lines
            .extend((cause.not_asked > 0).then(|| {
                format!("    {} more not analyzed: raise --max-seconds", cause.not_asked)
            }));
        lines.push(format!("\nreport {}", directory.join("index.html").display()));
        Ok(lines.join("\n"))
    }
}
