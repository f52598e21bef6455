//! Finds when a failure became inevitable, and which faults caused it, with the search of `mettle-plans`.

use std::path::Path;
use std::time::Duration;

use mettle_plans::shrink::finding;
use mettle_plans::why::{Continuations, analyze};
use mettle_reports::html::PageAddition;
use mettle_reports::verdict::{Bucket, Finding};
use mettle_scenarios::Plan;
use mettle_sweep::{Limits, pool};
use mettle_world::stream::Fork;

use super::Problem;
use super::runner::Runner;
use super::shrink::add_to_page;
use crate::job::{Job, Judged};

/// The number of continuations from each point in time.
const FUTURES: usize = 8;

struct Futures<'a> {
    runner: &'a Runner,
    bucket: Bucket,
    limits: Limits,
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
        // Returns `None` once the time is up.
        let work = |number| {
            if self.limits.is_past(1.0) {
                return Ok(None);
            }
            let judged = self.runner.run(&Job {
                fork: Some(Fork { at_ns, number }),
                ..self.runner.job(plan.clone())
            })?;
            Ok(Some(finding(&judged.verdict.findings, &self.bucket).is_some()))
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
        self.limits.is_past(share)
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
        let mut futures =
            Futures { runner: self, bucket: found.bucket(), limits: Limits::start(limit) };
        let cause = analyze(plan, &judged.strikes, end_ns, &mut futures)?;
        // Nothing happens at time zero.
        let certain_ns = cause.certain_ns.filter(|at_ns| *at_ns > 0);
        let events = self.run(&self.job_around(plan.clone(), certain_ns.or(Some(end_ns))))?.events;
        let mut data = serde_json::json!(cause);
        (data["checker"], data["shown_ns"], data["events"]) =
            (found.checker.clone().into(), found.at_ns.into(), serde_json::json!(events));
        add_to_page(directory, PageAddition::Why, &data)?;
        let [before, after] = events;
        let mut lines = vec![
            format!("{}: {}", found.checker, found.reason),
            cause.describe(found.at_ns),
            format!("\nevents around {}", certain_ns.map_or("the violation", |_| "that time")),
        ];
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
