//! Searches for the first seed that catches a planted bug, and checks that the seeds pass without the bug.

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::planted::{Bug, Plant};
use mettle_scenarios::{Plan, Scenario};
use mettle_sweep::pool;

use super::load::{one_scenario, warn_of_retired};
use super::shrink::STEPS;
use crate::args::SearchArgs;
use crate::error::HarnessError;
use crate::parent::{self, RunJob};
use crate::planner;

/// A run that caught a planted bug: its seed, the check that failed, and the reason.
#[derive(Debug)]
pub(super) struct Catch {
    pub(super) seed: u64,
    pub(super) checker: String,
    pub(super) reason: String,
}

/// The result of a search for one bug.
#[derive(Debug, Default)]
pub(super) struct SearchResult {
    pub(super) caught: Option<Catch>,
    /// Harness errors, by seed.
    pub(super) errors: BTreeMap<u64, HarnessError>,
}

impl SearchArgs {
    /// Returns the bugs named on the command line, or else all bugs that have a scenario. Warns of retired ones, and
    /// leaves them out.
    pub(super) fn chosen(&self) -> Vec<Bug> {
        let hunted = Bug::all().filter(|bug| !bug.is_regression());
        warn_of_retired(self.bugs.iter().copied());
        let named = self.bugs.iter().copied().filter(|bug| !bug.is_retired());
        if self.bugs.is_empty() { hunted.collect() } else { named.collect() }
    }

    /// Returns the scenario to search for `bug`.
    pub(super) fn scenario_of(&self, bug: Bug) -> Result<Scenario, HarnessError> {
        if bug.is_regression() && self.scenario.is_none() {
            return Err(HarnessError::BugWithoutScenario { bug });
        }
        let word = self.scenario.as_deref().unwrap_or(bug.scenario());
        one_scenario(word, &[]).map(|(_, scenario)| scenario)
    }

    /// Returns the maximum number of seeds to try for `bug`.
    pub(super) fn seeds_of(&self, bug: Bug) -> u64 {
        self.max_seeds.unwrap_or(bug.seeds())
    }

    /// Returns the number of parallel runs.
    pub(super) fn jobs(&self) -> usize {
        self.jobs.map_or_else(pool::cores, usize::from)
    }
}

/// Returns the plan for a seed, with `bug` enabled on all members.
pub(super) fn plan_with(bug: Bug, scenario: &Scenario, seed: u64) -> Plan {
    planner::plan(scenario, seed, &[Plant { bug, member: None }])
}

/// Returns the verdict's first failure, if the run violated a guarantee or failed to converge.
pub(super) fn caught(verdict: Verdict) -> Option<Catch> {
    let is_caught = matches!(verdict.verdict, Status::Broken | Status::NoConvergence);
    is_caught.then(|| Catch {
        seed: verdict.seed,
        checker: verdict.checker.unwrap_or_default(),
        reason: verdict.reason.unwrap_or_default(),
    })
}

/// Searches seeds `1..=most` for the first one that catches the bug.
pub(super) fn hunt(bug: Bug, scenario: &Scenario, most: u64, jobs: usize) -> SearchResult {
    let mut hunt = SearchResult::default();
    let run = |seed| {
        (seed, parent::run(&RunJob::new(plan_with(bug, scenario, seed))).verdict.map(caught))
    };
    pool::in_order(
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

/// Finds the first of these offsets from the plan's seed at which the plan catches the bug.
pub(super) fn reseeded(
    bug: Bug,
    plan: &Plan,
    offsets: Range<u64>,
    jobs: usize,
) -> Result<Option<Reseeded>, HarnessError> {
    let seeded = |offset| Plan { seed: plan.seed.wrapping_add(offset), ..plan.clone() };
    first_catch(bug, offsets, seeded, jobs)
}

/// Finds the first of `numbers` for which `plan_of(number)` catches the bug, and reruns that plan without the bug.
pub(super) fn first_catch(
    bug: Bug,
    numbers: Range<u64>,
    plan_of: impl Fn(u64) -> Plan + Sync,
    jobs: usize,
) -> Result<Option<Reseeded>, HarnessError> {
    let checker_of = |number| {
        let plan = Plan { plants: vec![Plant { bug, member: None }], ..plan_of(number) };
        match parent::run(&RunJob { steps: Some(STEPS), ..RunJob::new(plan) }).verdict {
            // A member that panics during unwinding aborts the process, so there is no verdict.
            Err(HarnessError::Unanswered { has_aborted: true, .. }) => Ok(Some("no_panic".into())),
            verdict => verdict.map(|verdict| caught(verdict).map(|catch| catch.checker)),
        }
    };
    let found =
        pool::first(numbers, jobs, |number| Some((number, checker_of(number).transpose()?)));
    let Some((number, checker)) = found else { return Ok(None) };
    let (checker, plan) = (checker?, plan_of(number));
    let clean = parent::run(&RunJob::new(plan.clone())).verdict?;
    Ok(Some(Reseeded { plan, checker, clean }))
}

/// Cached results of runs without a planted bug, by scenario, so that bugs with the same scenario share them.
#[derive(Debug, Default)]
pub(super) struct CleanRuns(BTreeMap<String, Clean>);

/// Results of one scenario without a planted bug.
#[derive(Clone, Debug, Default)]
struct Clean {
    /// Seeds from 1 up to this one have been run.
    seeds: u64,
    /// The first seed that failed, with the reason.
    failed: Option<(u64, String)>,
}

impl CleanRuns {
    /// Returns the first seed in `1..=most` that fails without a planted bug, with the reason.
    pub(super) fn failed(
        &mut self,
        scenario: &Scenario,
        most: u64,
        jobs: usize,
    ) -> Option<(u64, String)> {
        let clean = self.0.entry(scenario.name.clone()).or_default();
        if clean.failed.is_none() && clean.seeds < most {
            let failure = |seed| Some((seed, failure(scenario, seed)?));
            clean.failed = pool::first(clean.seeds + 1..=most, jobs, failure);
            clean.seeds = most;
        }
        clean.failed.clone().filter(|(seed, _)| *seed <= most)
    }
}

/// Runs a seed without a planted bug, and returns the reason if it does not pass.
pub(super) fn failure(scenario: &Scenario, seed: u64) -> Option<String> {
    match parent::run(&RunJob::new(planner::plan(scenario, seed, &[]))).verdict {
        Ok(verdict) if verdict.verdict == Status::Pass => None,
        Ok(verdict) => {
            Some(format!("{}: {}", verdict.verdict.name(), verdict.reason.unwrap_or_default()))
        }
        Err(why) => Some(format!("error: {why}")),
    }
}
