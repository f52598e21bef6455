//! The search from one starting seed. Runs execute in parallel, and their results are processed in seed order.

use indicatif::ProgressBar;
use mettle_scenarios::Scenario;
use mettle_scenarios::planted::Bug;
use mettle_sweep::{Limits, pool};

use super::super::bug_search::{Catch, caught, failure, plan_with};
use super::checkpoint::{Caught, Checkpoint, Start};
use crate::console;
use crate::error::HarnessError;
use crate::parent::{self, RunEnd, RunJob};

/// Distance between starting seeds. It equals the largest `--max-seeds`, so searches never overlap.
const APART: u64 = 1_000_000;

/// The parameters of the searches for one bug.
pub(super) struct BugSearch<'a> {
    pub(super) bug: Bug,
    pub(super) scenario: &'a Scenario,
    /// Maximum number of runs per starting seed.
    pub(super) most: u64,
    /// Number of parallel runs.
    pub(super) jobs: usize,
    pub(super) limits: &'a Limits,
}

/// The result of one run.
struct Ended {
    caught: Result<Option<Catch>, HarnessError>,
    cpu_seconds: f64,
}

impl Ended {
    fn of(end: RunEnd) -> Ended {
        Ended { caught: end.verdict.map(caught), cpu_seconds: end.cost.cpu_seconds }
    }
}

impl BugSearch<'_> {
    /// Resumes search `number`, until it catches the bug, reaches the run limit or is interrupted.
    pub(super) fn resume(
        &self,
        number: u64,
        checkpoint: &mut Checkpoint,
    ) -> Result<(), HarnessError> {
        let mut start = checkpoint.start(self.bug, number);
        let bar = console::spinner("{spinner} {msg}");
        // The search continues past a failure that also occurs without the bug.
        while start.caught.is_none() && start.runs < self.most && self.limits.reached().is_none() {
            self.until_a_catch(number, &mut start, checkpoint, &bar)?;
        }
        bar.finish_and_clear();
        Ok(())
    }

    fn until_a_catch(
        &self,
        number: u64,
        start: &mut Start,
        checkpoint: &mut Checkpoint,
        bar: &ProgressBar,
    ) -> Result<(), HarnessError> {
        let first = (number - 1) * APART + 1;
        let run = |seed| {
            let job = RunJob::new(plan_with(self.bug, self.scenario, seed));
            self.limits.reached().is_none().then(|| (seed, Ended::of(parent::run(&job))))
        };
        let is_last = |ended: &Option<(u64, Ended)>| {
            ended.as_ref().is_none_or(|(_, it)| matches!(it.caught, Ok(Some(_))))
        };
        let mut kept = Ok(());
        pool::in_order(first + start.runs..first + self.most, self.jobs, run, is_last, |ended| {
            let Some((seed, ended)) = ended else { return false };
            self.record(seed, ended, start, checkpoint);
            kept = checkpoint.keep(self.bug, number, start);
            bar.set_message(format!("{} start {number}: run {}", self.bug, start.runs));
            start.caught.is_none() && kept.is_ok()
        });
        kept
    }

    /// Records the result of the next run in seed order.
    fn record(&self, seed: u64, ended: Ended, start: &mut Start, checkpoint: &mut Checkpoint) {
        start.runs += 1;
        start.cpu_seconds += ended.cpu_seconds;
        match ended.caught {
            Ok(Some(Catch { checker, reason, .. })) => {
                if self.passes_clean(seed, checkpoint) {
                    start.caught = Some(Caught { seed, checker, reason });
                } else {
                    start.not_clean.push(seed);
                }
            }
            Ok(None) => {}
            Err(_) => start.errors.push(seed),
        }
    }

    /// Returns whether a seed passes without the bug, running it unless the result is cached.
    fn passes_clean(&self, seed: u64, checkpoint: &mut Checkpoint) -> bool {
        if let Some(known) = checkpoint.is_clean(seed) {
            return known;
        }
        let passes = failure(self.scenario, seed).is_none();
        checkpoint.keep_clean(seed, passes);
        passes
    }
}
