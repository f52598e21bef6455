//! What a night came to: the object that is kept from night to night.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::groups::Group;

/// So many seeds of the whole swarm have to reach what is demanded, give each rule a case, and call each method. The
/// rarest rule has a case in one seed of 16.
const DEMANDED_FROM: u64 = 200;

/// One night.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Night {
    /// `green`, `red`, or `unfinished` while nothing has failed so far.
    pub(super) verdict: String,
    /// Whether the night still runs, or was ended from outside.
    pub(super) is_unfinished: bool,
    /// What ended the night before its time.
    pub(super) error: Option<String>,
    pub(super) date: String,
    pub(super) commit: Option<String>,
    pub(super) seed_base: String,
    pub(super) first_seed: u64,
    pub(super) shard: Option<String>,
    /// What was asked for.
    pub(super) hours: f64,
    /// What it took.
    pub(super) seconds: f64,
    pub(super) sweep: Sweep,
    pub(super) groups: Vec<Group>,
    pub(super) canaries: Vec<Canary>,
    pub(super) plans: Vec<Part>,
    pub(super) processes: Part,
    /// The parts of `cargo ci all`; empty in a short night.
    pub(super) slow_tier: Vec<Part>,
}

/// All sweeps of the night together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sweep {
    /// Each seed is run with every scenario of the swarm.
    pub(super) seeds: u64,
    pub(super) runs: u64,
    pub(super) pass: u64,
    /// Broken, not converged, or an error of the harness.
    pub(super) failed: u64,
    /// The judge could not decide.
    pub(super) undecided: u64,
    /// Passes that were made twice and came to the same.
    pub(super) repeated: u64,
    pub(super) ok_operations: u64,
    pub(super) core_seconds: f64,
    pub(super) sim_seconds: f64,
    pub(super) peak_mb: f64,
    /// What no run reached.
    pub(super) unreached: Unreached,
}

/// What no run reached, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Unreached {
    pub(super) guarantees: BTreeSet<String>,
    pub(super) rules: BTreeSet<String>,
    pub(super) answers: BTreeSet<String>,
    pub(super) probes: BTreeSet<String>,
    pub(super) methods: BTreeSet<String>,
    /// What a long sweep has to reach, in words.
    pub(super) demanded: BTreeSet<String>,
    /// Faults that never struck.
    pub(super) faults: BTreeSet<String>,
    /// Faults that struck often and never changed anything.
    pub(super) faults_without_effect: BTreeSet<String>,
}

/// A planted bug that had to be caught.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Canary {
    pub(super) bug: String,
    pub(super) wrong: String,
    pub(super) scenario: String,
    pub(super) caught: bool,
    pub(super) checker: Option<String>,
    /// How many seeds were looked at.
    pub(super) seeds: u64,
    /// Why there is no answer, or what is not as the table of planted bugs says.
    pub(super) complaint: Option<String>,
    /// The command that looks again.
    pub(super) repro: String,
}

/// A kept plan, or the test of real processes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) outcome: Outcome,
    /// What there is to say beside the outcome.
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

impl Sweep {
    /// Runs that one core makes in an hour.
    pub(super) fn runs_per_core_hour(&self) -> f64 {
        if self.core_seconds > 0.0 { self.runs as f64 * 3600.0 / self.core_seconds } else { 0.0 }
    }

    /// Why the sweep shows too little to count as a pass, a sentence for each reason.
    pub(super) fn gaps(&self) -> Vec<String> {
        let Sweep { seeds, unreached, .. } = self;
        let none = (self.pass == 0).then(|| "no run passed".to_owned());
        let idle = unreached.faults_without_effect.iter();
        let idle = idle.map(|name| format!("the fault {name} struck often, and changed nothing"));
        let absent = unreached.demanded.iter().filter(|_| *seeds >= DEMANDED_FROM);
        let absent = absent.map(|what| format!("none of {seeds} seeds had {what}"));
        let rules = unreached.rules.iter().filter(|_| *seeds >= DEMANDED_FROM);
        let rules = rules.map(|name| {
            format!("none of {seeds} seeds had a case for {}", mettle_scenarios::checks::id(name))
        });
        let calls = unreached.methods.iter().filter(|_| *seeds >= DEMANDED_FROM);
        let calls = calls.map(|path| format!("none of {seeds} seeds called {path}"));
        none.into_iter().chain(idle).chain(absent).chain(rules).chain(calls).collect()
    }
}

