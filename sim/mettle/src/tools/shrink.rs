//! Shrinks a failed run with the search of `mettle-plans`, and writes the smallest run's report.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::Path;
use std::time::Duration;

use mettle_checker::display::{count, duration};
use mettle_plans::shrink::{self, Candidate, Evaluator, Found, Hit, Search, Smallest, Stop};
use mettle_reports::html::{self, PageAddition};
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::time::SECOND;
use mettle_sweep::driver::Shrunk;
use mettle_sweep::{Circumstances, Limits, PlanSize, pool};

use super::cause::{fired_faults, signature};
use super::failure::{describe, wanted};
use super::runner::Runner;
use super::{Failure, Problem, focus, say};
use crate::check::OF_HISTORY;
use crate::holds;
use crate::job::Judged;
use crate::rules::{ALWAYS, NO_HANG, NO_PANIC};
use crate::scenario::require_topology;

/// The directory of the smallest run, within the report of the original.
const SMALLEST: &str = "smallest";

/// The drawn holds are first cut down to those within one of these times before the failure (ns).
const RECENT_HOLDS_NS: [u64; 3] = [SECOND / 4, 2 * SECOND, u64::MAX];

struct Runs<'a> {
    runner: &'a Runner,
    bucket: &'a Bucket,
    /// One error must not shrink into another of the same bucket.
    signature: Bucket,
    original: &'a Plan,
    /// Whether a candidate must pass without its faults, as the original does. A test's own check may also fail only
    /// because the run has become too short for it.
    needs_faults: bool,
    limits: Limits,
}

/// Returns the details of a failure, with the times of its plan.
fn found(judged: &Judged, bucket: &Bucket) -> Option<Found> {
    let mut found = Found::of(&judged.verdict, judged.strikes.clone(), bucket)?;
    let starts = found.strikes.iter_mut().map(|it| &mut it.start_ns);
    for ns in starts.chain(&mut found.at_ns).chain([&mut found.end_ns]) {
        *ns = ns.saturating_sub(judged.origin_ns);
    }
    Some(found)
}

impl Runs<'_> {
    /// A candidate without a verdict does not fail in the same way.
    fn run(&self, plan: Plan) -> Option<Found> {
        let judged = self.runner.run(&self.runner.job(plan)).ok()?;
        let is_same = judged.verdict.findings.iter().any(|it| signature(it) == self.signature);
        found(&judged, self.bucket).filter(|_| is_same)
    }

    fn fails_without_faults(&self, plan: &Plan) -> bool {
        plan.faults.is_empty() || self.run(Plan { faults: Vec::new(), ..plan.clone() }).is_some()
    }

    /// Replaces the drawn holds with none, or with a list of them, from which the search can remove single ones.
    fn list_holds(&mut self, begin: Smallest, drawn: &[PlannedFault]) -> Smallest {
        let found_ns = begin.found.at_ns.unwrap_or(begin.found.end_ns);
        let candidate = |index: usize| {
            let Some(index) = index.checked_sub(1) else {
                return Some(holds::without(&begin.plan));
            };
            let since_ns = found_ns.saturating_sub(RECENT_HOLDS_NS[index]);
            let mut kept = drawn.to_vec();
            kept.retain(|hold| since_ns <= hold.at_ns);
            Some(holds::replace(&begin.plan, &kept))
        };
        let candidates = if drawn.is_empty() { 1 } else { 1 + RECENT_HOLDS_NS.len() };
        match self.first(candidates, &candidate, None) {
            Ok(Some(hit)) => hit.smallest,
            _ => begin,
        }
    }

    /// Keeps only the operations around those that the finding cites, if that preserves it.
    fn focus(&mut self, begin: Smallest) -> Result<Smallest, Problem> {
        let judged = self.runner.run(&self.runner.job(begin.plan.clone()))?;
        let finding = shrink::finding(&judged.verdict.findings, self.bucket);
        let plans = finding
            .map(|finding| focus::candidates(&begin.plan, &judged, finding))
            .unwrap_or_default();
        let hit = self.first(plans.len(), &|index| Some(plans[index].clone()), None);
        Ok(hit.ok().flatten().map_or(begin, |hit| hit.smallest))
    }

    /// Returns false for a reduction that could make a correct system fail in the same way.
    fn is_fair(&self, plan: &Plan) -> bool {
        let (system, original, check) =
            (&self.runner.test.system, self.original, self.bucket.checker.as_str());
        // Fewer nodes may lack a quorum, a copy or a peer that the test names.
        let may_lose_nodes = !system.has_own_checks()
            && system.actions.is_empty()
            && (OF_HISTORY.contains(&check) || [NO_PANIC, ALWAYS].contains(&check));
        let leaves_time = plan.converge_ns == original.converge_ns
            && (check != NO_HANG || plan.duration_ns == original.duration_ns);
        require_topology(system, plan.members, plan.duration_ns).is_ok()
            && (plan.members == original.members || may_lose_nodes && plan.members >= 3)
            && plan.traffic.deadline_ns >= original.traffic.deadline_ns
            && (leaves_time || !system.has_own_checks())
    }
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
            if self.limits.reached().is_some() {
                return Some(Err(Stop::Time));
            }
            let plan = plan(place).filter(|plan| self.is_fair(plan))?;
            let found = self.run(plan.clone())?;
            let is_spurious = self.needs_faults && self.fails_without_faults(&plan);
            (!is_spurious).then_some(Ok(Hit { place, smallest: Smallest { plan, found } }))
        };
        let hit = pool::first(0..candidates, self.runner.jobs, work).transpose()?;
        // A search takes minutes. In a log, these lines would bury the result.
        if let Some(hit) = hit.as_ref().filter(|_| std::io::stderr().is_terminal()) {
            say(&format!("mettle: shrunk to {}", size(&hit.smallest.plan, 0)));
        }
        Ok(hit)
    }
}

