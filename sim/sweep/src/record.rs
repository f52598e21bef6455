//! The result of one run of a sweep, which is also one line of a checkpoint file.

use mettle_page::verdict::VerdictView;
use mettle_reports::excerpt::Excerpt;
use std::collections::BTreeMap;

use mettle_checker::build::Build;
use mettle_debugger::FileHits;
use mettle_reports::verdict::{Bucket, Finding, Status, Verdict};
use serde::{Deserialize, Serialize};

/// The label of the row that says where the power was cut.
pub(crate) const CRASH_POINT: &str = "crash point";

/// The hashes of real files, by a name that is the same in each copy of a project.
pub type FileHashes = BTreeMap<String, String>;

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunRecord {
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The distinct kinds of fault in the plan, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<String>,
    /// The tags of the request that went wrong, if one did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub request: Vec<String>,
    /// The verdict or harness error.
    pub judged: Outcome,
    /// Total user and system CPU time of the run's processes, in seconds.
    pub cpu_seconds: f64,
    /// Highest peak memory among the run's processes, in MB.
    pub peak_mb: f64,
    /// Whether the run passed and was repeated for `--same` with an identical result.
    pub repeated: bool,
    /// The report directory, if a report was written.
    pub report: Option<String>,
    /// The command that reproduces the run.
    pub repro: String,
    /// What identifies the failure, if the harness knows that better than its message and faults do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The name of the run's crash point, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_point: Option<String>,
    /// That crash point in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<String>,
    /// Whether the run ended before it reached its crash point.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_missed_crash: bool,
    /// The further runs of the same seed, each with another crash point, or those that feedback has added after it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<RunRecord>,
    /// The files that its programs have read, if the sweep has a checkpoint. That lists each only once.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: FileHashes,
    /// What became of the faults that the scenario's file writes, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<WrittenFaults>,
    /// What it was the first to reach, if the sweep has coverage. The first record also has that of the control.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reach: Vec<RunReach>,
    /// Is present if feedback has added the run. It then begins as the run of `seed` does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuation: Option<Continuation>,
}

/// What one run has reached. All times are simulated (ns).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunReach {
    /// The blocks of the nodes' executables and libraries.
    pub files: Vec<FileHits>,
    /// When a node first printed each kind of line.
    pub lines: BTreeMap<String, u64>,
    /// When each `sometimes` assertion first held.
    pub assertions: BTreeMap<String, u64>,
    /// When the first fault began, if any did.
    pub first_fault_ns: Option<u64>,
    /// Whether it is the sweep's run without faults.
    pub is_control: bool,
}

/// The place of a run that feedback has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Continuation {
    /// The seed after whose own run it was made.
    pub after_seed: u64,
    /// Its number among those, from 1.
    pub number: u32,
}

impl std::fmt::Display for Continuation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "continued-{}-{}", self.after_seed, self.number)
    }
}

/// The steps of a scenario's `[[fault]]` tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenFaults {
    /// Whether each has worked, by its description.
    pub worked: BTreeMap<String, bool>,
    /// Whether a portfolio chose the scenario, and not the user.
    pub is_portfolio: bool,
}

/// What two failures share if they probably have one cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cause {
    /// The check, and the words that matter.
    pub bucket: Bucket,
    /// Whether those are the system's own words, such as an error message.
    pub is_quoted: bool,
}

/// A verdict, or the message of a harness error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The run was checked.
    Verdict(Box<Verdict>),
    /// The harness failed.
    Error(String),
}

impl RunRecord {
    /// Describes a run that has no report, and whose cost is not known.
    pub fn new(scenario: &str, seed: u64, judged: Outcome, repro: String) -> RunRecord {
        RunRecord {
            scenario: scenario.to_owned(),
            seed,
            faults: Vec::new(),
            request: Vec::new(),
            judged,
            cpu_seconds: 0.0,
            peak_mb: 0.0,
            repeated: false,
            report: None,
            repro,
            cause: None,
            crash_point: None,
            crash: None,
            has_missed_crash: false,
            others: Vec::new(),
            written: None,
            reach: Vec::new(),
            continuation: None,
            files: FileHashes::new(),
        }
    }

    /// Returns this run and the others of its seed.
    pub(crate) fn with_others(&self) -> impl Iterator<Item = &RunRecord> {
        std::iter::once(self).chain(&self.others)
    }

    /// Returns the verdict's name and the primary finding, or `None` if the run passed.
    pub fn finding(&self) -> Option<(&'static str, Finding)> {
        match &self.judged {
            Outcome::Verdict(verdict) => {
                Some((verdict.verdict.name(), verdict.findings.first()?.clone()))
            }
            Outcome::Error(error) => {
                Some(("error", Finding::new(Status::Unknown, "harness", error.clone())))
            }
        }
    }

    /// Returns the verdict as a reader sees it, without what only the report has.
    pub(crate) fn view(&self) -> VerdictView {
        let mut view = match &self.judged {
            Outcome::Verdict(verdict) => {
                mettle_reports::view::of(verdict, None, Excerpt::default())
            }
            Outcome::Error(error) => VerdictView {
                verdict: "error",
                details: error.lines().map(str::to_owned).collect(),
                ..VerdictView::new(
                    Status::Unknown,
                    format!("{}  seed {}", self.scenario, self.seed),
                )
            },
        };
        view.rows.extend(self.crash.clone().map(|words| (CRASH_POINT, words)));
        view.next = Some(self.annotated_repro());
        view
    }

    /// Returns the command that reproduces the run, and the commit that it needs, if that is known.
    pub(crate) fn annotated_repro(&self) -> String {
        let build = Build::current();
        if build.commit.is_some() { build.annotate(&self.repro) } else { self.repro.clone() }
    }
}

/// Returns the verdict of a run without operations, which fails `linearizability` unless it passes.
#[cfg(test)]
pub(crate) fn sample_verdict(status: Status) -> Verdict {
    let json = serde_json::json!({
        "version": 1, "scenario": "mine", "seed": 0, "plants": [], "verdict": "pass", "findings": [], "sim_seconds": 1.0,
        "operations": { "ok": 0, "fail": 0, "unknown": 0 }, "faults": [], "probes": {}, "leaders": 0, "trace_hash": "1",
        "plan_hash": "1",
    });
    let mut verdict: Verdict = serde_json::from_value(json).unwrap();
    verdict.findings.extend(
        (status != Status::Pass)
            .then(|| Finding::new(status, "linearizability", "wrong".to_owned())),
    );
    verdict.conclude();
    verdict
}
