//! Shrinks a failed run with the search of `mettle-plans`, and writes the smallest run's report.

use mettle_sweep::command::verify::AFTER_SHRINK;
use mettle_sweep::flags::SMALLEST;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use mettle_plans::shrink::{self, Search, Smallest};
use mettle_reports::html::{self, PageAddition};
use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_sweep::driver::Shrunk;
use mettle_sweep::{Circumstances, PlanSize};

use super::candidates::{Candidates, faults, found, operations, size};
use super::cause::{fired_faults, signature};
use super::failure::{export_row, view, wanted};
use super::runner::Runner;
use super::{Failure, Problem};
use crate::check::OF_HISTORY;
use crate::holds;
use crate::job::Judged;

/// The number of runs for which time is kept after the search: the smallest run, its control and its report.
const CLOSING_RUNS: u32 = 3;

fn shrunk(plan: &Plan, judged: &Judged, complete: bool, sizes: String, report: &Path) -> Shrunk {
    let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
    let clients: BTreeSet<_> = steps.map(|step| step.name.client).collect();
    Shrunk {
        complete,
        sizes,
        left: PlanSize {
            faults: faults(plan) as u64,
            operations: operations(plan) as u64,
            clients: clients.len() as u64,
            members: plan.members,
            seconds: plan.duration_ns as f64 / 1e9,
            ..PlanSize::default()
        },
        report: report.display().to_string(),
        repro: crate::report::commands(report).replay,
        needs: Circumstances { request: Vec::new(), actions: fired_faults(&judged.verdict) },
    }
}

impl Runner {
    /// Returns the smallest run that fails as `finding` does, and whether the search has ended by itself. Returns `None`
    /// for an inconclusive run, which is not shrunk.
    fn search(
        &self,
        original: &Plan,
        judged: &Judged,
        finding: &Finding,
        directory: &Path,
        limit: Duration,
    ) -> Result<Option<(Plan, Judged, bool)>, Problem> {
        let bucket = mettle_reports::verdict::Bucket::of(finding);
        let Some(found) = found(judged, &bucket).filter(|_| !limit.is_zero()) else {
            return Ok(None);
        };
        let limit = limit.saturating_sub(CLOSING_RUNS * judged.real_time).max(limit / 2);
        let mut candidates = Candidates::open(self, original, judged, finding, directory, limit)?;
        let plan = Plan { floor: Floor::default(), dropped: Vec::new(), ..original.clone() };
        let mut begin = Smallest { plan: plan.clone(), found };
        if holds::are_drawn(original) {
            begin = candidates.list_holds(begin, &judged.holds);
        }
        if OF_HISTORY.contains(&bucket.checker.as_str()) {
            begin = candidates.focus(begin)?;
        }
        let mut search = Search::new(begin, &mut candidates);
        let is_complete = shrink::shrink(&mut search, &bucket).is_ok();
        // A search that has stopped early may have seen its last plans only in short runs.
        for plan in search.fallbacks().into_iter().map(|fallback| fallback.plan) {
            let whole = self.run(&self.job(plan.clone()))?;
            if whole.verdict.findings.iter().any(|other| signature(other) == signature(finding)) {
                return Ok(Some((plan, whole, is_complete)));
            }
        }
        let whole = self.run(&self.job(plan.clone()))?;
        Ok(Some((plan, whole, false)))
    }

    /// Shrinks the run whose report is in `directory`, for the failure of `check` or its first one.
    pub(super) fn shrink(
        &self,
        mut plan: Plan,
        mut judged: Judged,
        check: Option<&str>,
        directory: &Path,
        limit: Duration,
    ) -> Result<Failure, Problem> {
        mettle_output::report::check(directory).map_err(Problem::error)?;
        let finding = wanted(&judged.verdict, check)?;
        let bucket = mettle_reports::verdict::Bucket::of(finding);
        let original = &plan.clone();
        let seed = plan.seed;
        let before = size(&plan, judged.holds.len());
        let mut report = directory.to_owned();
        let mut sizes = String::new();
        let mut is_complete = false;
        let smallest = self.search(original, &judged, finding, directory, limit)?;
        let is_shrunk = smallest.is_some();
        if let Some(smallest) = smallest {
            (plan, judged, is_complete) = smallest;
            let left = size(&plan, judged.holds.len());
            // A smallest run is replaced by a still smaller one.
            if !directory.ends_with(SMALLEST) {
                report.push(SMALLEST);
                let data = serde_json::json!({
                    "checker": bucket.checker, "complete": is_complete, "before": before, "left": left,
                    "faults": shrink::fault_ids(&plan), "page": format!("{SMALLEST}/index.html"),
                });
                add_to_page(directory, PageAddition::Shrunk, &data)?;
            }
            sizes = Shrunk::sizes(&left, &before);
        }
        let finding = wanted(&judged.verdict, Some(&bucket.checker))?;
        let mut job = self.report_job(plan.clone(), &report);
        job.output.note = self.profile_note([&plan, original], &judged, finding, &report);
        if is_shrunk {
            job.output.usual_lines = self.usual_lines(&plan);
        }
        if job.output.note.is_some() || is_shrunk {
            judged = self.run(&job)?;
        }
        let finding = wanted(&judged.verdict, Some(&bucket.checker))?;
        let check = Some(&*finding.checker);
        let shrunk = shrunk(&plan, &judged, is_complete, sizes, &report);
        let view = if is_shrunk {
            let mut view =
                shrunk.view(check, directory, crate::report::tool()).map_err(Problem::error)?;
            view.rows.extend(export_row(&judged, check, &report));
            view
        } else {
            view(&judged, check, &report)
        };
        if is_shrunk && self.is_command {
            let limit = AFTER_SHRINK.min(limit / 6);
            self.reseeded(&plan, |runs| runs.measure(&finding.checker, limit, &report))
                .map_err(Problem::error)?;
        }
        Ok(Failure {
            seed,
            runs_before: 0,
            runs: 1,
            others: Vec::new(),
            check: finding.checker.clone(),
            reason: finding.reason.clone(),
            faults: faults(&plan),
            operations: operations(&plan),
            view,
            rest: Vec::new(),
            shrunk,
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
        mettle_output::write(
            &path,
            mettle_output::OutputKind::Page,
            html::learns(&page, addition, data).unwrap_or(page),
        )
    });
    added.map_err(|error| Problem::Error(format!("{}: {error}", path.display())))
}
