//! Looks for the first seed in which a planted bug is caught, and whether the clean server passes.

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::planted::{Bug, Plant};
use mettle_scenarios::{Plan, Scenario};

use super::chosen::one_scenario;
use super::shrink::STEPS;
use crate::args::HuntArgs;
use crate::error::HarnessError;
use crate::parent::{self, RunJob};
use crate::planner;

/// Who caught a bug, and why.
#[derive(Debug)]
pub(super) struct Catch {
    pub(super) seed: u64,
    pub(super) checker: String,
    pub(super) reason: String,
}

/// What one look for a bug found.
#[derive(Debug, Default)]
pub(super) struct Hunt {
    pub(super) caught: Option<Catch>,
    /// Seeds whose run has no verdict.
    pub(super) errors: BTreeMap<u64, HarnessError>,
}

impl HuntArgs {
    /// The bugs to look for: those that are named, else all that have a scenario.
    pub(super) fn chosen(&self) -> Vec<Bug> {
        let hunted = Bug::all().filter(|bug| !bug.is_regression());
        if self.bugs.is_empty() { hunted.collect() } else { self.bugs.clone() }
    }

    /// Where to look for a bug.
    pub(super) fn scenario_of(&self, bug: Bug) -> Result<Scenario, HarnessError> {
        if bug.is_regression() && self.scenario.is_none() {
            return Err(HarnessError::BugWithoutScenario { bug });
        }
        let word = self.scenario.as_deref().unwrap_or(bug.scenario());
        one_scenario(word).map(|(_, scenario)| scenario)
    }

    /// How many seeds to look at for a bug.
    pub(super) fn seeds_of(&self, bug: Bug) -> u64 {
        self.max_seeds.unwrap_or(bug.seeds())
    }

    /// How many runs at a time.
    pub(super) fn jobs(&self) -> usize {
        self.jobs.map_or_else(parent::cores, usize::from)
    }
}

/// The plan in which a bug is awake in all members.
pub(super) fn plan_with(bug: Bug, scenario: &Scenario, seed: u64) -> Plan {
    planner::plan(scenario, seed, &[Plant { bug, member: None }])
}

/// Who is the first to find something wrong in a run, if anybody is.
pub(super) fn caught(verdict: Verdict) -> Option<Catch> {
    let is_caught = matches!(verdict.verdict, Status::Broken | Status::NoConvergence);
    is_caught.then(|| Catch {
        seed: verdict.seed,
        checker: verdict.checker.unwrap_or_default(),
        reason: verdict.reason.unwrap_or_default(),
    })
}

/// Looks for the first seed, from 1 on, in which the bug is caught.
pub(super) fn hunt(bug: Bug, scenario: &Scenario, most: u64, jobs: usize) -> Hunt {
    let mut hunt = Hunt::default();
    let run = |seed| {
        (seed, parent::run(&RunJob::new(plan_with(bug, scenario, seed))).verdict.map(caught))
    };
    parent::in_order(
        1..=most,
        jobs,
        run,
        |(_, end)| matches!(end, Ok(Some(_))),
        |(seed, end)| {
            match end {
                Ok(catch) => hunt.caught = catch,
                Err(why) => drop(hunt.errors.insert(seed, why)),
            }
            hunt.caught.is_none()
        },
    );
    hunt
}

/// A plan whose seed catches a bug.
pub(super) struct Reseeded {
    /// The plan, with the bug disabled.
    pub(super) plan: Plan,
    pub(super) checker: String,
    /// The verdict of the same run without the bug.
    pub(super) clean: Verdict,
}

/// The first seed, at these offsets from the plan's own, with which a plan catches a bug.
pub(super) fn reseeded(
    bug: Bug,
    plan: &Plan,
    offsets: Range<u64>,
    jobs: usize,
) -> Result<Option<Reseeded>, HarnessError> {
    let seeded = |offset| Plan { seed: plan.seed.wrapping_add(offset), ..plan.clone() };
    first_catch(bug, offsets, seeded, jobs)
}

/// The first of the plans, by number, that catches a bug.
pub(super) fn first_catch(
    bug: Bug,
    numbers: Range<u64>,
    plan_of: impl Fn(u64) -> Plan + Sync,
    jobs: usize,
) -> Result<Option<Reseeded>, HarnessError> {
    let checker_of = |number| {
        let plan = Plan { plants: vec![Plant { bug, member: None }], ..plan_of(number) };
        match parent::run(&RunJob { steps: Some(STEPS), ..RunJob::new(plan) }).verdict {
            // A member that panics while it unwinds aborts the whole run.
            Err(HarnessError::Unanswered { has_aborted: true, .. }) => Ok(Some("no_panic".into())),
            verdict => verdict.map(|verdict| caught(verdict).map(|catch| catch.checker)),
        }
    };
    let found =
        parent::first(numbers, jobs, |number| Some((number, checker_of(number).transpose()?)));
    let Some((number, checker)) = found else { return Ok(None) };
    let (checker, plan) = (checker?, plan_of(number));
    let clean = parent::run(&RunJob::new(plan.clone())).verdict?;
    Ok(Some(Reseeded { plan, checker, clean }))
}

/// What the clean server came to, by scenario: bugs that share one share its runs.
#[derive(Debug, Default)]
pub(super) struct CleanRuns(BTreeMap<String, Clean>);

/// The clean server in one scenario.
#[derive(Clone, Debug, Default)]
struct Clean {
    /// It was run with the seeds from 1 to this one.
    seeds: u64,
    /// The first seed that it did not pass, and why.
    failed: Option<(u64, String)>,
}

impl CleanRuns {
    /// The first of the seeds from 1 on that the clean server does not pass, if there is one.
    pub(super) fn failed(
        &mut self,
        scenario: &Scenario,
        most: u64,
        jobs: usize,
    ) -> Option<(u64, String)> {
        let clean = self.0.entry(scenario.name.clone()).or_default();
        if clean.failed.is_none() && clean.seeds < most {
            let failure = |seed| Some((seed, failure(scenario, seed)?));
            clean.failed = parent::first(clean.seeds + 1..=most, jobs, failure);
            clean.seeds = most;
        }
        clean.failed.clone().filter(|(seed, _)| *seed <= most)
    }
}

/// Why the server fails a seed without a planted bug, if it does.
pub(super) fn failure(scenario: &Scenario, seed: u64) -> Option<String> {
    match parent::run(&RunJob::new(planner::plan(scenario, seed, &[]))).verdict {
        Ok(verdict) if verdict.verdict == Status::Pass => None,
        Ok(verdict) => {
            Some(format!("{}: {}", verdict.verdict.name(), verdict.reason.unwrap_or_default()))
        }
        Err(why) => Some(format!("error: {why}")),
    }
}
