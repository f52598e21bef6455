//! Aggregates a sweep's results: verdicts, fault effects, coverage, resource usage and failures.

mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;

use mettle_checker::build::Build;
use mettle_kinds::Requirement;
use mettle_reports::sweep::{Coverage, KnownRuns};
use mettle_reports::verdict::{FaultCount, Status, Verdict};
use mettle_scenarios::fault;
use mettle_sweep::{Junit, Outcome, RunRecord, known};

use super::buckets::{Buckets, Kind, Placement, ShrinkOutcome};
use super::coverage::{EVERYTHING, Pairs, Unreached};
use super::stopped::Stopped;
use crate::error::{EXIT_HARNESS, HarnessError};
pub(super) use summary::Summary;

/// A kind of fault that fired this often in a sweep without any effect indicates a harness bug.
const FIRED_ENOUGH: u64 = 30;

/// Likewise for a kind that was scheduled this often. This catches faults that are always skipped or never triggered.
const ARMED_ENOUGH: u64 = 100;

/// The running totals of a sweep.
#[derive(Debug, Default)]
pub(super) struct Tally {
    words: BTreeMap<Status, u64>,
    errors: u64,
    runs: u64,
    /// Number of runs of `swarm/everything`, which determines how much coverage is required.
    runs_of_everything: u64,
    wanted: u64,
    /// The range from the sweep's first seed through the highest seed run so far.
    seeds: Range<u64>,
    /// The value of `--seeds`, if it is not a single range.
    pub(super) listed: Option<String>,
    /// The scenarios that have had no run yet.
    pub(super) unrun: BTreeSet<String>,
    stopped: Option<Stopped>,
    repeated: u64,
    ok_operations: u64,
    checked_operations: u64,
    sent_operations: u64,
    sim_seconds: f64,
    cpu_seconds: f64,
    peak_mb: f64,
    faults: BTreeMap<String, FaultCount>,
    probes: BTreeMap<String, u64>,
    examined: BTreeMap<String, u64>,
    seen: BTreeMap<String, u64>,
    servers: std::collections::BTreeSet<String>,
    buckets: Buckets,
    coverage: Coverage,
    known: KnownRuns,
    exposure: known::Exposure,
    /// Per-run results, collected only with `--junit`.
    junit: Option<Junit>,
}

impl Tally {
    /// Creates the tally for a sweep of `wanted` runs whose first seed is `first`.
    pub(super) fn new(wanted: u64, first: u64) -> Tally {
        Tally { wanted, seeds: first..first, ..Tally::default() }
    }

    /// Enables collecting per-run results if a JUnit path is given.
    pub(super) fn with_junit(mut self, path: Option<&PathBuf>) -> Tally {
        self.junit = path.map(|_| Junit::default());
        self
    }

    /// Records why the sweep stopped. Runs that `--hours` cut off do not count as missing.
    pub(super) fn stop(&mut self, stopped: Stopped) {
        if let Stopped::Hours(_) = stopped {
            self.wanted = self.runs;
        }
        self.stopped = Some(stopped);
    }

    /// Returns whether the sweep was stopped by Ctrl-C or SIGTERM.
    pub(super) fn was_interrupted(&self) -> bool {
        self.stopped == Some(Stopped::Asked)
    }

    /// Returns the number of runs that did not pass.
    pub(super) fn failed(&self) -> u64 {
        self.buckets.failures().len() as u64
    }

    /// Returns the number of requested runs that have not finished.
    pub(super) fn left(&self) -> u64 {
        self.wanted.saturating_sub(self.runs)
    }

    /// Counts one run.
    pub(super) fn add(&mut self, ended: &RunRecord) -> Placement {
        self.runs += 1;
        self.unrun.remove(&ended.scenario);
        self.runs_of_everything += u64::from(ended.scenario == EVERYTHING);
        self.seeds.end = self.seeds.end.max(ended.seed.saturating_add(1));
        self.repeated += u64::from(ended.repeated);
        self.cpu_seconds += ended.cpu_seconds;
        self.peak_mb = self.peak_mb.max(ended.peak_mb);
        match &ended.judged {
            Outcome::Verdict(verdict) => {
                self.count(verdict);
                known::tally(&mut self.known, verdict, &ended.repro);
                self.exposure.add(verdict);
            }
            Outcome::Error(_) => self.errors += 1,
        }
        if let Some(junit) = &mut self.junit {
            junit.add(ended);
        }
        self.buckets.add(ended)
    }

