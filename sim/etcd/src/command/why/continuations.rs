//! Reruns a plan in parallel with new seeds from a given time on ("futures"), and counts those that fail the same way.

use std::time::Duration;

use indicatif::ProgressBar;
use mettle_plans::why::Continuations;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_sweep::{Limits, pool};

use super::super::shrink::finding;
use super::subject::Subject;
use crate::console;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob, Snapshots};
use mettle_world::stream::Fork;

/// A copy of a snapshot may take this many times as long as the whole run.
const PATIENCE: f64 = 20.0;

/// Runs reseeded continuations of a plan, within a time limit.
pub(super) struct Futures {
    bucket: Bucket,
    /// Number of continuations per point in time.
    number: u16,
    jobs: usize,
    limits: Limits,
    program: Program,
    snapshots: Snapshots,
    /// Number of runs so far.
    pub(super) runs: u64,
    bar: ProgressBar,
}

impl Futures {
    pub(super) fn new(
        bucket: Bucket,
        number: u16,
        jobs: usize,
        limits: Limits,
        Subject { program, seconds, .. }: &Subject,
    ) -> Futures {
        let bar = console::spinner("{spinner} {pos} tried in {elapsed}; reseeding at {msg}");
        let snapshots =
            Snapshots::new(*program, Duration::from_secs_f64((seconds + 1.0) * PATIENCE));
        Futures { bucket, number, jobs, limits, program: *program, snapshots, runs: 0, bar }
    }

    /// Clears the progress bar.
    pub(super) fn end(&self) {
        self.bar.finish_and_clear();
    }
}

impl Continuations for Futures {
    type Error = HarnessError;

    fn number(&self) -> usize {
        self.number.into()
    }

    fn count(
        &mut self,
        plan: &Plan,
        at_ns: u64,
        futures: usize,
        goes_on: fn(bool) -> bool,
    ) -> Result<Option<u64>, HarnessError> {
        if self.is_over(1.0) {
            return Ok(None);
        }
        self.bar.set_message(format!("{:.3} s", at_ns as f64 / 1e9));
        if futures > 1 {
            self.snapshots.prepare(plan, at_ns);
        }
        let snapshots = Some(&self.snapshots).filter(|_| futures > 1);
        let (bucket, bar, runs) = (&self.bucket, &self.bar, &mut self.runs);
        let (mut failing, mut error, mut is_cut_short) = (0, None, false);
        pool::each(
            1..=futures as u64,
            self.jobs,
            |number| {
                if self.limits.is_past(1.0) {
                    return Ok(None);
                }
                let mut job = RunJob::by(self.program, plan.clone());
                job.fork = Some(Fork { at_ns, number });
                job.seconds = Some(self.limits.left().as_secs() + 1);
                let copied = snapshots.and_then(|it| it.run(Fork { at_ns, number }));
                let judged = copied.map_or_else(|| parent::run_judged(&job).0, Ok)?;
                Ok(Some(finding(&judged.verdict.findings, bucket).is_some()))
            },
            |_, fails: Result<Option<bool>, HarnessError>| {
                let Some(fails) = fails.transpose() else {
                    is_cut_short = true;
                    return false;
                };
                bar.inc(1);
                *runs += 1;
                match fails {
                    Ok(fails) => {
                        failing += u64::from(fails);
                        goes_on(fails)
                    }
                    Err(cause) => {
                        error = Some(cause);
                        false
                    }
                }
            },
        );
        match error {
            None => Ok((!is_cut_short).then_some(failing)),
            Some(_) if self.is_over(1.0) => Ok(None),
            Some(cause) => Err(cause),
        }
    }

    fn is_over(&self, share: f64) -> bool {
        self.limits.is_past(share)
    }
}