impl Night {
    /// The night in a word.
    pub(super) fn judge(&self) -> &'static str {
        let failed = |part: &Part| part.outcome == Outcome::Fail;
        let is_red = self.sweep.failed > 0
            || self.sweep.undecided > 0
            || self.error.is_some()
            || (!self.is_unfinished && !self.sweep.gaps().is_empty())
            || self.canaries.iter().any(|canary| !canary.caught)
            || self.plans.iter().chain(&self.slow_tier).any(failed)
            || failed(&self.processes);
        match (is_red, self.is_unfinished) {
            (true, _) => "red",
            (false, true) => "unfinished",
            (false, false) => "green",
        }
    }

    /// Why the night did not come to its end, if it did not.
    pub(super) fn cut_short(&self) -> Option<String> {
        let error = self.error.as_ref().map(|error| format!("The night ended early: {error}"));
        let unfinished = "The night is unfinished: it still runs, or it was stopped.";
        error.or_else(|| self.is_unfinished.then(|| unfinished.to_owned()))
    }

    pub(super) fn is_green(&self) -> bool {
        self.judge() == "green"
    }

    /// Which night it is, and how to make it again.
    pub(super) fn title(&self) -> String {
        let Night { date, hours, seed_base, .. } = self;
        let commit = self.commit.as_ref().map_or(String::new(), |it| format!(" of {it}"));
        let shard = self.shard.as_ref().map_or(String::new(), |it| format!(" --shard {it}"));
        format!(
            "nightly run {date}{commit}\n  \
             again: cargo ci nightly --hours {hours} --seed-base {seed_base}{shard}"
        )
    }

    /// As the file that is kept.
    pub(super) fn json(&self) -> String {
        let text = serde_json::to_string_pretty(self).expect("a night has only string keys");
        text + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> Night {
        let mut sweep = Sweep { seeds: DEMANDED_FROM - 1, pass: 9, ..Sweep::default() };
        sweep.unreached.demanded.insert("a refusal".to_owned());
        Night { sweep, ..Night::default() }
    }

    #[test]
    fn a_night_is_red_for_each_reason_alone() {
        assert!(good().is_green());
        let mut nights = vec![good(); 12];
        nights[11].slow_tier.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nights[0].sweep.failed = 1;
        nights[1].sweep.pass = 0;
        nights[2].canaries.push(Canary::default());
        nights[3].plans.push(Part { outcome: Outcome::Fail, ..Part::default() });
        nights[4].processes.outcome = Outcome::Fail;
        nights[5].sweep.undecided = 1;
        nights[6].sweep.unreached.faults_without_effect.insert("pause".to_owned());
        nights[7].sweep.seeds = DEMANDED_FROM;
        nights[8].sweep = Sweep { seeds: DEMANDED_FROM, pass: 9, ..Sweep::default() };
        nights[8].sweep.unreached.rules.insert("observe.logs_are_cut".to_owned());
        nights[9].error = Some("no result".to_owned());
        nights[10].sweep = Sweep { seeds: DEMANDED_FROM, pass: 9, ..Sweep::default() };
        nights[10].sweep.unreached.methods.insert("/etcdserverpb.KV/Put".to_owned());
        assert!(nights.iter().all(|night| night.judge() == "red"));
    }

    #[test]
    fn an_unfinished_night_is_never_green() {
        let mut night = Night { is_unfinished: true, ..good() };
        assert_eq!(night.judge(), "unfinished");
        night.sweep.pass = 0;
        assert_eq!(night.judge(), "unfinished", "a gap may still close");
        night.sweep.failed = 1;
        assert_eq!(night.judge(), "red");
    }

    #[test]
    fn a_kept_night_reads_back_and_older_ones_too() {
        let night = good();
        assert_eq!(serde_json::from_str::<Night>(&night.json()).unwrap(), night);
        assert!(serde_json::from_str::<Night>("{\"date\":\"2026-12-18\",\"gone\":1}").is_ok());
    }
}
