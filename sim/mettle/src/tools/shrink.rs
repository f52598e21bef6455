//! Shrinks a failed run with the search of `mettle-plans`, and writes the smallest run's report.

use std::path::Path;
use std::time::{Duration, Instant};

use mettle_checker::display::{count, duration};
use mettle_plans::shrink::{self, Candidate, Evaluator, Found, Hit, Search, Smallest, Stop};
use mettle_reports::html::{self, PageAddition};
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;

use super::failure::{describe, wanted};
use super::runner::Runner;
use super::{Failure, Problem};
use crate::job::Judged;

/// The directory of the smallest run, within the report of the original.
const SMALLEST: &str = "smallest";

struct Runs<'a> {
    runner: &'a Runner,
    bucket: &'a Bucket,
    begun: Instant,
    limit: Duration,
}

impl Evaluator for Runs<'_> {
    /// Runs are never cut short, because little follows their traffic.
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        _: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        let work = |place| {
            if self.begun.elapsed() >= self.limit {
                return Err(Stop::Time);
            }
            // A candidate without a verdict does not fail in the same way.
            Ok(plan(place).and_then(|plan| {
                let job = self.runner.job(plan);
                let judged = self.runner.run(&job).ok()?;
                let found = Found::of(&judged.verdict, judged.strikes, self.bucket)?;
                Some(Hit { place, smallest: Smallest { plan: job.plan, found } })
            }))
        };
        let mut first = Ok(None);
        self.runner.in_order(0..candidates, work, |result| {
            first = result;
            matches!(first, Ok(None))
        });
        first
    }
}

fn operations(plan: &Plan) -> usize {
    plan.tape.as_ref().map_or(0, |tape| tape.steps.len())
}

fn size(plan: &Plan) -> String {
    let (faults, nodes) = (count(plan.faults.len(), "fault"), count(plan.members as usize, "node"));
    format!(
        "{faults}, {}, {nodes}, {}",
        count(operations(plan), "operation"),
        duration(plan.duration_ns)
    )
}

impl Runner {
    /// Shrinks the run whose report is in `directory`, for the failure of `check` or its first one.
    pub(super) fn shrink(
        &self,
        plan: Plan,
        judged: Judged,
        check: Option<&str>,
        directory: &Path,
        limit: Duration,
    ) -> Result<Failure, Problem> {
        let bucket = wanted(&judged.verdict, check)?.bucket();
        let (seed, before, mut report) = (plan.seed, size(&plan), directory.to_owned());
        let (mut plan, mut verdict, mut rows) = (plan, judged.verdict, Vec::new());
        // An inconclusive run is not shrunk.
        if let Some(found) =
            Found::of(&verdict, judged.strikes, &bucket).filter(|_| !limit.is_zero())
        {
            let mut runs = Runs { runner: self, bucket: &bucket, begun: Instant::now(), limit };
            let begin = Smallest {
                plan: Plan { floor: Floor::default(), dropped: Vec::new(), ..plan },
                found,
            };
            let mut search = Search::new(begin, &mut runs);
            let is_complete = shrink::shrink(&mut search, &bucket).is_ok();
            (plan, report) = (search.smallest.plan, directory.join(SMALLEST));
            verdict = self.report(plan.clone(), &report)?.verdict;
            let data = serde_json::json!({
                "checker": bucket.checker, "complete": is_complete, "before": before, "left": size(&plan),
                "faults": shrink::fault_ids(&plan), "page": format!("{SMALLEST}/index.html"),
            });
            add_to_page(directory, PageAddition::Shrunk, &data)?;
            rows.push(("shrunk", format!("to {}; from {before}", size(&plan))));
            rows.extend(
                (!is_complete).then(|| ("further", crate::report::commands(&report).shrink)),
            );
        }
        let finding = wanted(&verdict, Some(&bucket.checker))?;
        Ok(Failure {
            seed,
            runs_before: 0,
            check: finding.checker.clone(),
            reason: finding.reason.clone(),
            faults: plan.faults.len(),
            operations: operations(&plan),
            status: finding.verdict,
            text: describe(&verdict, finding, &rows, &report),
            report,
        })
    }
}

/// Embeds the result of `shrink` or `why` in a report's page.
pub(super) fn add_to_page(
    directory: &Path,
    addition: PageAddition,
    data: &serde_json::Value,
) -> Result<(), Problem> {
    let path = directory.join("index.html");
    let added = std::fs::read_to_string(&path).and_then(|page| {
        std::fs::write(&path, html::learns(&page, addition, data).unwrap_or(page))
    });
    added.map_err(|error| Problem::Error(format!("{}: {error}", path.display())))
}
