//! The results of a nightly run. They are saved as JSON, and later runs read them for the trend charts.

use std::collections::{BTreeMap, BTreeSet};

use mettle_reports::sweep::{Coverage, Failure, KnownRuns};
use mettle_sweep::Shard;
use serde::{Deserialize, Serialize};

use super::sightings::Sighting;
use crate::mutants::Score;

/// A sweep of at least this many seeds must reach every required situation, exercise every run-time check and call
/// every gRPC method. The rarest check is exercised by one seed in 16.
const COVERAGE_MIN_SEEDS: u64 = 200;

/// The results of one nightly run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NightlyRun {
    /// `green`, `red`, or `unfinished` if the run is incomplete and nothing has failed so far.
    pub(super) verdict: String,
    /// Whether the run is still in progress or was killed.
    pub(super) is_unfinished: bool,
    /// The error that ended the run early, if any.
    pub(super) error: Option<String>,
    pub(super) date: String,
    pub(super) commit: Option<String>,
    pub(super) seed_base: String,
    pub(super) first_seed: u64,
    pub(super) shard: Option<String>,
    /// In a merged run, the shards that have published no results.
    pub(super) missing_shards: Vec<u64>,
    /// The requested time limit.
    pub(super) hours: f64,
    /// The elapsed time.
    pub(super) seconds: f64,
    pub(super) sweep: Sweep,
    /// The failures by message, with paths relative to the page.
    pub(super) groups: Vec<Failure>,
    /// The first night of each signature, including those of earlier nights only.
    pub(super) sightings: BTreeMap<String, Sighting>,
    /// The value of `--known`, and the runs that matched its entries.
    pub(super) known_file: Option<String>,
    pub(super) known: KnownRuns,
    pub(super) known_exposure: mettle_sweep::known::Exposure,
    pub(super) coverage: Coverage,
    /// The fixed parts of which only a sample ran, such as `12 of 90 regression plans`.
    pub(super) sampled: Vec<String>,
    pub(super) canaries: Vec<Canary>,
    /// The score of the fixed sample of mutants. A short run has none.
    pub(super) mutants: Option<Score>,
    pub(super) plans: Vec<Part>,
    pub(super) processes: Part,
    /// The results of the parts of `cargo ci all`. Empty for a short run, which skips them.
    pub(super) slow_tier: Vec<Part>,
}

/// The totals of the sweep over fresh seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sweep {
    /// The number of seeds. Each seed runs with every swarm scenario.
    pub(super) seeds: u64,
    pub(super) runs: u64,
    pub(super) pass: u64,
    /// Runs that failed a check, did not converge, or hit a harness error.
    pub(super) failed: u64,
    /// Those of them that hit a harness error.
    pub(super) errors: u64,
    /// Runs with the verdict `unknown`.
    pub(super) undecided: u64,
    /// Passing runs that were repeated, with an identical result, to check determinism.
    pub(super) repeated: u64,
    pub(super) ok_operations: u64,
    /// Those of them that were checked for linearizability.
    pub(super) checked_operations: u64,
    /// The elapsed time of the sweep.
    pub(super) seconds: f64,
    pub(super) core_seconds: f64,
    pub(super) sim_seconds: f64,
    pub(super) peak_mb: f64,
    pub(super) unreached: Unreached,
}

/// Coverage gaps: the checks, probes, faults and other items that no run of the sweep reached.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Unreached {
    pub(super) guarantees: BTreeSet<String>,
    pub(super) rules: BTreeSet<String>,
    pub(super) answers: BTreeSet<String>,
    pub(super) probes: BTreeSet<String>,
    pub(super) limits: BTreeSet<String>,
    pub(super) methods: BTreeSet<String>,
    /// The situations that a long sweep must reach but this one did not, as text.
    pub(super) demanded: BTreeSet<String>,
    /// Faults that never fired.
    pub(super) faults: BTreeSet<String>,
    /// Faults that fired often but never had an observable effect.
    pub(super) faults_without_effect: BTreeSet<String>,
}

