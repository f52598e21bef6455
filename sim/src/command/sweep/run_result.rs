//! The result of one run of a sweep, which is also one line of the checkpoint file.

use std::path::Path;

use mettle_checker::build::Build;
use mettle_reports::verdict::{Finding, Status, Verdict};
use mettle_scenarios::Plan;
use serde::{Deserialize, Serialize};

use crate::error::HarnessError;
use crate::parent::RunEnd;

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ended {
    /// The name of the scenario.
    pub(super) scenario: String,
    /// The seed.
    pub(super) seed: u64,
    /// The distinct kinds of fault in the plan, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) faults: Vec<String>,
    /// The verdict or harness error.
    pub(super) judged: Judged,
    /// Total user and system CPU time of the run's processes, in seconds.
    pub(super) cpu_seconds: f64,
    /// Highest peak memory among the run's processes, in MB.
    pub(super) peak_mb: f64,
    /// Whether the run passed and was repeated for `--same` with an identical result.
    pub(super) repeated: bool,
    /// The report directory, if a report was written.
    pub(super) report: Option<String>,
    /// The command that reproduces the run.
    pub(super) repro: String,
}

/// A verdict, or the message of a harness error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Judged {
    /// The run was checked.
    Verdict(Box<Verdict>),
    /// The harness failed.
    Error(String),
}

impl Ended {
    /// Combines the outcomes of a run's processes. There are two if a failure was rerun to write its `report`, or a
    /// pass was rerun for `--same`.
    pub(super) fn of(repro: String, plan: &Plan, report: &Path, ends: Vec<RunEnd>) -> Ended {
        let cpu_seconds = ends.iter().map(|end| end.cost.cpu_seconds).sum();
        let peak_mb = ends.iter().map(|end| end.cost.peak_mb).fold(0.0, f64::max);
        let passed = |end: &RunEnd| {
            end.verdict.as_ref().is_ok_and(|verdict| verdict.verdict == Status::Pass)
        };
        let first_passed = ends.first().is_some_and(passed);
        let reported = !first_passed && ends.get(1).is_some_and(|end| end.verdict.is_ok());
        let twice = ends.len() > 1;
        let judged = match agreed(ends) {
            Ok(verdict) => Judged::Verdict(Box::new(verdict)),
            Err(error) => Judged::Error(error.to_string()),
        };
        let mut faults: Vec<String> =
            plan.faults.iter().map(|fault| fault.fault.word().to_owned()).collect();
        faults.sort_unstable();
        faults.dedup();
        Ended {
            scenario: plan.scenario.clone(),
            seed: plan.seed,
            faults,
            repeated: twice && first_passed && matches!(judged, Judged::Verdict(_)),
            judged,
            cpu_seconds,
            peak_mb,
            report: reported.then(|| report.display().to_string()),
            repro,
        }
    }

    /// Returns the verdict's name and the primary finding, or `None` if the run passed.
    pub(super) fn finding(&self) -> Option<(&'static str, Finding)> {
        let (word, status, checker, reason) = match &self.judged {
            Judged::Verdict(verdict) if verdict.verdict == Status::Pass => return None,
            Judged::Verdict(verdict) => {
                let (checker, reason) = (verdict.checker.clone(), verdict.reason.clone());
                let (checker, reason) = (checker.unwrap_or_default(), reason.unwrap_or_default());
                (verdict.verdict.name(), verdict.verdict, checker, reason)
            }
            Judged::Error(error) => ("error", Status::Unknown, "harness".to_owned(), error.clone()),
        };
        let finding =
            Finding { verdict: status, checker, reason, at_ns: None, records: Vec::new() };
        Some((word, finding))
    }

    /// Formats a failure as one line of progress output. Returns `None` if the run passed.
    pub(super) fn failure_line(&self) -> Option<String> {
        let Ended { scenario, seed, repro, .. } = self;
        let (word, Finding { checker, reason, .. }) = self.finding()?;
        let checker = mettle_scenarios::checks::id(&checker);
        let brief = reason.lines().next().unwrap_or_default();
        let report = self.report.as_ref();
        let shown =
            report.map_or_else(String::new, |folder| format!("; report {folder}/index.html"));
        let repro = Build::current().annotate(repro);
        Some(format!("{word}: {scenario} seed {seed}: {checker}: {brief}{shown}; {repro}"))
    }
}

/// Returns the verdict of a run's processes, or an error if the rerun failed or disagrees with the first.
fn agreed(ends: Vec<RunEnd>) -> Result<Verdict, HarnessError> {
    let mut verdicts = ends.into_iter().map(|end| end.verdict);
    let first = verdicts.next().expect("a run has at least one process")?;
    match verdicts.next() {
        None => Ok(first),
        Some(Ok(second)) if second == first => Ok(first),
        Some(Ok(second)) => {
            Err(HarnessError::NotRepeated { first: first.trace_hash, second: second.trace_hash })
        }
        Some(Err(cause)) => Err(HarnessError::NotRunAgain { cause: Box::new(cause) }),
    }
}
