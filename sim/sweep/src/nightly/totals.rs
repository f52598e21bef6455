//! The figures of one night.

use serde::{Deserialize, Serialize};

/// The totals of a night's runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Totals {
    /// All runs.
    pub runs: u64,
    /// Runs that passed.
    pub pass: u64,
    /// Runs that failed a check, did not converge, or hit a harness error.
    pub failed: u64,
    /// Those of them that hit a harness error.
    pub errors: u64,
    /// Runs with the verdict `unknown`.
    pub undecided: u64,
    /// Passing runs that were repeated, with an identical result, to check determinism.
    pub repeated: u64,
    /// The successful operations.
    pub ok_operations: u64,
    /// Those of them that were checked for linearizability.
    pub checked_operations: u64,
    /// The CPU time, in seconds.
    pub core_seconds: f64,
    /// The simulated time, in seconds.
    pub sim_seconds: f64,
    /// The highest peak memory of a run, in MB.
    pub peak_mb: f64,
}

impl Totals {
    /// Adds the runs of another shard.
    pub fn merge(&mut self, other: &Totals) {
        self.runs += other.runs;
        self.pass += other.pass;
        self.failed += other.failed;
        self.errors += other.errors;
        self.undecided += other.undecided;
        self.repeated += other.repeated;
        self.ok_operations += other.ok_operations;
        self.checked_operations += other.checked_operations;
        self.core_seconds += other.core_seconds;
        self.sim_seconds += other.sim_seconds;
        self.peak_mb = self.peak_mb.max(other.peak_mb);
    }

    /// Returns the runs that did not pass, by who is at fault, each with its rate.
    pub(super) fn rates(&self) -> [(&'static str, u64, f64); 3] {
        let kinds = [
            ("server failures", self.failed.saturating_sub(self.errors)),
            ("harness errors", self.errors),
            ("unknown verdicts", self.undecided),
        ];
        kinds.map(|(name, runs)| (name, runs, self.per_thousand(runs)))
    }

    /// Formats the rates of the runs that did not pass.
    pub fn rates_text(&self) -> String {
        let rate = |(name, runs, rate): (&str, u64, f64)| match runs {
            0 => format!("no {name}"),
            _ => format!("{name}: {runs} ({rate:.1} in 1,000 runs)"),
        };
        self.rates().map(rate).join(", ")
    }

    pub(super) fn per_thousand(&self, count: u64) -> f64 {
        count as f64 * 1000.0 / self.runs.max(1) as f64
    }

    /// Returns the percentage of the successful operations that were checked for linearizability.
    pub fn checked_percent(&self) -> f64 {
        self.checked_operations as f64 * 100.0 / self.ok_operations.max(1) as f64
    }

    /// Returns the sweep's throughput, or 0 if it used no CPU time.
    pub fn runs_per_core_hour(&self) -> f64 {
        if self.core_seconds > 0.0 { self.runs as f64 * 3600.0 / self.core_seconds } else { 0.0 }
    }

    pub(super) fn speed_text(&self) -> String {
        format!(
            "{:.0} runs per core-hour, {:.0} simulated seconds per CPU-second, {:.0} MB peak memory, \
             {} acknowledged operations, {} runs repeated with identical results.",
            self.runs_per_core_hour(),
            self.sim_seconds / self.core_seconds.max(0.001),
            self.peak_mb,
            self.ok_operations,
            self.repeated,
        )
    }
}