    /// Records the result of shrinking a bucket's example.
    pub(super) fn shrunk(&mut self, kind: Kind, small: ShrinkOutcome) {
        self.buckets.shrunk(kind, small);
    }

    /// Writes the JUnit file, if one was requested.
    pub(super) fn write_junit(&self, path: Option<&PathBuf>) -> Result<(), HarnessError> {
        let (Some(path), Some(junit)) = (path, &self.junit) else { return Ok(()) };
        std::fs::write(path, junit.print("cargo sim sweep", self.shortfall().as_deref()))
            .map_err(|cause| HarnessError::Path { path: path.clone(), cause })
    }

    /// Returns the reason why the sweep does not pass even if all its runs did, if there is one.
    pub(super) fn shortfall(&self) -> Option<String> {
        let (missing, without_effect) = (self.missing(), self.without_effect());
        if let Some(excess) = self.exposure.excess() {
            Some(excess)
        } else if self.left() > 0 {
            Some(format!(
                "the sweep was stopped after {} of {}",
                self.runs,
                count(self.wanted, "run")
            ))
        } else if self.runs == 0 {
            Some("the sweep made no runs".to_owned())
        } else if let Some(unrun) = self.unrun() {
            Some(unrun)
        } else if !missing.is_empty() {
            Some(format!("required coverage is missing: {}", missing.join(", ")))
        } else {
            (!without_effect.is_empty())
                .then(|| format!("faults that never had an effect: {}", without_effect.join(", ")))
        }
    }

    /// Names the scenarios that the time limit left without a run.
    fn unrun(&self) -> Option<String> {
        let first = self.unrun.first().filter(|_| self.left() == 0 && self.runs > 0)?;
        Some(format!(
            "the time ended before any run of {}, such as {first}",
            count(self.unrun.len() as u64, "scenario")
        ))
    }

    fn count(&mut self, verdict: &Verdict) {
        *self.words.entry(verdict.verdict).or_default() += 1;
        self.coverage.add(verdict);
        self.ok_operations += verdict.operations.ok;
        self.checked_operations += verdict.checked_operations().unwrap_or(0);
        self.sent_operations += verdict.operations.sent();
        self.sim_seconds += verdict.sim_seconds;
        for fault in &verdict.faults {
            let FaultCount { name, armed, fired, effect, skipped } = fault;
            let sum = self.faults.entry(name.clone()).or_insert_with(|| FaultCount {
                name: name.clone(),
                armed: 0,
                fired: 0,
                effect: 0,
                skipped: 0,
            });
            sum.armed += armed;
            sum.fired += fired;
            sum.effect += effect;
            sum.skipped += skipped;
        }
        add(&mut self.probes, &verdict.probes);
        add(&mut self.examined, &verdict.examined);
        add(&mut self.seen, &verdict.seen);
        self.servers
            .extend(verdict.system.iter().filter(|it| it.starts_with("executable")).cloned());
    }

    fn word(&self, word: Status) -> u64 {
        self.words.get(&word).copied().unwrap_or(0)
    }

    /// Returns the short status for the progress bar.
    pub(super) fn brief(&self) -> String {
        format!("{} passed, {} failed", self.word(Status::Pass), self.buckets.failures().len())
    }

    fn without_effect(&self) -> Vec<String> {
        self.faults
            .values()
            .filter(|fault| fault.fired >= FIRED_ENOUGH || fault.armed >= ARMED_ENOUGH)
            .filter(|fault| fault.effect == 0)
            .map(|fault| fault.name.clone())
            .collect()
    }

