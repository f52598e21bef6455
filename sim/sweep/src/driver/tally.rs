//! Sums a sweep's results: verdicts, fault effects, coverage, resource usage and failures.

use std::collections::{BTreeMap, BTreeSet};

use mettle_reports::verdict::{FaultCount, Status, Verdict};

use super::failures::{Buckets, Placement};
use super::schedule::Schedule;
use super::stopped::Stopped;
use super::summary::Summary;
use crate::junit::Junit;
use crate::reach::Reach;
use crate::{Outcome, RunRecord, count, known, now_ms};

/// The running totals of a sweep.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The sums so far. [`Tally::summary`] adds what follows from them.
    sums: Summary,
    /// The number of scenarios and seeds to run, and of those that have run. One may have many crash points.
    wanted: u64,
    pub(super) done: u64,
    /// The range from the sweep's first seed through the highest seed run so far.
    seeds: std::ops::Range<u64>,
    /// The value of `--seeds`, if it is not a single range.
    listed: Option<String>,
    /// The scenarios that must have a run, and have had none yet.
    unrun: BTreeSet<String>,
    faults: BTreeMap<String, FaultCount>,
    pub(super) failures: Buckets,
    pub(super) reach: Reach,
    /// Per-run results, collected only with `--junit`.
    pub(super) junit: Option<Junit>,
    /// When each shard first began, in milliseconds since the Unix epoch.
    pub(super) begun: Vec<u64>,
    /// The error that ended the sweep early.
    pub(super) error: Option<String>,
}

impl Tally {
    /// Creates the tally for a sweep of `wanted` runs whose first seed is `first`.
    pub(super) fn new(wanted: u64, first: u64, has_junit: bool) -> Tally {
        let junit = has_junit.then(Junit::default);
        Tally { wanted, seeds: first..first, junit, ..Tally::default() }
    }

    pub(super) fn of(schedule: &Schedule<'_>, has_junit: bool) -> Tally {
        let Schedule { inputs, seeds, .. } = schedule;
        // A short sweep of a portfolio leaves out its rare parts.
        let required = if schedule.is_portfolio() { 0 } else { inputs.len() };
        let first_runs = schedule.runs().take(required);
        let mut tally = Tally {
            listed: seeds.has_gaps().then(|| seeds.to_string()),
            unrun: first_runs.map(|(input, _)| inputs[input].name.clone()).collect(),
            begun: vec![now_ms()],
            ..Tally::new(schedule.len(), seeds.span().start, has_junit)
        };
        for input in inputs.iter().filter(|input| input.weight.is_some()) {
            tally.sums.scenarios.entry(input.name.clone()).or_default();
        }
        tally
    }

    pub(super) fn open_ended(mut self, is_open_ended: bool) -> Tally {
        self.sums.is_open_ended = is_open_ended;
        self
    }

    /// Records why the sweep stopped. Runs that the time limit cut off do not count as missing.
    pub(super) fn stop(&mut self, stopped: Stopped) {
        if stopped.is_in_time() {
            self.wanted = self.done;
        }
        self.sums.stopped = Some(stopped);
    }

    /// Returns the number of runs that did not pass.
    pub(super) fn failed(&self) -> u64 {
        self.failures.failures().len() as u64
    }

    /// Returns the number of requested runs that have not finished.
    pub(super) fn left(&self) -> u64 {
        self.wanted.saturating_sub(self.done)
    }

    /// Counts one run.
    pub(super) fn add(&mut self, run: &RunRecord) -> Placement {
        self.unrun.remove(&run.scenario);
        self.seeds.end = self.seeds.end.max(run.seed.saturating_add(1));
        let sums = &mut self.sums;
        sums.runs += 1;
        sums.repeated += u64::from(run.repeated);
        sums.missed_crashes += u64::from(run.has_missed_crash);
        sums.cpu_seconds += run.cpu_seconds;
        sums.peak_mb = sums.peak_mb.max(run.peak_mb);
        let scenario = sums.scenarios.entry(run.scenario.clone()).or_default();
        scenario.runs += 1;
        scenario.cpu_seconds += run.cpu_seconds;
        match &run.judged {
            Outcome::Verdict(verdict) => {
                known::tally(&mut sums.known, verdict, &run.repro);
                self.count(verdict);
            }
            Outcome::Error(_) => sums.error += 1,
        }
        if let Some(junit) = &mut self.junit {
            junit.add(run);
        }
        self.reach.add_run(run);
        self.failures.add(run)
    }

