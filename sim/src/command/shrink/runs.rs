//! Runs candidates, several at a time, each in a process of its own.
//!
//! Candidates begin in their order, and those that have begun end, unless the time is over. So of several that fail the first
//! one is known, and it does not matter how many ran at a time or which of them was done first.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::ProgressBar;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;

use super::super::sweep::hash;
use super::clock::Clock;
use super::found::Found;
use super::journal::Journal;
use super::left::Left;
use super::search::{Candidate, Hit, Smallest, Stop, Trials};
use super::story::is_readable;
use crate::console;
use crate::error::HarnessError;
use crate::parent::{self, Interrupt, Program, RunJob};
use crate::trace::Look;

/// Steps for the order of a candidate's operations: what is left of a run has more writes of unknown outcome than the
/// whole, and an order that is hard to find is not what a person wants to read.
pub(in super::super) const STEPS: u64 = 200_000;

/// How far a search may go.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Runs at a time.
    pub(super) jobs: usize,
    /// Candidates, those known from before included.
    pub(super) runs: u64,
    /// Real time, with the first run and the report.
    pub(super) time: Option<Duration>,
    /// Who runs the candidates.
    pub(super) program: Program,
}

/// Runs candidates, and knows those that were run before.
pub(super) struct Runs {
    bucket: Bucket,
    bounds: Bounds,
    /// Whether the first plan can be written as a scenario. Then every candidate has to be.
    is_readable: bool,
    journal: Journal,
    folder: PathBuf,
    pub(super) clock: Clock,
    /// Candidates so far, those known from before included.
    pub(super) tried: u64,
    /// Processes that were started.
    pub(super) started: u64,
    /// A candidate without a verdict, and why there is none; it counts as one that does not fail.
    pub(super) failed: Option<HarnessError>,
    stop: Interrupt,
    bar: ProgressBar,
}

/// What a candidate came to.
struct Ended {
    hash: String,
    plan: Plan,
    found: Result<Option<Found>, HarnessError>,
    is_new: bool,
}

impl Runs {
    /// Begins, or goes on with what stands in the folder.
    pub(super) fn open(
        folder: &Path,
        plan: &Plan,
        bucket: &Bucket,
        bounds: Bounds,
        clock: Clock,
    ) -> Result<Runs, HarnessError> {
        Ok(Runs {
            journal: Journal::open(folder, &hash(plan.print().as_bytes()), bucket)?,
            bucket: bucket.clone(),
            is_readable: is_readable(plan, bucket, bounds.program.probes),
            bounds,
            folder: folder.to_owned(),
            clock,
            tried: 0,
            started: 0,
            failed: None,
            stop: Interrupt::heard()?,
            bar: console::spinner("{spinner} {pos} tried in {elapsed}; left: {msg}"),
        })
    }

    /// Who runs the candidates.
    pub(super) fn program(&self) -> Program {
        self.bounds.program
    }

    /// How many candidates are known from before.
    pub(super) fn known(&self) -> usize {
        self.journal.len()
    }

    /// Shows what is left.
    pub(super) fn show(&self, smallest: &Smallest) {
        self.bar.set_message(Left::of(smallest).to_string());
    }

    /// Takes the progress bar away.
    pub(super) fn end(&self) {
        self.bar.finish_and_clear();
    }

    fn is_late(&self) -> bool {
        self.clock.for_candidates() == Some(Duration::ZERO)
    }

    /// What a candidate comes to; nothing when the time was over before that was known.
    fn one(&self, plan: Plan, beyond_ns: Option<u64>) -> Option<Ended> {
        let cut_ns = beyond_ns.map(|beyond_ns| plan.duration_ns + beyond_ns);
        let hash = hash(format!("{cut_ns:?} {}", plan.print()).as_bytes());
        if let Some(found) = self.journal.known(&hash) {
            return Some(Ended { hash, plan, found: Ok(found.clone()), is_new: false });
        }
        let mut job = RunJob::by(self.bounds.program, plan.clone());
        job.steps = Some(STEPS);
        job.look = Some(Look { cut_ns, ..Look::default() }.argument());
        job.seconds = self.clock.for_candidates().map(|left| left.as_secs() + 1);
        let (judged, _) = parent::run_judged(&job);
        if judged.is_err() && self.is_late() {
            return None;
        }
        let found = judged.map(|judged| Found::of(judged, &self.bucket));
        Some(Ended { hash, plan, found, is_new: true })
    }

    /// Keeps what a candidate came to; answers how it failed, if it did.
    fn hear(&mut self, ended: Ended) -> Option<Smallest> {
        let Ended { hash, plan, found, is_new } = ended;
        self.started += u64::from(is_new);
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

    /// Keeps the smallest plan so far where the result will be.
    fn keep(&mut self, smallest: &Smallest) {
        let path = self.folder.join("plan.json");
        if let Err(cause) = std::fs::write(&path, smallest.plan.print()) {
            self.failed = Some(HarnessError::ReportUnwritten { path, cause });
        }
        self.show(smallest);
    }
}

impl Trials for Runs {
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
    /// The first of so many candidates that fails in the way that is looked for.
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
        parent::each(
            &places,
            this.bounds.jobs,
            |place| {
                if this.stop.asked() || this.is_late() {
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
            let smallest = self.hear(ended);
            if hit.is_none() {
                hit = smallest.map(|smallest| Hit { place, smallest });
            }
        }
        if let Some(hit) = hit {
            self.tried += hit.place as u64 + 1;
            return Ok(Some(hit));
        }
        if self.stop.asked() {
            return Err(Stop::Asked);
        }
        if self.is_late() {
            return Err(Stop::Time);
        }
        self.tried += places.len() as u64;
        if places.len() < candidates { Err(Stop::Runs) } else { Ok(None) }
    }
}