    fn never_fired(&self) -> Vec<&'static str> {
        let kinds = fault::all().map(|(_, kind)| kind);
        let kinds = kinds.filter(|kind| !Requirement::from(*kind).is_executable());
        // The epilogue runs without this action.
        let kinds = kinds.filter(|kind| kind.word != mettle_kinds::released::EPILOGUE.name);
        let has_fired = |name: &str| self.faults.get(name).is_some_and(|it| it.fired > 0);
        kinds.map(|kind| kind.word).filter(|name| !has_fired(name)).collect()
    }

    pub(super) fn unreached(&self) -> Unreached {
        Unreached::of(&self.probes, &self.examined, &self.seen)
    }

    fn missing(&self) -> Vec<String> {
        self.unreached().missing(self.runs_of_everything)
    }

    /// Returns the most severe exit code, in the order 1, 4, 2, 3, 0. A sweep is unknown (3) if it has no runs or
    /// unfinished ones, or lacks required coverage.
    pub(super) fn exit_code(&self) -> u8 {
        if self.word(Status::Broken) > 0 || self.exposure.excess().is_some() {
            Status::Broken.exit_code()
        } else if self.errors > 0 || !self.without_effect().is_empty() {
            EXIT_HARNESS
        } else if self.word(Status::NoConvergence) > 0 {
            Status::NoConvergence.exit_code()
        } else if self.word(Status::Unknown) > 0 || self.shortfall().is_some() {
            Status::Unknown.exit_code()
        } else {
            0
        }
    }

    /// Returns a hint on how to resume, if the sweep was stopped.
    pub(super) fn hint(&self, is_kept: bool) -> Option<&'static str> {
        Some(match (self.stopped?, is_kept) {
            (Stopped::MaxFailures(_), true) => "rerun with a higher --max-failures to resume",
            (_, true) => "rerun the command to resume",
            (_, false) => "use --checkpoint FILE to make a sweep resumable",
        })
    }

    /// Returns the summary of the sweep so far.
    pub(super) fn summary(&self) -> Summary {
        let per_cpu =
            |amount: f64| if self.cpu_seconds > 0.0 { amount / self.cpu_seconds } else { 0.0 };
        Summary {
            runs: self.runs,
            left: self.left(),
            unrun: self.unrun(),
            seeds: self
                .listed
                .clone()
                .unwrap_or_else(|| format!("{}..{}", self.seeds.start, self.seeds.end)),
            stopped: self.stopped,
            repeated: self.repeated,
            pass: self.word(Status::Pass),
            broken: self.word(Status::Broken),
            no_convergence: self.word(Status::NoConvergence),
            unknown: self.word(Status::Unknown),
            error: self.errors,
            runs_per_core_hour: per_cpu(self.runs as f64) * 3600.0,
            sim_seconds_per_cpu_second: per_cpu(self.sim_seconds),
            ok_operations: self.ok_operations,
            checked_operations: self.checked_operations,
            sent_operations: self.sent_operations,
            failures: self.buckets.failures().to_vec(),
            buckets: self.buckets.groups(),
            known: self.known.clone(),
            known_exposure: self.exposure.clone(),
            peak_mb: self.peak_mb,
            faults: self.faults.values().cloned().collect(),
            faults_without_effect: self.without_effect(),
            faults_never_fired: self.never_fired(),
            probes: self.probes.clone(),
            examined: self.examined.clone(),
            seen: self.seen.clone(),
            servers: self.servers.iter().cloned().collect(),
            pairs: Pairs::of(&self.seen, self.faults.len()),
            unreached: self.unreached(),
            missing: self.missing(),
            build: Build::current(),
            coverage: self.coverage.clone(),
            gaps: self.coverage.gaps(),
        }
    }
}

/// Adds each of `counts` to the entry of the same name in `sums`.
fn add(sums: &mut BTreeMap<String, u64>, counts: &BTreeMap<String, u64>) {
    for (name, count) in counts {
        *sums.entry(name.clone()).or_default() += count;
    }
}

/// Formats a number with a noun in the singular or plural: `1 run`, `2 runs`.
pub(in crate::command) fn count(number: u64, what: &str) -> String {
    if number == 1 { format!("1 {what}") } else { format!("{number} {what}s") }
}

#[cfg(test)]
mod tests;
