//! Runs shrink candidates in parallel, each in its own process.
//!
//! Candidates start in order, and every started one runs to completion unless time runs out. The first failing
//! candidate is therefore well defined, whatever the number of jobs or the completion order.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::ProgressBar;
use mettle_reports::verdict::{Bucket, Finding, Status};
use mettle_scenarios::Plan;

use super::super::sweep::hash;
use super::clock::Clock;
use super::journal::Journal;
use super::plan_size::size_of_plan;
use super::scenario_file::is_readable;
use crate::child::Judged;
use crate::console;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use mettle_plans::shrink::Found;
use mettle_plans::shrink::{Candidate, Evaluator, Hit, Smallest, Stop};
use mettle_sweep::{interrupt, pool};
use mettle_world::trace::InspectOptions;

/// Step limit of the linearizability search for a candidate. A shrunk run has more writes with unknown outcomes than
/// the original, and a history that is expensive to check would also be hard to read.
pub(in super::super) const STEPS: u64 = 200_000;

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Number of parallel runs.
    pub(super) jobs: usize,
    /// Maximum number of candidates, including those found in the journal.
    pub(super) runs: u64,
    /// Wall-clock time limit, including the initial run and the report.
    pub(super) time: Option<Duration>,
    /// The executable that runs the candidates.
    pub(super) program: Program,
}

/// Runs candidates, skipping those whose result is already in the journal.
pub(super) struct Runs {
    bucket: Bucket,
    bounds: Bounds,
    /// Whether the initial plan can be written as a scenario. If so, candidates that cannot are rejected.
    is_readable: bool,
    journal: Journal,
    folder: PathBuf,
    pub(super) clock: Clock,
    /// Number of candidates tried, including those found in the journal.
    pub(super) tried: u64,
    /// Number of child processes started.
    pub(super) started: u64,
    /// Number of candidates on which the check reached no verdict.
    pub(super) undecided: u64,
    /// The most recent harness error. A candidate with an error counts as not reproducing the failure.
    pub(super) failed: Option<HarnessError>,
    bar: ProgressBar,
}

/// The result of one candidate.
struct Ended {
    hash: String,
    plan: Plan,
    found: Result<Option<Found>, HarnessError>,
    is_new: bool,
    /// Whether the check reached no verdict. The candidate is then neither taken nor saved as passing.
    is_undecided: bool,
}

impl Runs {
    /// Starts a search, or resumes it from the journal in `folder`.
    pub(super) fn open(
        folder: &Path,
        plan: &Plan,
        bucket: &Bucket,
        bounds: Bounds,
        clock: Clock,
    ) -> Result<Runs, HarnessError> {
        Ok(Runs {
            journal: Journal::open(folder, &hash(plan.print().as_bytes()), bucket, bounds.program)?,
            bucket: bucket.clone(),
            is_readable: is_readable(plan, bucket, bounds.program.probes),
            bounds,
            folder: folder.to_owned(),
            clock,
            tried: 0,
            started: 0,
            undecided: 0,
            failed: None,

            bar: console::spinner("{spinner} {pos} tried in {elapsed}; smallest: {msg}"),
        })
    }

    /// Returns the executable that runs the candidates.
    pub(super) fn program(&self) -> Program {
        self.bounds.program
    }

    /// Returns the number of candidates in the journal.
    pub(super) fn known(&self) -> usize {
        self.journal.len()
    }

    /// Shows the size of the smallest plan in the progress bar.
    pub(super) fn show(&self, smallest: &Smallest) {
        self.bar.set_message(size_of_plan(smallest).to_string());
    }

    /// Clears the progress bar.
    pub(super) fn end(&self) {
        self.bar.finish_and_clear();
    }

    fn is_late(&self) -> bool {
        self.clock.for_candidates() == Some(Duration::ZERO)
    }

