//! The final summary of a sweep, as JSON and as text.
//!
//! `--json` prints the fields of [`Summary`], and two more: `groups`, the failures by signature, and
//! `page`, the path of the page. `coverage.matrix` is indexed as in `["auth"]["disk faults"]["watches"]`, with `any`
//! for all features or faults.

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use mettle_reports::sweep::{Coverage, KnownRuns};
use mettle_reports::verdict::FaultCount;
use mettle_sweep::known::Exposure;
use serde::Serialize;

use super::super::buckets::{Failure, Group, unreported};
use super::super::coverage::{Pairs, Unreached};
use super::super::stopped::Stopped;
use super::count;

/// The totals of a sweep.
#[derive(Debug, Serialize)]
pub(in super::super) struct Summary {
    pub(super) runs: u64,
    /// Number of requested runs that were not executed; 0 if `--hours` stopped the sweep.
    pub(super) left: u64,
    #[serde(skip)]
    pub(super) unrun: Option<String>,
    /// The seeds that were run, in the syntax of `--seeds`.
    pub(super) seeds: String,
    /// The reason why the sweep stopped early, if it did.
    pub(super) stopped: Option<Stopped>,
    /// Number of runs that were repeated for `--same` with an identical result.
    pub(super) repeated: u64,
    pub(super) pass: u64,
    pub(super) broken: u64,
    pub(super) no_convergence: u64,
    pub(super) unknown: u64,
    pub(super) error: u64,
    pub(super) runs_per_core_hour: f64,
    pub(super) sim_seconds_per_cpu_second: f64,
    pub(super) ok_operations: u64,
    /// The successful operations that were checked for linearizability.
    pub(super) checked_operations: u64,
    pub(super) sent_operations: u64,
    pub(super) failures: Vec<Failure>,
    /// Groups of similar failures, with one example each.
    pub(in super::super) buckets: Vec<Group>,
    /// Each entry of `--known` that applied, with its runs and one example, or null.
    pub(in super::super) known: KnownRuns,
    /// How often those entries matched beside their limits, and the checks that they stopped.
    pub(super) known_exposure: Exposure,
    pub(super) peak_mb: f64,
    pub(super) faults: Vec<FaultCount>,
    pub(super) faults_without_effect: Vec<String>,
    /// The kinds of fault that never fired, except those that need an executable.
    pub(super) faults_never_fired: Vec<&'static str>,
    pub(super) probes: BTreeMap<String, u64>,
    /// Number of cases that each check examined.
    pub(super) examined: BTreeMap<String, u64>,
    /// Counts of the operations and responses that clients saw, and of the faults' effects on network and disks.
    pub(super) seen: BTreeMap<String, u64>,
    pub(super) pairs: Pairs,
    /// The coverage gaps.
    pub(super) unreached: Unreached,
    /// The coverage that a sweep of this size requires but lacks. If there is any, the sweep's result is unknown.
    pub(super) missing: Vec<String>,
    pub(super) build: Build,
    /// The executables that ran, with their releases.
    pub(in super::super) servers: Vec<String>,
    pub(in super::super) coverage: Coverage,
    /// The empty cells of the matrix that no exclusion explains.
    pub(super) gaps: Vec<String>,
}

impl Summary {
    /// Formats the summary as text, without the failure groups.
    pub(in super::super) fn page(&self) -> String {
        let mut lines = vec![format!(
            "{}: {} pass, {} broken, {} no convergence, {} unknown, {} error",
            count(self.runs, "run"),
            self.pass,
            self.broken,
            self.no_convergence,
            self.unknown,
            self.error,
        )];
        lines.push(format!("  seeds {}, build {}", self.seeds, self.build));
        lines.extend(self.servers.iter().map(|it| format!("  server {it}")));
        if let Some(stopped) = self.stopped {
            lines.push(format!("  stopped {stopped}"));
        }
        if self.runs == 0 {
            lines.push("unknown: the sweep made no runs".to_owned());
        }
        lines.extend(self.unrun.iter().map(|it| format!("unknown: {it}")));
        if self.left > 0 {
            lines.push(format!("  not started: {}", count(self.left, "run")));
        }
        if self.repeated > 0 {
            lines.push(format!(
                "  repeated with an identical result: {}",
                count(self.repeated, "run")
            ));
        }
        lines.push(format!(
            "  checked for linearizability: {} of the {} successful operations; {} sent",
            self.checked_operations, self.ok_operations, self.sent_operations,
        ));
        let known = self.known.lines().into_iter().chain(self.known_exposure.lines());
        let totals = known.chain(self.coverage.faults_line());
        lines.extend(totals.map(|line| format!("  {line}")));
        lines.extend(self.pairs.line().map(|line| format!("  {line}")));
        if !self.faults_without_effect.is_empty() {
            let names = self.faults_without_effect.join(", ");
            lines.push(format!("harness error: faults that never had an effect: {names}"));
        }
        if !self.missing.is_empty() {
            let names = self.missing.join(", ");
            lines.push(format!("unknown: required coverage is missing: {names}"));
        }
        lines.extend(self.coverage.lines().iter().map(|line| format!("  {line}")));
        lines.extend(self.unreached.lines(self.runs).iter().map(|line| format!("  {line}")));
        lines.push(format!(
            "  {} ok; {:.0} runs per core-hour, {:.1} simulated seconds per CPU-second, peak {:.0} MB",
            count(self.ok_operations, "operation"),
            self.runs_per_core_hour,
            self.sim_seconds_per_cpu_second,
            self.peak_mb,
        ));
        lines.extend(unreported(&self.buckets).map(|line| format!("  {line}")));
        lines.join("\n")
    }
}
