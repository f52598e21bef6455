//! Builds the record of one run of a sweep from the outcomes of its processes.

use std::path::Path;

use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::kinds::shipped::is_switch;
use mettle_sweep::{Circumstances, Outcome, RunRecord};

use crate::error::HarnessError;
use crate::parent::RunEnd;

/// Combines the outcomes of a run's processes. There are two if a failure was rerun to write its `report`, or a
/// pass was rerun for `--same`.
pub(super) fn record(repro: String, plan: &Plan, report: &Path, ends: Vec<RunEnd>) -> RunRecord {
    let cpu_seconds = ends.iter().map(|end| end.cost.cpu_seconds).sum();
    let peak_mb = ends.iter().map(|end| end.cost.peak_mb).fold(0.0, f64::max);
    let passed =
        |end: &RunEnd| end.verdict.as_ref().is_ok_and(|verdict| verdict.verdict == Status::Pass);
    let first_passed = ends.first().is_some_and(passed);
    let reported = !first_passed && ends.get(1).is_some_and(|end| end.verdict.is_ok());
    let twice = ends.len() > 1;
    let judged = match agreed(ends) {
        Ok(verdict) => Outcome::Verdict(Box::new(verdict)),
        Err(error) => Outcome::Error(error.to_string()),
    };
    let mut faults: Vec<String> =
        plan.faults.iter().map(|fault| fault.fault.word().to_owned()).collect();
    faults.retain(|word| !is_switch(word));
    faults.sort_unstable();
    faults.dedup();
    let request = match &judged {
        Outcome::Verdict(verdict) if reported && let Some(first) = verdict.findings.first() => {
            Circumstances::of(report, verdict, first).request
        }
        _ => Vec::new(),
    };
    RunRecord {
        request,
        faults,
        repeated: twice && first_passed && matches!(judged, Outcome::Verdict(_)),
        cpu_seconds,
        peak_mb,
        report: reported.then(|| report.display().to_string()),
        ..RunRecord::new(&plan.scenario, plan.seed, judged, repro)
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