/// The result of running a planted bug that must be caught.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Canary {
    pub(super) bug: String,
    pub(super) wrong: String,
    pub(super) scenario: String,
    pub(super) caught: bool,
    pub(super) checker: Option<String>,
    /// The number of seeds tried.
    pub(super) seeds: u64,
    /// The error that prevented a result, or how the result differs from the bug's entry in `planted.toml`.
    pub(super) complaint: Option<String>,
    /// The command that repeats the search for this bug.
    pub(super) repro: String,
}

/// The result of a saved plan, of the tests with real processes, or of a part of `cargo ci all`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) outcome: Outcome,
    /// Details of the outcome, such as the failure message.
    pub(super) note: String,
    pub(super) repro: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Pass,
    Fail,
    #[default]
    Skipped,
}

impl Part {
    /// Combines the results of two batches of one part.
    pub(super) fn and(self, other: Part) -> Part {
        let outcome = if other.outcome == Outcome::Fail { other.outcome } else { self.outcome };
        Part { outcome, note: format!("{}\n{}", self.note, other.note).trim().to_owned(), ..self }
    }
}

impl Sweep {
    /// Returns the runs that did not pass, by who is at fault, each with its rate.
    pub(super) fn rates(&self) -> [(&'static str, u64, f64); 3] {
        let kinds = [
            ("server failures", self.failed - self.errors),
            ("harness errors", self.errors),
            ("unknown verdicts", self.undecided),
        ];
        kinds.map(|(name, runs)| (name, runs, self.per_thousand(runs)))
    }

    /// Formats [`Sweep::rates`].
    pub(super) fn rates_text(&self) -> String {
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
    pub(super) fn checked_percent(&self) -> f64 {
        self.checked_operations as f64 * 100.0 / self.ok_operations.max(1) as f64
    }

    /// Returns the sweep's throughput, or 0 if it used no CPU time.
    pub(super) fn runs_per_core_hour(&self) -> f64 {
        if self.core_seconds > 0.0 { self.runs as f64 * 3600.0 / self.core_seconds } else { 0.0 }
    }

    /// Returns a message for each coverage gap that keeps the sweep from counting as a pass.
    pub(super) fn gaps(&self) -> Vec<String> {
        let Sweep { seeds, unreached, .. } = self;
        let none = (self.pass == 0).then(|| "no run passed".to_owned());
        let idle = unreached.faults_without_effect.iter();
        let idle = idle.map(|name| format!("the fault {name} fired often but never had an effect"));
        let absent = unreached.demanded.iter().filter(|_| *seeds >= COVERAGE_MIN_SEEDS);
        let absent = absent.map(|what| format!("none of {seeds} seeds had {what}"));
        let rules = unreached.rules.iter().filter(|_| *seeds >= COVERAGE_MIN_SEEDS);
        let rules = rules.map(|name| {
            format!(
                "none of {seeds} seeds exercised the check {}",
                mettle_scenarios::checks::id(name)
            )
        });
        let calls = unreached.methods.iter().filter(|_| *seeds >= COVERAGE_MIN_SEEDS);
        let calls = calls.map(|path| format!("none of {seeds} seeds called {path}"));
        none.into_iter().chain(idle).chain(absent).chain(rules).chain(calls).collect()
    }
}

impl NightlyRun {
    /// Returns the verdict: `green`, `red` or `unfinished`.
    pub(super) fn compute_verdict(&self) -> &'static str {
        let is_red = self.sweep.failed > 0
            || self.sweep.undecided > 0
            || self.error.is_some()
            || self.known_exposure.excess().is_some()
            || (!self.is_unfinished && !self.sweep.gaps().is_empty())
            || self.canaries.iter().any(|canary| !canary.caught)
            || self.failed_parts().next().is_some();
        match (is_red, self.is_unfinished) {
            (true, _) => "red",
            (false, true) => "unfinished",
            (false, false) => "green",
        }
    }

    pub(super) fn failed_parts(&self) -> impl Iterator<Item = &Part> {
        let parts = self.plans.iter().chain([&self.processes]).chain(&self.slow_tier);
        parts.filter(|part| part.outcome == Outcome::Fail)
    }

    /// Returns why the run is incomplete, or `None` if it ran to the end.
    pub(super) fn incomplete_reason(&self) -> Option<String> {
        let error =
            self.error.as_ref().map(|error| format!("The nightly run ended early: {error}"));
        let missing: Vec<_> = self.missing_shards.iter().map(ToString::to_string).collect();
        let why = if missing.is_empty() {
            "it is still running or was killed".to_owned()
        } else {
            format!("there are no results from shard {}", missing.join(", "))
        };
        error.or_else(|| {
            self.is_unfinished.then(|| format!("The nightly run is unfinished: {why}."))
        })
    }

    /// Returns the run's shard.
    pub(super) fn shard_of(&self) -> Shard {
        self.shard.as_ref().and_then(|it| it.parse().ok()).unwrap_or(Shard::WHOLE)
    }

    pub(super) fn is_green(&self) -> bool {
        self.compute_verdict() == "green"
    }

    /// Returns two lines: the run's date and commit, and the command that reproduces it.
    pub(super) fn title(&self) -> String {
        let NightlyRun { date, hours, seed_base, .. } = self;
        let commit = self.commit.as_ref().map_or(String::new(), |it| format!(" of {it}"));
        let shard = self.shard.as_ref().map_or(String::new(), |it| format!(" --shard {it}"));
        let known = self.known_file.as_ref().map_or(String::new(), |it| format!(" --known {it}"));
        format!(
            "nightly run {date}{commit}\n  \
             reproduce: cargo ci nightly --hours {hours} --seed-base {seed_base}{shard}{known}"
        )
    }

    /// Returns the contents of the run's JSON file.
    pub(super) fn json(&self) -> String {
        let text =
            serde_json::to_string_pretty(self).expect("the run serializes: its keys are strings");
        text + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> NightlyRun {
        let mut sweep = Sweep { seeds: COVERAGE_MIN_SEEDS - 1, pass: 9, ..Sweep::default() };
        sweep.unreached.demanded.insert("a refusal".to_owned());
        NightlyRun { sweep, ..NightlyRun::default() }
    }

    #[test]
    fn each_reason_alone_makes_a_run_red() {
        assert!(good().is_green());
        let mut nightlies = vec![good(); 12];
        nightlies[11].slow_tier.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nightlies[0].sweep.failed = 1;
        nightlies[1].sweep.pass = 0;
        nightlies[2].canaries.push(Canary::default());
        nightlies[3].plans.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nightlies[4].processes.outcome = Outcome::Fail;
        nightlies[5].sweep.undecided = 1;
        nightlies[6].sweep.unreached.faults_without_effect.insert("pause".to_owned());
        nightlies[7].sweep.seeds = COVERAGE_MIN_SEEDS;
        nightlies[8].sweep = Sweep { seeds: COVERAGE_MIN_SEEDS, pass: 9, ..Sweep::default() };
        nightlies[8].sweep.unreached.rules.insert("observe.logs_are_cut".to_owned());
        nightlies[9].error = Some("no result".to_owned());
        nightlies[10].sweep = Sweep { seeds: COVERAGE_MIN_SEEDS, pass: 9, ..Sweep::default() };
        nightlies[10].sweep.unreached.methods.insert("/etcdserverpb.KV/Put".to_owned());
        assert!(nightlies.iter().all(|nightly| nightly.compute_verdict() == "red"));
    }

    #[test]
    fn an_unfinished_run_is_never_green() {
        let mut nightly = NightlyRun { is_unfinished: true, ..good() };
        assert_eq!(nightly.compute_verdict(), "unfinished");
        nightly.sweep.pass = 0;
        assert_eq!(
            nightly.compute_verdict(),
            "unfinished",
            "an unfinished run may still close a coverage gap"
        );
        nightly.sweep.failed = 1;
        assert_eq!(nightly.compute_verdict(), "red");
    }

    #[test]
    fn current_and_older_records_can_be_read() {
        let nightly = good();
        assert_eq!(serde_json::from_str::<NightlyRun>(&nightly.json()).unwrap(), nightly);
        assert!(serde_json::from_str::<NightlyRun>("{\"date\":\"2026-12-18\",\"gone\":1}").is_ok());
    }
}