fn operations(plan: &Plan) -> usize {
    plan.tape.as_ref().map_or(0, |tape| tape.steps.len())
}

fn faults(plan: &Plan) -> usize {
    plan.faults.iter().filter(|planned| !holds::is_hold(planned)).count()
}

/// Describes the size of a plan whose run has drawn `drawn_holds`.
fn size(plan: &Plan, drawn_holds: usize) -> String {
    let holds = holds::count_listed(plan) + drawn_holds;
    let parts = [
        Some(count(faults(plan), "fault")),
        (holds > 0).then(|| count(holds, "held thread")),
        Some(count(operations(plan), "operation")),
        Some(count(plan.members as usize, "node")),
        Some(duration(plan.duration_ns)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn shrunk(plan: &Plan, judged: &Judged, complete: bool, report: &Path) -> Shrunk {
    let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
    let clients: BTreeSet<_> = steps.map(|step| step.name.client).collect();
    Shrunk {
        complete,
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
        let (seed, before, mut report) =
            (plan.seed, size(&plan, judged.holds.len()), directory.to_owned());
        let (mut plan, mut judged, mut rows) = (plan, judged, Vec::new());
        let original = &plan.clone();
        let mut is_complete = false;
        // An inconclusive run is not shrunk.
        if let Some(found) = found(&judged, &bucket).filter(|_| !limit.is_zero()) {
            let mut runs = Runs {
                runner: self,
                bucket: &bucket,
                signature: signature(wanted(&judged.verdict, check)?),
                original,
                needs_faults: false,
                limits: Limits::start(limit),
            };
            runs.needs_faults =
                self.test.system.has_own_checks() && !runs.fails_without_faults(original);
            let mut begin = Smallest {
                plan: Plan { floor: Floor::default(), dropped: Vec::new(), ..plan },
                found,
            };
            if holds::are_drawn(original) {
                begin = runs.list_holds(begin, &judged.holds);
            }
            if OF_HISTORY.contains(&bucket.checker.as_str()) {
                begin = runs.focus(begin)?;
            }
            let mut search = Search::new(begin, &mut runs);
            is_complete = shrink::shrink(&mut search, &bucket).is_ok();
            (plan, report) = (search.smallest.plan, directory.join(SMALLEST));
            judged = self.run(&self.job(plan.clone()))?;
            let data = serde_json::json!({
                "checker": bucket.checker, "complete": is_complete, "before": before, "left": size(&plan, judged.holds.len()),
                "faults": shrink::fault_ids(&plan), "page": format!("{SMALLEST}/index.html"),
            });
            add_to_page(directory, PageAddition::Shrunk, &data)?;
            rows.push(("shrunk", format!("to {}; from {before}", size(&plan, judged.holds.len()))));
            rows.extend(
                (!is_complete).then(|| ("further", crate::report::commands(&report).shrink)),
            );
        }
        let finding = wanted(&judged.verdict, Some(&bucket.checker))?;
        let mut job = self.report_job(plan.clone(), &report);
        job.output.note = self.profile_note([&plan, original], &judged, finding, &report);
        if job.output.note.is_some() || report != directory {
            judged = self.run(&job)?;
        }
        let finding = wanted(&judged.verdict, Some(&bucket.checker))?;
        Ok(Failure {
            seed,
            runs_before: 0,
            runs: 1,
            others: Vec::new(),
            check: finding.checker.clone(),
            reason: finding.reason.clone(),
            faults: faults(&plan),
            operations: operations(&plan),
            status: finding.verdict,
            text: describe(&judged, finding, &rows, &report),
            shrunk: shrunk(&plan, &judged, is_complete, &report),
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
