//! Checks that this build reproduces the run that a report recorded. Otherwise `replay`, `why` and `shrink` would
//! silently analyze a different run.

use std::path::Path;

use crate::system::METTLE;
use mettle_cluster::target::executable::{Manifest, changed_files};
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_sweep::child::Cost;

use super::{known, repro};
use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::{self, FaultActivation, Judged, Program, RunJob};

pub(super) const SAME: &str = "the same as recorded, with the same hash and verdict";

/// Reads a report's verdict. Fails unless the report comes from a simulation that this command can repeat.
pub(super) fn verdict(report: &Path) -> Result<Verdict, HarnessError> {
    let path = report.join("verdict.json");
    let verdict = Verdict::read(report).map_err(|cause| HarnessError::NoReport { path, cause })?;
    // Older reports have no `system` field, but a run on real processes has an all-zero event hash.
    let is_real = verdict.trace_hash.bytes().all(|digit| digit == b'0');
    match verdict.system.as_deref().or(is_real.then_some("real processes")) {
        Some(METTLE) | None => Ok(verdict),
        Some(_) if Manifest::read(report)?.is_some() => Ok(verdict),
        Some(other) => Err(HarnessError::OtherSystem { system: other.to_owned() }),
    }
}

/// Returns the report directory for a path to it or to its `plan.json`, if the report has a verdict.
fn report_at(path: &Path) -> Option<&Path> {
    let report = if path.ends_with("plan.json") { path.parent()? } else { path };
    report.join("verdict.json").is_file().then_some(report)
}

/// Returns the program for a report's known failures and executables, unless `--server` gave others. Rejects a report of any other system.
/// Call this before reading the plan, which may name probes that Mettle lacks.
pub(super) fn select_system(
    path: &Path,
    force: bool,
    given: Program,
) -> Result<Program, HarnessError> {
    let Some(report) = report_at(path) else { return Ok(given) };
    verdict(report)?;
    let list = report.join(mettle_sweep::known::FILE);
    let given = if list.is_file() { known::recorded(&list, given)? } else { given };
    let Some(manifest) = Manifest::read(report)?.filter(|_| given.executables.is_none()) else {
        return Ok(given);
    };
    if let Some(file) = changed_files(&manifest.hashes).next().filter(|_| !force) {
        return Err(HarnessError::Endpoints {
            reason: format!(
                "{} is missing, or is not the file that the report recorded",
                file.display()
            ),
            remedy: format!(
                "name the recorded program with --server, or pass --force; to ask whether the new one fixes it:\n  next         {}",
                repro::commands(report, "").verify
            ),
        });
    }
    Ok(Program { known: given.known, ..Program::testing(&manifest.programs)? })
}

/// Rejects the plan of a report on executables if `--server` is missing. A pass of the built-in server would look like
/// a fix.
pub(super) fn require_server(plan: &Path, program: Program) -> Result<(), HarnessError> {
    let Some(report) = report_at(plan).filter(|_| program.executables.is_none()) else {
        return Ok(());
    };
    let Some(manifest) = Manifest::read(report)? else { return Ok(()) };
    Err(HarnessError::Endpoints {
        reason: format!(
            "{} is from a run of an executable, but --server is missing",
            plan.display()
        ),
        remedy: format!(
            "pass `{}`; to test the built-in server, copy the plan out of its report",
            repro::flags(&manifest.programs)
        ),
    })
}

/// A whole run of a plan. It can take many CPU-seconds, so a command passes it on instead of repeating it.
#[derive(Clone)]
pub(super) struct FullRun {
    pub(super) verdict: Verdict,
    pub(super) strikes: Vec<FaultActivation>,
    pub(super) cost: Cost,
}

impl FullRun {
    pub(super) fn of(plan: &Plan, program: Program) -> Result<FullRun, HarnessError> {
        let (judged, cost) = parent::run_judged(&RunJob::by(program, plan.clone()));
        judged.map(|Judged { verdict, strikes, .. }| FullRun { verdict, strikes, cost })
    }
}

/// Reruns a report's plan and compares the result with the recorded verdict. `path` is the report directory or its
/// `plan.json`. A standalone plan is accepted unchecked, and so is an edited `plan.json` that is named directly.
pub(super) fn reproduce(
    path: &Path,
    plan: &Plan,
    force: bool,
    program: Program,
) -> Result<Option<FullRun>, HarnessError> {
    let Some(report) = report_at(path) else { return Ok(None) };
    let recorded = verdict(report)?;
    let now = FullRun::of(plan, program)?;
    match compare(report, &recorded, &now.verdict, force) {
        Err(HarnessError::OtherPlan { .. }) if report != path => Ok(Some(now)),
        compared => compared.map(|_| Some(now)),
    }
}

/// Returns whether `now` matches the recorded verdict. A different run is an error unless `force` is set.
pub(super) fn compare(
    report: &Path,
    recorded: &Verdict,
    now: &Verdict,
    force: bool,
) -> Result<bool, HarnessError> {
    let (was, is) = (recorded.trace_hash.clone(), now.trace_hash.clone());
    // Builds of a dirty tree can differ even though their commit is the same.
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
                "warning: the run was reproduced, but this build checks it differently: recorded {was}, now {is}"
            ));
            return Ok(false);
        }
    };
    if !force {
        let has_changed =
            matches!(error, HarnessError::OtherBuild { .. }) && recorded.lead().is_some();
        let verify = || {
            format!(
                "{error}\n  to ask whether this build fixes it:\n  next         {}",
                repro::commands(report, "").verify
            )
        };
        return Err(if has_changed { HarnessError::Usage(verify()) } else { error });
    }
    warn("warning: this is not the run that the report recorded");
    Ok(false)
}
