//! Follows what the runs of a sweep reach, and makes the plans that continue the promising ones.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

use mettle_debugger::CoverageRequest;
use mettle_output::OutputKind;
use mettle_reports::commands::quoted;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::time::SECOND;
use mettle_sweep::flags::SweepFlags;
use mettle_sweep::reach::Tracker;
use mettle_sweep::{Continuation, RunReach};
use mettle_world::stream::Streams;

use super::feedback::{Feedback, Lead};
use super::runner::Runner;
use super::say;
use crate::job::{Job, Judged};
use crate::schedule::STEP_NS;
use crate::{continuation, saved};

/// A run is not continued from later than this, which also ends a chain of continuations (ns).
const LATEST_NS: u64 = 120 * SECOND;
const SAVED_PLANS_MAX: u64 = 1000;

pub(super) struct Guide {
    pub(super) tracker: Tracker,
    /// Whether the system has noticed the breakpoints, so that later runs have none.
    is_off: AtomicBool,
    feedback: Option<Mutex<Feedback>>,
    /// The command that runs a saved plan, without its path.
    run_plan: String,
    saved_plans: AtomicU64,
}

impl Guide {
    pub(super) fn new(flags: &SweepFlags, run_plan: String) -> Result<Option<Guide>, String> {
        let feedback = (!flags.no_feedback && flags.crash_points.is_none()).then(Mutex::default);
        Ok(Tracker::new(flags)?.map(|tracker| Guide {
            tracker,
            is_off: false.into(),
            feedback,
            run_plan,
            saved_plans: 0.into(),
        }))
    }

    pub(super) fn request(&self) -> Option<CoverageRequest> {
        (!self.is_off.load(Relaxed)).then(|| self.tracker.request().clone())
    }

    fn feedback(&self) -> Option<MutexGuard<'_, Feedback>> {
        let feedback = self.feedback.as_ref().filter(|_| !self.is_off.load(Relaxed))?;
        Some(feedback.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Makes a run without faults. If the system has short runs, it is one, and its boot serves the seeds too.
    pub(super) fn control(&self, runner: &Runner, seed: u64) -> Option<RunReach> {
        let mut plan = runner.short_plan(seed).or_else(|| runner.plan(seed).ok())?;
        runner.generate(&mut plan).ok()?;
        (plan.faults, plan.floor) = (Vec::new(), Floor::default());
        let shares_start = plan.boot.is_some();
        runner.run(&Job { shares_start, coverage: self.request(), ..runner.job(plan) }).ok()?.reach
    }

    /// Returns what is new in a run. If that has passed, it may become a lead.
    pub(super) fn observe(
        &self,
        runner: &Runner,
        plan: &Plan,
        judged: &mut Judged,
        origin: Option<&Lead>,
    ) -> Option<RunReach> {
        let mut reach = judged.reach.take()?;
        let new_ns = self.tracker.sift(&mut reach).filter(|_| judged.verdict.findings.is_empty());
        let Some(mut feedback) = self.feedback() else { return Some(reach) };
        if origin.is_none() {
            feedback.count_seed();
        }
        // What a continuation reaches before its own faults says nothing about them.
        let is_useful = |at_ns: &u64| (origin.map_or(0, |it| it.at_ns)..LATEST_NS).contains(at_ns);
        if let Some(at_ns) =
            new_ns.and_then(|ns| ns.checked_sub(judged.origin_ns)).filter(is_useful)
            && let Some(short) = runner.short_plan(plan.seed)
        {
            let begun = judged.strikes.iter().filter(|it| it.start_ns <= judged.origin_ns + at_ns);
            let begun: Vec<u32> = begun.map(|it| it.id).collect();
            let mut stem =
                continuation::stem(plan, &begun, at_ns + 1, short.duration_ns, &runner.test.system);
            if runner.generate(&mut stem).is_ok() {
                feedback.add(stem, at_ns + 1, origin);
            }
        }
        Some(reach)
    }

    /// Returns the next continuation and its lead, unless they have had their share of the runs.
    pub(super) fn next(&self, runner: &Runner, place: Continuation) -> Option<(Job, Lead)> {
        let lead = self.feedback()?.next()?;
        let mut stream =
            Streams::new(place.after_seed).open("continuation", place.number.into(), 0);
        let donor = runner.short_plan(stream.below(u64::MAX))?;
        let plan = continuation::graft(&lead.stem, lead.at_ns, donor);
        let shared_until_ns = Some(lead.at_ns - lead.at_ns % STEP_NS).filter(|ns| *ns > 0);
        Some((Job { shares_start: true, shared_until_ns, ..runner.job(plan) }, lead))
    }

    /// Saves the plan of a continuation, which no seed draws, and returns the command that runs it.
    pub(super) fn save(&self, runner: &Runner, plan: &Plan, path: &Path) -> String {
        if self.saved_plans.fetch_add(1, Relaxed) >= SAVED_PLANS_MAX {
            return format!("# only the plans of {SAVED_PLANS_MAX} continuations are saved");
        }
        let text = saved::print(plan, &runner.test.system, None);
        match mettle_output::write_with_parents(path, OutputKind::SavedPlan, text) {
            Ok(()) => format!("{} {}", self.run_plan, quoted(path)),
            Err(error) => format!("# the plan of this continuation was not saved: {error}"),
        }
    }

    /// Turns coverage off if it is why a plan has had another hash than `plain_hash`, and returns whether it is.
    pub(super) fn withdraws(&self, runner: &Runner, plan: &Plan, plain_hash: &str) -> bool {
        let is_plain = |coverage| {
            let judged = runner.run(&Job { coverage, ..runner.job(plan.clone()) });
            judged.is_ok_and(|judged| judged.verdict.trace_hash == plain_hash)
        };
        let is_cause = is_plain(None) && !is_plain(Some(self.tracker.request().clone()));
        if is_cause && !self.is_off.swap(true, Relaxed) {
            say(
                "warning: a program reads its own code and notices the breakpoints, so the sweep goes on without coverage",
            );
        }
        is_cause
    }
}