    fn count(&mut self, verdict: &Verdict) {
        let sums = &mut self.sums;
        *match verdict.verdict {
            Status::Pass => &mut sums.pass,
            Status::Broken => &mut sums.broken,
            Status::NoConvergence => &mut sums.no_convergence,
            Status::Unknown => &mut sums.unknown,
        } += 1;
        for claim in verdict.claims.iter().filter(|_| verdict.verdict == Status::Pass) {
            match sums
                .claims
                .iter_mut()
                .find(|it| (&it.noun, &it.property) == (&claim.noun, &claim.property))
            {
                Some(sum) => sum.count += claim.count,
                None => sums.claims.push(claim.clone()),
            }
        }
        sums.coverage.add(verdict);
        sums.known_exposure.add(verdict);
        sums.ok_operations += verdict.operations.ok;
        sums.checked_operations += verdict.checked_operations().unwrap_or(0);
        sums.sent_operations += verdict.operations.sent();
        sums.sim_seconds += verdict.sim_seconds;
        for fault in &verdict.faults {
            let sum = self.faults.entry(fault.name.clone()).and_modify(|sum| {
                sum.armed += fault.armed;
                sum.fired += fault.fired;
                sum.effect += fault.effect;
                sum.skipped += fault.skipped;
            });
            sum.or_insert_with(|| fault.clone());
        }
        add(&mut sums.probes, &verdict.probes);
        add(&mut sums.examined, &verdict.examined);
        add(&mut sums.seen, &verdict.seen);
        let server = verdict.system.iter().filter(|system| system.starts_with("executable"));
        sums.servers.extend(server.cloned());
    }

    /// Returns the short status for the progress bar.
    pub(super) fn brief(&self) -> String {
        format!("{} passed, {} failed", self.sums.pass, self.failed())
    }

    /// Returns a hint on how to resume, if the sweep was stopped.
    pub(super) fn hint(&self, is_kept: bool) -> Option<&'static str> {
        match (self.sums.stopped?, is_kept) {
            (Stopped::MaxFailures(_), true) => Some("rerun with --keep-going to resume"),
            (_, true) => Some("rerun the command to resume"),
            (Stopped::Asked, false) => Some("use --checkpoint FILE to make a sweep resumable"),
            (_, false) => None,
        }
    }

    /// Names the scenarios that the time limit left without a run.
    fn unrun(&self) -> Option<String> {
        let first = self.unrun.first().filter(|_| self.left() == 0 && self.done > 0)?;
        Some(format!(
            "the time ended before any run of {}, such as {first}",
            count(self.unrun.len() as u64, "scenario")
        ))
    }

    /// Returns why the sweep did not make the runs that it was asked for, if it did not.
    pub(super) fn incompleteness(&self) -> Option<String> {
        if self.left() > 0 && self.sums.is_open_ended {
            Some(format!(
                "the sweep was stopped after {}, before its time was up",
                count(self.done, "run")
            ))
        } else if self.left() > 0 {
            Some(format!(
                "the sweep was stopped after {} of {}",
                self.done,
                count(self.wanted, "run")
            ))
        } else if self.done == 0 {
            Some("the sweep made no runs".to_owned())
        } else {
            self.unrun()
        }
    }

    /// Returns the summary of the sweep so far.
    pub(super) fn summary(&self) -> Summary {
        let sums = &self.sums;
        let per_cpu =
            |amount: f64| if sums.cpu_seconds > 0.0 { amount / sums.cpu_seconds } else { 0.0 };
        let range = || format!("{}..{}", self.seeds.start, self.seeds.end);
        Summary {
            left: self.left(),
            unrun: self.unrun(),
            seeds: self.listed.clone().unwrap_or_else(range),
            runs_per_core_hour: per_cpu(sums.runs as f64) * 3600.0,
            sim_seconds_per_cpu_second: per_cpu(sums.sim_seconds),
            failures: self.failures.failures().to_vec(),
            buckets: self.failures.groups(),
            faults: self.faults.values().cloned().collect(),
            reached: self.reach.totals(),
            build: Some(mettle_checker::build::Build::current()),
            ..sums.clone()
        }
    }
}

/// Adds each of `counts` to the entry of the same name in `sums`.
fn add(sums: &mut BTreeMap<String, u64>, counts: &BTreeMap<String, u64>) {
    for (name, count) in counts {
        *sums.entry(name.clone()).or_default() += count;
    }
}
