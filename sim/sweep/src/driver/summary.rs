//! The final summary of a sweep, as JSON and as text.
//!
//! `--json` prints the fields of [`Summary`] and of [`Finished`](super::Finished). `coverage.matrix` is indexed as in
//! `["auth"]["disk faults"]["watches"]`, with `any` for all features or faults.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::build::Build;
use mettle_reports::sweep::{Coverage, KnownRuns};
use mettle_reports::verdict::FaultCount;
use serde::Serialize;

use super::failures::{FailedRun, Group, unreported};
use super::stopped::Stopped;
use crate::count;
use crate::known::Exposure;

/// The totals of a sweep.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    /// Number of runs. The next five fields divide it by outcome.
    pub runs: u64,
    pub(super) pass: u64,
    pub(super) broken: u64,
    pub(super) no_convergence: u64,
    pub(super) unknown: u64,
    pub(super) error: u64,
    /// Number of requested runs that were not executed; 0 if the time limit stopped the sweep.
    pub(super) left: u64,
    #[serde(skip)]
    pub(super) unrun: Option<String>,
    /// The seeds that were run, in the syntax of `--seeds`.
    pub seeds: String,
    /// The reason why the sweep stopped early, if it did.
    pub(super) stopped: Option<Stopped>,
    /// Number of runs that were repeated for `--same` with an identical result.
    pub(super) repeated: u64,
    /// The runs and the CPU time of each scenario.
    pub scenarios: BTreeMap<String, Usage>,
    pub(super) cpu_seconds: f64,
    pub(super) sim_seconds: f64,
    pub(super) runs_per_core_hour: f64,
    pub(super) sim_seconds_per_cpu_second: f64,
    /// The successful operations.
    pub ok_operations: u64,
    /// Those of them that were checked for linearizability.
    pub checked_operations: u64,
    /// All operations.
    pub sent_operations: u64,
    pub(super) failures: Vec<FailedRun>,
    /// Groups of similar failures, with one example each.
    pub(super) buckets: Vec<Group>,
    /// Each entry of `--known` that applied, with its runs and one example, or null.
    pub(super) known: KnownRuns,
    /// How often those entries matched beside their limits, and the checks that they stopped.
    pub(super) known_exposure: Exposure,
    pub(super) peak_mb: f64,
    /// What became of each kind of fault.
    pub faults: Vec<FaultCount>,
    /// How often each probe was reached.
    pub probes: BTreeMap<String, u64>,
    /// Number of cases that each check examined.
    pub examined: BTreeMap<String, u64>,
    /// Counts of the operations and responses that clients saw, and of the faults' effects on network and disks.
    pub seen: BTreeMap<String, u64>,
    pub(super) build: Option<Build>,
    /// The executables that ran, with their releases.
    pub(super) servers: BTreeSet<String>,
    /// The cases of each check, by feature and fault.
    pub coverage: Coverage,
}

/// What the runs of one scenario cost.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Usage {
    /// Number of runs.
    pub runs: u64,
    /// Their CPU time, in seconds.
    pub cpu_seconds: f64,
}

/// What a harness adds to the result of a sweep.
#[derive(Debug, Default)]
pub struct Remarks {
    /// Reasons why the sweep does not pass even if all its runs did.
    pub objections: Vec<Objection>,
    /// Lines of the summary.
    pub lines: Vec<String>,
    /// Sections of the page, in HTML.
    pub sections: String,
}

/// A sign that a sweep has tested too little.
#[derive(Debug)]
pub enum Objection {
    /// The test or the harness is wrong.
    Error(String),
    /// The result is unknown.
    Unknown(String),
}

impl Summary {
    /// Formats the summary as text, without the failure groups.
    pub(super) fn text(&self, remarks: &Remarks) -> String {
        let mut lines = vec![format!(
            "{}: {} pass, {} broken, {} no convergence, {} unknown, {} error",
            count(self.runs, "run"),
            self.pass,
            self.broken,
            self.no_convergence,
            self.unknown,
            self.error,
        )];
        let build = self.build.as_ref().filter(|build| build.commit.is_some());
        let build = build.map(|build| format!(", build {build}"));
        lines.push(format!("  seeds {}{}", self.seeds, build.unwrap_or_default()));
        lines.extend(self.servers.iter().map(|server| format!("  server {server}")));
        lines.extend(self.stopped.map(|stopped| format!("  stopped {stopped}")));
        if self.runs == 0 {
            lines.push("unknown: the sweep made no runs".to_owned());
        }
        lines.extend(self.unrun.iter().map(|unrun| format!("unknown: {unrun}")));
        if self.left > 0 {
            lines.push(format!("  not started: {}", count(self.left, "run")));
        }
        let idle = self.scenarios.iter().filter(|(_, usage)| usage.runs == 0);
        let idle: Vec<&str> = idle.map(|(name, _)| name.as_str()).collect();
        if !idle.is_empty() {
            lines.push(format!("  parts of the portfolio without a run: {}", idle.join(", ")));
        }
        if self.repeated > 0 {
            let runs = count(self.repeated, "run");
            lines.push(format!("  repeated with an identical result: {runs}"));
        }
        let known = self.known.lines().into_iter().chain(self.known_exposure.lines());
        let totals = known.chain(self.coverage.faults_line()).chain(remarks.lines.iter().cloned());
        lines.extend(totals.map(|line| format!("  {line}")));
        lines.extend(remarks.objections.iter().map(|objection| match objection {
            Objection::Error(reason) => format!("harness error: {reason}"),
            Objection::Unknown(reason) => format!("unknown: {reason}"),
        }));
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
