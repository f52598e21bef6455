//! Checks that this build makes the run that a report recorded. Otherwise `replay`, `why` and `shrink` would explain
//! another run under the report's name.

use std::path::Path;

use mettle_harness::system::METTLE;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;

use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::{self, RunJob};

/// The verdict of a report that is of Mettle's simulated server.
pub(super) fn verdict(report: &Path) -> Result<Verdict, HarnessError> {
    let path = report.join("verdict.json");
    let text = mettle_scenarios::file::read_text(&path)
        .map_err(|cause| HarnessError::NoReport { path: path.clone(), cause })?;
    let verdict: Verdict =
        serde_json::from_str(&text).map_err(|cause| HarnessError::NoVerdict { path, cause })?;
    // Older reports name no system, but real processes have no event hash.
    let is_real = verdict.trace_hash.bytes().all(|digit| digit == b'0');
    match verdict.system.as_deref().or(is_real.then_some("real processes")) {
        Some(METTLE) | None => Ok(verdict),
        Some(other) => Err(HarnessError::OtherSystem { system: other.to_owned() }),
    }
}

/// The directory of a report that is named by itself or by its `plan.json`, if it has a verdict.
fn report_at(path: &Path) -> Option<&Path> {
    let report = if path.ends_with("plan.json") { path.parent()? } else { path };
    report.join("verdict.json").is_file().then_some(report)
}

/// Comes before the plan is read, since another system's plan may name probes that Mettle lacks.
pub(super) fn refuse_other_systems(path: &Path) -> Result<(), HarnessError> {
    report_at(path).map_or(Ok(()), |report| verdict(report).map(drop))
}

/// Runs the plan of a report, which is named by its directory or its `plan.json`, and compares the runs. A plan that
/// stands alone has recorded no run, and neither has a `plan.json` that the user edited and names.
pub(super) fn reproduce(path: &Path, plan: &Plan, force: bool) -> Result<(), HarnessError> {
    let Some(report) = report_at(path) else { return Ok(()) };
    let recorded = verdict(report)?;
    let now = parent::run(&RunJob::new(plan.clone())).verdict?;
    match compare(&recorded, &now, force) {
        Err(HarnessError::OtherPlan { .. }) if report != path => Ok(()),
        compared => compared.map(drop),
    }
}

/// Whether a run is the recorded one. It is an error if not, unless `force` is set.
pub(super) fn compare(
    recorded: &Verdict,
    now: &Verdict,
    force: bool,
) -> Result<bool, HarnessError> {
    let (was, is) = (recorded.trace_hash.clone(), now.trace_hash.clone());
    // Two builds of a changed tree have the same name.
    let is_same_build = recorded.build == now.build;
    let is_surely_same =
        is_same_build && now.build.as_ref().is_some_and(|it| !it.dirty && it.commit.is_some());
    let error = match (was == is, recorded.plan_hash == now.plan_hash) {
        (_, false) if is_same_build => {
            HarnessError::OtherPlan { was: recorded.plan_hash.clone(), is: now.plan_hash.clone() }
        }
        (false, _) if is_surely_same => HarnessError::OtherRun { what: "event hash", was, is },
        (false, _) => {
            HarnessError::OtherBuild { recorded: recorded.build.clone().map(Box::new), was, is }
        }
        (true, _) if is_surely_same && recorded != now => {
            HarnessError::OtherRun { what: "verdict", was: recorded.print(), is: now.print() }
        }
        (true, _) if (recorded.verdict, &recorded.checker) == (now.verdict, &now.checker) => {
            return Ok(true);
        }
        (true, _) if is_same_build => {
            HarnessError::OtherRun { what: "verdict", was: recorded.print(), is: now.print() }
        }
        (true, _) => {
            let (was, is) = (recorded.verdict.name(), now.verdict.name());
            warn(&format!(
                "warning: the run is the recorded one, but this build checks it differently: {was} then, {is} now"
            ));
            return Ok(false);
        }
    };
    if !force {
        return Err(error);
    }
    warn("warning: this is not the run that the report recorded");
    Ok(false)
}
