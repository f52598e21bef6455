//! The summary of a run: its verdict, plus machine-dependent data such as timings and the report path.

mod lead_up;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use serde::Serialize;

use crate::commands::Commands;
use crate::verdict::{FaultCount, Finding, Operations, Status, Verdict};

pub use lead_up::course;
pub(crate) use lead_up::operation;

/// A run's verdict, resource usage and report location.
#[derive(Clone, Debug, PartialEq)]
pub struct RunSummary {
    /// The result of the run.
    pub verdict: Verdict,
    /// Wall-clock time in seconds, including checking and writing the report.
    pub wall_seconds: f64,
    /// User plus system CPU time in seconds.
    pub cpu_seconds: f64,
    /// Peak memory use in MB.
    pub peak_mb: f64,
    /// The report directory, if a report was written.
    pub report: Option<String>,
    /// The commands for investigating the run.
    pub commands: Commands,
}

/// The JSON object that `run --json` prints. Its field names and their order are a stable interface.
#[derive(Clone, Debug, Serialize)]
pub struct Line<'a> {
    sim: &'static str,
    scenario: &'a str,
    seed: u64,
    verdict: Status,
    checker: Option<&'a str>,
    reason: Option<&'a str>,
    sim_seconds: f64,
    wall_seconds: f64,
    cpu_seconds: f64,
    operations: Operations,
    faults: &'a [FaultCount],
    probes: &'a BTreeMap<String, u64>,
    leaders: u64,
    trace_hash: &'a str,
    plan_hash: &'a str,
    report: Option<&'a str>,
    system: Option<&'a str>,
    build: Option<&'a Build>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notes: &'a [Finding],
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    excuses: BTreeMap<&'a str, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    availability_requests: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_tested: Vec<&'static str>,
}

impl RunSummary {
    /// Returns the object that `run --json` prints.
    pub fn line(&self) -> Line<'_> {
        let verdict = &self.verdict;
        Line {
            sim: "on",
            scenario: &verdict.scenario,
            seed: verdict.seed,
            verdict: verdict.verdict,
            checker: verdict.checker.as_deref(),
            reason: verdict.reason.as_deref(),
            sim_seconds: verdict.sim_seconds,
            wall_seconds: self.wall_seconds,
            cpu_seconds: self.cpu_seconds,
            operations: verdict.operations,
            faults: &verdict.faults,
            probes: &verdict.probes,
            leaders: verdict.leaders,
            trace_hash: &verdict.trace_hash,
            plan_hash: &verdict.plan_hash,
            report: self.report.as_deref(),
            system: verdict.system.as_deref(),
            build: verdict.build.as_ref(),
            notes: &verdict.notes,
            excuses: verdict.excuses(),
            availability_requests: verdict.availability_requests(),
            not_tested: crate::untested::promises(verdict),
        }
    }
}

impl Verdict {
    /// Returns the command that reproduces the run, assuming that its scenario is a shipped one.
    pub fn repro(&self) -> String {
        let sim = mettle_scenarios::invocation::command();
        let mut command =
            format!("{sim} run scenarios/{}.toml --seed {}", self.scenario, self.seed);
        for plant in &self.plants {
            command.push_str(" --plant ");
            command.push_str(plant);
        }
        command
    }
}
