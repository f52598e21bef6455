//! What a sweep says at its end: the object of `--json`, and the page.

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use mettle_reports::verdict::FaultCount;
use serde::Serialize;

use super::super::bounds::Stopped;
use super::super::buckets::{Failure, Group, unreported};
use super::super::unreached::Unreached;
use super::count;

/// What `--json` prints.
#[derive(Debug, Serialize)]
pub(in super::super) struct Summary {
    pub(super) runs: u64,
    /// Runs that were asked for and not made; none when `--hours` was over.
    pub(super) left: u64,
    /// `--seeds` of the runs that were made.
    pub(super) seeds: String,
    /// Why no further run was begun.
    pub(super) stopped: Option<Stopped>,
    /// Runs that were made twice and came to the same.
    pub(super) repeated: u64,
    pub(super) pass: u64,
    pub(super) broken: u64,
    pub(super) no_convergence: u64,
    pub(super) unknown: u64,
    pub(super) error: u64,
    pub(super) runs_per_core_hour: f64,
    pub(super) sim_seconds_per_cpu_second: f64,
    pub(super) ok_operations: u64,
    pub(super) failures: Vec<Failure>,
    /// Failures that are alike, with an example each.
    pub(in super::super) buckets: Vec<Group>,
    pub(super) peak_mb: f64,
    pub(super) faults: Vec<FaultCount>,
    pub(super) faults_without_effect: Vec<String>,
    pub(super) probes: BTreeMap<String, u64>,
    /// How much each guarantee looked at.
    pub(super) examined: BTreeMap<String, u64>,
    /// What clients met, and what faults did to network and disks.
    pub(super) seen: BTreeMap<String, u64>,
    /// What the sweep did not reach.
    pub(super) unreached: Unreached,
    /// What had to occur in a sweep of this size and did not; the sweep is unknown then.
    pub(super) missing: Vec<String>,
    pub(super) build: Build,
}

impl Summary {
    /// The page of the sweep, up to the failures.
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
        if let Some(stopped) = self.stopped {
            lines.push(format!("  stopped {stopped}"));
        }
        if self.left > 0 {
            lines.push(format!("  not made: {}", count(self.left, "run")));
        }
        if self.repeated > 0 {
            lines.push(format!("  made twice, with the same end: {}", count(self.repeated, "run")));
        }
        for fault in &self.faults {
            let FaultCount { name, armed, fired, effect, skipped } = fault;
            let skipped = match skipped {
                0 => String::new(),
                count => format!(", skipped {count}"),
            };
            lines.push(format!("  {name}: armed {armed}, fired {fired}, effect {effect}{skipped}"));
        }
        if !self.faults_without_effect.is_empty() {
            let names = self.faults_without_effect.join(", ");
            lines.push(format!("harness error: no effect in the whole sweep: {names}"));
        }
        if !self.missing.is_empty() {
            let names = self.missing.join(", ");
            lines.push(format!("unknown: had to occur in this sweep and did not: {names}"));
        }
        lines.extend(self.unreached.lines(self.runs).iter().map(|line| format!("  {line}")));
        lines.push(format!(
            "  {} operations ok; {:.0} runs a core-hour, {:.1} simulated seconds a CPU-second, peak {:.0} MB",
            self.ok_operations,
            self.runs_per_core_hour,
            self.sim_seconds_per_cpu_second,
            self.peak_mb,
        ));
        lines.extend(unreported(&self.buckets).map(|line| format!("  {line}")));
        lines.join("\n")
    }
}
