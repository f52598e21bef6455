//! Decides whether a smaller plan fails in the same way as the original.

use std::path::Path;
use std::time::Duration;

use mettle_checker::display::{count, duration};
use mettle_plans::shrink::{self, Candidate, Evaluator, Found, Hit, Smallest, Stop};
use mettle_reports::verdict::{Bucket, Finding};
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_sweep::pool;

use super::cause::{quoted, signature};
use super::runner::Runner;
use super::trials::Trials;
use super::{Problem, focus};
use crate::check::OF_HISTORY;
use crate::holds;
use crate::job::{Job, Judged};
use crate::rules::{ALWAYS, CONVERGE, NO_HANG, NO_PANIC};
use crate::scenario::require_topology;
use crate::schedule::same_until;

/// The file of a report that has the results of the candidates.
const JOURNAL: &str = "shrink.journal";

/// How long a short run waits for a node that keeps exiting with the original's error (ns).
const SHORT_CONVERGE_NS: u64 = 3 * SECOND;

/// The drawn holds are first cut down to those within one of these times before the failure (ns).
const RECENT_HOLDS_NS: [u64; 3] = [SECOND / 4, 2 * SECOND, u64::MAX];

pub(super) struct Candidates<'a> {
    runner: &'a Runner,
    bucket: Bucket,
    /// One error must not shrink into another of the same bucket.
    signature: Bucket,
    original: &'a Plan,
    /// The plan that the candidates are derived from.
    smallest: Plan,
    /// Whether a candidate must pass without its faults, as the original does. A test's own check may also fail only
    /// because the run has become too short for it.
    needs_faults: bool,
    /// Whether the failure is a node that keeps exiting with one error, which shows long before the deadline.
    is_crash_loop: bool,
    /// Whether the failure is one of the history, which a run finds only at its end, however early that shows it.
    may_cut: bool,
    trials: Trials<'a, Option<Found>>,
}

/// Returns the details of a failure, with the times of its plan.
pub(super) fn found(judged: &Judged, bucket: &Bucket) -> Option<Found> {
    let mut found = Found::of(&judged.verdict, judged.strikes.clone(), bucket)?;
    let starts = found.strikes.iter_mut().map(|it| &mut it.start_ns);
    for ns in starts.chain(&mut found.at_ns).chain([&mut found.end_ns]) {
        *ns = ns.saturating_sub(judged.origin_ns);
    }
    Some(found)
}

impl<'a> Candidates<'a> {
    /// Begins or resumes the search for a finding of the run whose report is in `directory`.
    pub(super) fn open(
        runner: &'a Runner,
        original: &'a Plan,
        judged: &Judged,
        finding: &Finding,
        directory: &Path,
        limit: Duration,
    ) -> Result<Candidates<'a>, Problem> {
        let signature = signature(finding);
        let trials = Trials::open(runner, &directory.join(JOURNAL), judged, &signature, limit)?;
        trials.set_status(format!("shrinking {}", size(original, judged.holds.len())));
        let mut candidates = Candidates {
            runner,
            bucket: Bucket::of(finding),
            signature,
            original,
            smallest: original.clone(),
            needs_faults: false,
            is_crash_loop: finding.checker == CONVERGE && quoted(finding).is_some(),
            may_cut: OF_HISTORY.contains(&finding.checker.as_str()),
            trials,
        };
        candidates.needs_faults = runner.test.system.has_own_checks()
            && candidates.fails_without_faults(original, None) == Ok(false);
        Ok(candidates)
    }

    /// A candidate without a verdict does not fail in the same way. The search confirms a short run with a whole one.
    fn run(&self, mut plan: Plan, beyond_ns: Option<u64>) -> Result<Option<Found>, Stop> {
        let shared_until_ns = same_until(&plan, &self.smallest);
        if beyond_ns.is_some() && self.is_crash_loop {
            plan.converge_ns = plan.converge_ns.min(SHORT_CONVERGE_NS);
        }
        let is_same = |judged: &Judged| {
            judged.verdict.findings.iter().any(|finding| signature(finding) == self.signature)
        };
        let summarize = |judged: Result<Judged, Problem>| {
            Ok(judged.ok().filter(is_same).and_then(|judged| found(&judged, &self.bucket)))
        };
        let end_ns =
            beyond_ns.filter(|_| self.may_cut).map(|beyond_ns| plan.duration_ns + beyond_ns);
        self.trials
            .run(Job { end_ns, shared_until_ns, ..self.runner.job(plan) }, summarize)
            .ok()
            .flatten()
            .ok_or(Stop::Time)
    }

    fn fails_without_faults(&self, plan: &Plan, beyond_ns: Option<u64>) -> Result<bool, Stop> {
        Ok(plan.faults.is_empty()
            || self.run(Plan { faults: Vec::new(), ..plan.clone() }, beyond_ns)?.is_some())
    }

    fn evaluate(&self, plan: Plan, beyond_ns: Option<u64>) -> Result<Option<Smallest>, Stop> {
        let Some(found) = self.run(plan.clone(), beyond_ns)? else { return Ok(None) };
        let is_spurious = self.needs_faults && self.fails_without_faults(&plan, beyond_ns)?;
        Ok((!is_spurious).then_some(Smallest { plan, found }))
    }

    /// Replaces the drawn holds with none, or with a list of them, from which the search can remove single ones.
    pub(super) fn list_holds(&mut self, begin: Smallest, drawn: &[PlannedFault]) -> Smallest {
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
        match self.first(candidates, &candidate, Some(0)) {
            Ok(Some(hit)) => hit.smallest,
            _ => begin,
        }
    }

    /// Keeps only the operations around those that the finding cites, if that preserves it.
    pub(super) fn focus(&mut self, begin: Smallest) -> Result<Smallest, Problem> {
        let judged = self.runner.run(&self.runner.job(begin.plan.clone()))?;
        let finding = shrink::finding(&judged.verdict.findings, &self.bucket);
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

impl Evaluator for Candidates<'_> {
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        let work = |place| {
            let plan = plan(place).filter(|plan| self.is_fair(plan))?;
            let smallest = self.evaluate(plan, beyond_ns).transpose()?;
            Some(smallest.map(|smallest| Hit { place, smallest }))
        };
        let hit = pool::first(0..candidates, self.runner.jobs, work).transpose()?;
        if let Some(hit) = &hit {
            self.smallest.clone_from(&hit.smallest.plan);
            self.trials.set_status(format!("shrunk to {}", size(&hit.smallest.plan, 0)));
        }
        Ok(hit)
    }
}

pub(super) fn operations(plan: &Plan) -> usize {
    plan.tape.as_ref().map_or(0, |tape| tape.steps.len())
}

pub(super) fn faults(plan: &Plan) -> usize {
    plan.faults.iter().filter(|planned| !holds::is_hold(planned)).count()
}

/// Describes the size of a plan whose run has drawn `drawn_holds`.
pub(super) fn size(plan: &Plan, drawn_holds: usize) -> String {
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