    /// Runs a candidate, or looks it up in the journal. Returns `None` if time ran out first.
    fn one(&self, plan: Plan, beyond_ns: Option<u64>) -> Option<Ended> {
        let cut_ns = beyond_ns.map(|beyond_ns| plan.duration_ns + beyond_ns);
        let hash = hash(format!("{cut_ns:?} {}", plan.print()).as_bytes());
        if let Some(found) = self.journal.known(&hash) {
            return Some(Ended {
                hash,
                plan,
                found: Ok(found.clone()),
                is_new: false,
                is_undecided: false,
            });
        }
        let mut job = RunJob::by(self.bounds.program, plan.clone());
        job.steps = Some(STEPS);
        job.look = Some(InspectOptions { cut_ns, ..InspectOptions::default() }.argument());
        job.seconds = self.clock.for_candidates().map(|left| left.as_secs() + 1);
        let mut judged = parent::run_judged(&job).0;
        let is_open =
            |it: &Finding| it.verdict == Status::Unknown && it.checker == self.bucket.checker;
        let is_undecided = |it: &Judged| it.verdict.findings.iter().any(is_open);
        if cut_ns.is_some() && judged.as_ref().is_ok_and(is_undecided) {
            // The final reads of a full run often decide what became of unanswered writes.
            job.look = None;
            judged = parent::run_judged(&job).0;
        }
        let is_undecided = judged.as_ref().is_ok_and(is_undecided);
        if judged.is_err() && self.is_late() {
            return None;
        }
        let found = judged.map(|judged| Found::of(&judged.verdict, judged.strikes, &self.bucket));
        Some(Ended { hash, plan, found, is_new: true, is_undecided })
    }

    /// Records a candidate's result, and returns the candidate if it reproduced the failure.
    fn record(&mut self, ended: Ended) -> Option<Smallest> {
        let Ended { hash, plan, found, is_new, is_undecided } = ended;
        self.started += u64::from(is_new);
        if is_undecided && matches!(found, Ok(None)) {
            self.undecided += 1;
            return None;
        }
        let kept = found.and_then(|found| {
            self.journal.keep(hash, found.clone())?;
            Ok(found)
        });
        match kept {
            Ok(found) => found.map(|found| Smallest { plan, found }),
            Err(error) => {
                self.failed = Some(error);
                None
            }
        }
    }

    /// Saves the smallest plan so far in the output directory.
    fn keep(&mut self, smallest: &Smallest) {
        let path = self.folder.join("plan.json");
        if let Err(cause) = std::fs::write(&path, smallest.plan.print()) {
            self.failed = Some(HarnessError::ReportUnwritten { path, cause });
        }
        self.show(smallest);
    }
}

impl Evaluator for Runs {
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        let (must, bucket, probes) = (self.is_readable, self.bucket.clone(), self.program().probes);
        let plan = &|place| plan(place).filter(|plan| !must || is_readable(plan, &bucket, probes));
        let hit = self.first_failing(candidates, plan, beyond_ns)?;
        if let Some(hit) = &hit {
            self.keep(&hit.smallest);
        }
        Ok(hit)
    }
}

impl Runs {
    /// Returns the first of the candidates that reproduces the failure.
    pub(super) fn first_failing(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        let left = self.bounds.runs.saturating_sub(self.tried);
        let places: Vec<usize> = (0..candidates).take(left as usize).collect();
        let mut ends: Vec<(usize, Ended)> = Vec::new();
        let (this, bar) = (&*self, &self.bar);
        pool::each(
            &places,
            this.bounds.jobs,
            |place| {
                if interrupt::is_set() || this.is_late() {
                    return ControlFlow::Break(());
                }
                let Some(plan) = plan(*place) else { return ControlFlow::Continue(None) };
                this.one(plan, beyond_ns)
                    .map_or(ControlFlow::Break(()), |ended| ControlFlow::Continue(Some(ended)))
            },
            |place, ended| {
                let ControlFlow::Continue(ended) = ended else { return false };
                bar.inc(1);
                let Some(ended) = ended else { return true };
                let fails = matches!(ended.found, Ok(Some(_)));
                ends.push((place, ended));
                !fails
            },
        );
        ends.sort_by_key(|(place, _)| *place);
        let mut hit = None;
        for (place, ended) in ends {
            let smallest = self.record(ended);
            if hit.is_none() {
                hit = smallest.map(|smallest| Hit { place, smallest });
            }
        }
        if let Some(hit) = hit {
            self.tried += hit.place as u64 + 1;
            return Ok(Some(hit));
        }
        if interrupt::is_set() {
            return Err(Stop::Asked);
        }
        if self.is_late() {
            return Err(Stop::Time);
        }
        self.tried += places.len() as u64;
        if places.len() < candidates { Err(Stop::Runs) } else { Ok(None) }
    }
}
