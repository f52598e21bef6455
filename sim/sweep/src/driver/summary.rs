//! The final summary of a sweep, as JSON and as text.
//!
//! `--json` prints the fields of [`Summary`] and of [`Finished`](super::Finished). `coverage.matrix` is indexed as in
//! `["auth"]["disk faults"]["watches"]`, with `any` for all features or faults.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::build::Build;
use mettle_page::verdict::{Row, VerdictView};
use mettle_reports::sweep::{Coverage, KnownRuns};
use mettle_reports::verdict::{Claim, FaultCount, LEADER_CHANGES, Status};
use serde::Serialize;

use super::failures::{FailedRun, Group, unreported};
use super::stopped::Stopped;
use crate::count;
use crate::known::Exposure;
use crate::reach::Totals;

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
    /// Whether only the time limits the sweep, so that its runs have no fixed number.
    #[serde(skip)]
    pub(super) is_open_ended: bool,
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
    /// What the runs that passed have established.
    pub(super) claims: Vec<Claim>,
    /// The runs that passed without having reached their crash point.
    #[serde(skip)]
    pub missed_crashes: u64,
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
    /// What the runs have reached in the system's own code, if that was measured.
    pub(super) reached: Option<Totals>,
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
    /// Rows of the summary.
    pub rows: Vec<Row>,
    /// Rows that only the page has.
    pub more_rows: Vec<Row>,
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

/// A sweep with more kinds of fault than this only counts them. Its page has each.
const KINDS_SHOWN: usize = 12;

impl Summary {
    /// Returns the summary as a reader sees it, without the failures.
    pub(super) fn view(&self, status: Status, remarks: &Remarks) -> VerdictView {
        let runs = count(self.runs, "run");
        let result = match self.runs - self.pass {
            0 => format!("{runs} passed"),
            failed => format!("{failed} of {runs} did not pass"),
        };
        let name = match self.scenarios.keys().collect::<Vec<_>>()[..] {
            [only] => only.clone(),
            ref all => count(all.len() as u64, "scenario"),
        };
        let mut view =
            VerdictView::new(status, format!("{name}: {result}  (seeds {})", self.seeds));
        let outcomes = [
            (self.pass, "pass"),
            (self.broken, "broken"),
            (self.no_convergence, "no convergence"),
            (self.unknown, "unknown"),
            (self.error, "error"),
        ];
        let outcomes =
            outcomes.iter().filter(|it| it.0 > 0).map(|(runs, word)| format!("{runs} {word}"));
        let left = if self.left > 0 && !self.is_open_ended {
            format!("; {} not started", count(self.left, "run"))
        } else {
            String::new()
        };
        let exception = if self.known.runs() > 0 { ", apart from the known failures" } else { "" };
        let rows = [
            ("runs", (self.pass < self.runs).then(|| outcomes.collect::<Vec<_>>().join(", "))),
            ("stopped", self.stopped.map(|stopped| format!("{stopped}{left}"))),
            (
                "unknown",
                (self.runs == 0)
                    .then(|| "the sweep made no runs".to_owned())
                    .or(self.unrun.clone()),
            ),
            (
                "safety",
                (!self.claims.is_empty()).then(|| {
                    format!("in the runs that passed, {}{exception}", Claim::sentence(&self.claims))
                }),
            ),
            ("faults", Some(self.faults_text())),
            (
                "repeated",
                (self.repeated > 0)
                    .then(|| format!("{}, with an identical result", count(self.repeated, "run"))),
            ),
        ];
        view.rows.extend(remarks.objections.iter().map(|objection| match objection {
            Objection::Error(reason) => ("error", reason.clone()),
            Objection::Unknown(reason) => ("unknown", reason.clone()),
        }));
        view.rows.extend(self.servers.iter().map(|server| ("server", server.clone())));
        view.rows.extend(rows.into_iter().filter_map(|(label, text)| Some((label, text?))));
        view.rows.extend(self.reached.iter().flat_map(Totals::rows));
        // Beside a failure, the gaps in the checks matter less.
        let (gaps, others): (Vec<Row>, Vec<Row>) = self
            .coverage
            .rows()
            .into_iter()
            .partition(|(label, _)| *label == "not checked" && self.pass < self.runs);
        view.rows.extend(remarks.rows.iter().cloned().chain(others).chain(self.known.rows()));
        view.rows.extend(self.known_exposure.lines().into_iter().map(|line| ("known", line)));
        view.rows.extend(unreported(&self.buckets).map(|line| ("note", line)));

        view.more_rows = [gaps, self.more_rows(remarks)].concat();
        view
    }

    /// Returns the rows that only the page and the JSON object have.
    fn more_rows(&self, remarks: &Remarks) -> Vec<Row> {
        let idle = self.scenarios.iter().filter(|(_, usage)| usage.runs == 0);
        let idle: Vec<&str> = idle.map(|(name, _)| name.as_str()).collect();
        let mut rows = Vec::from_iter((!idle.is_empty()).then(|| ("no run", idle.join(", "))));
        rows.extend(remarks.more_rows.iter().cloned());
        let Summary {
            runs_per_core_hour: hourly, sim_seconds_per_cpu_second: pace, peak_mb, ..
        } = self;
        rows.push(("speed", format!("{hourly:.0} runs per core-hour, {pace:.1} simulated seconds per CPU-second, peak {peak_mb:.0} MB")));
        rows.extend(
            self.build.iter().filter(|it| it.commit.is_some()).map(|it| ("build", it.to_string())),
        );
        rows
    }

    fn faults_text(&self) -> String {
        let changes = self.seen.get(LEADER_CHANGES).filter(|changes| **changes > 0);
        let changes = changes
            .map(|changes| format!("; {} of leader", count(*changes, "change")))
            .unwrap_or_default();
        if self.faults.len() <= KINDS_SHOWN {
            return mettle_reports::view::faults(&self.faults) + &changes;
        }
        let (fired, idle): (Vec<_>, Vec<_>) =
            self.faults.iter().cloned().partition(|it| it.fired > 0);
        let sum = |part: fn(&FaultCount) -> u64| fired.iter().map(part).sum::<u64>();
        let idle: Vec<&str> = idle.iter().map(|it| &*it.name).collect();
        let idle = if idle.is_empty() {
            String::new()
        } else {
            format!("; never fired: {}", idle.join(", "))
        };
        let kinds = count(fired.len() as u64, "kind");
        format!(
            "{} of {kinds} ({} with effect){changes}{idle}",
            sum(|it| it.fired),
            sum(|it| it.effect)
        )
    }
}
