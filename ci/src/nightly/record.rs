//! The results of a nightly run. They are saved as JSON, and later runs read them for the trend charts.

use std::collections::BTreeSet;

use mettle_sweep::Shard;
use mettle_sweep::nightly::Night;
use serde::{Deserialize, Serialize};

use crate::mutants::Score;

/// A sweep with this many runs of `scenarios/swarm` must reach every required situation, exercise every run-time check
/// and call every gRPC method. The rarest check is exercised by one run in 340.
const COVERAGE_MIN_RUNS: u64 = 4200;

/// The results of one nightly run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NightlyRun {
    /// The verdict, and the results of the sweep.
    #[serde(flatten)]
    pub(super) night: Night,
    /// Whether the run is still in progress or was killed.
    pub(super) is_unfinished: bool,
    /// The error that ended the run early, if any.
    pub(super) error: Option<String>,
    pub(super) seed_base: String,
    pub(super) shard: Option<String>,
    /// In a merged run, the shards that have published no results.
    pub(super) missing_shards: Vec<u64>,
    /// The requested time limit.
    pub(super) hours: f64,
    /// The elapsed time.
    pub(super) seconds: f64,
    /// The values of `--known` and `--server`.
    pub(super) known_file: Option<String>,
    pub(super) server: Option<String>,
    /// The sweep's runs of `scenarios/swarm`, which have every phase.
    pub(super) full_runs: u64,
    pub(super) unreached: Unreached,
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

impl AsMut<Night> for NightlyRun {
    fn as_mut(&mut self) -> &mut Night {
        &mut self.night
    }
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

impl NightlyRun {
    /// Returns a message for each coverage gap that keeps the sweep from counting as a pass.
    pub(super) fn gaps(&self) -> Vec<String> {
        let NightlyRun { full_runs, unreached, .. } = self;
        let runs = self.night.sweep.runs;
        let none = (self.night.sweep.pass == 0).then(|| "no run passed".to_owned());
        let idle = unreached.faults_without_effect.iter();
        let idle = idle.map(|name| format!("the fault {name} fired often but never had an effect"));
        let absent = unreached.demanded.iter().filter(|_| *full_runs >= COVERAGE_MIN_RUNS);
        let absent = absent.map(|what| format!("none of {runs} runs had {what}"));
        let rules = unreached.rules.iter().filter(|_| *full_runs >= COVERAGE_MIN_RUNS);
        let rules = rules.map(|name| {
            format!(
                "none of {runs} runs exercised the check {}",
                mettle_scenarios::checks::id(name)
            )
        });
        let calls = unreached.methods.iter().filter(|_| *full_runs >= COVERAGE_MIN_RUNS);
        let calls = calls.map(|path| format!("none of {runs} runs called {path}"));
        none.into_iter().chain(idle).chain(absent).chain(rules).chain(calls).collect()
    }

    /// Returns the verdict: `green`, `red` or `unfinished`.
    pub(super) fn compute_verdict(&self) -> &'static str {
        let is_red = self.night.sweep.failed > 0
            || self.night.sweep.undecided > 0
            || self.error.is_some()
            || self.night.known_exposure.excess().is_some()
            || (!self.is_unfinished && !self.gaps().is_empty())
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

    /// Returns the command that reproduces the run.
    pub(super) fn command(&self) -> String {
        let flags = [("shard", &self.shard), ("known", &self.known_file), ("server", &self.server)];
        let flags = flags.map(|(name, value)| Some(format!(" --{name} {}", value.as_ref()?)));
        let flags: String = flags.into_iter().flatten().collect();
        format!("cargo ci nightly --hours {} --seed-base {}{flags}", self.hours, self.seed_base)
    }

    /// Returns two lines: the run's date and commit, and the command.
    pub(super) fn title(&self) -> String {
        let commit = self.night.commit.as_ref().map_or(String::new(), |it| format!(" of {it}"));
        format!("nightly run {}{commit}\n  reproduce: {}", self.night.date, self.command())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> NightlyRun {
        let mut nightly = NightlyRun { full_runs: COVERAGE_MIN_RUNS - 1, ..NightlyRun::default() };
        nightly.night.sweep.pass = 9;
        nightly.unreached.demanded.insert("a refusal".to_owned());
        nightly
    }

    #[test]
    fn each_reason_alone_makes_a_run_red() {
        assert!(good().is_green());
        let mut nightlies = vec![good(); 12];
        nightlies[11].slow_tier.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nightlies[0].night.sweep.failed = 1;
        nightlies[1].night.sweep.pass = 0;
        nightlies[2].canaries.push(Canary::default());
        nightlies[3].plans.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nightlies[4].processes.outcome = Outcome::Fail;
        nightlies[5].night.sweep.undecided = 1;
        nightlies[6].unreached.faults_without_effect.insert("pause".to_owned());
        nightlies[7].full_runs = COVERAGE_MIN_RUNS;
        nightlies[8] =
            NightlyRun { full_runs: COVERAGE_MIN_RUNS, unreached: Unreached::default(), ..good() };
        nightlies[8].unreached.rules.insert("observe.logs_are_cut".to_owned());
        nightlies[9].error = Some("no result".to_owned());
        nightlies[10] =
            NightlyRun { full_runs: COVERAGE_MIN_RUNS, unreached: Unreached::default(), ..good() };
        nightlies[10].unreached.methods.insert("/etcdserverpb.KV/Put".to_owned());
        assert!(nightlies.iter().all(|nightly| nightly.compute_verdict() == "red"));
    }

    #[test]
    fn an_unfinished_run_is_never_green() {
        let mut nightly = NightlyRun { is_unfinished: true, ..good() };
        assert_eq!(nightly.compute_verdict(), "unfinished");
        nightly.night.sweep.pass = 0;
        assert_eq!(
            nightly.compute_verdict(),
            "unfinished",
            "an unfinished run may still close a coverage gap"
        );
        nightly.night.sweep.failed = 1;
        assert_eq!(nightly.compute_verdict(), "red");
    }

    #[test]
    fn current_and_older_records_can_be_read() {
        let nightly = good();
        assert_eq!(
            serde_json::from_str::<NightlyRun>(&serde_json::to_string(&nightly).unwrap()).unwrap(),
            nightly
        );
        assert!(serde_json::from_str::<NightlyRun>("{\"date\":\"2026-12-18\",\"gone\":1}").is_ok());
    }
}
