//! Writes a shrunk plan as a scenario file that lists only non-default settings.
//!
//! The scenario includes the recorded workload, exact times and fault ids, so with the plan's seed it nearly always
//! gives the same run. It cannot express skipped arrivals, requests after the end of the traffic, or a trigger that
//! expires before that end. A few more seeds are therefore tried, and the scenario is written only if one of them
//! reproduces the failure. The search considers only plans whose scenario the parser accepts.

mod keys;
mod tables;

use std::path::Path;

use mettle_reports::verdict::Bucket;
use mettle_scenarios::time::MILLISECOND;
use mettle_scenarios::{LoadError, Plan, Scenario};

use super::super::repro;
use super::runs::Runs;
use crate::error::HarnessError;

/// Number of seeds to try after the plan's own.
const SEEDS: u64 = 20;
/// Maximum number of times that the traffic duration is doubled to satisfy the scenario parser.
const DOUBLINGS: u32 = 10;

/// Writes the scenario. Returns the command that reproduces the failure with it, or the reason it was not written.
pub(super) fn write(
    folder: &Path,
    plan: &Plan,
    bucket: &Bucket,
    runs: &mut Runs,
) -> Result<Result<String, String>, HarnessError> {
    let file = folder.join("scenario.toml");
    // A file from an earlier shrink may belong to another plan.
    let _ = std::fs::remove_file(&file);
    let name = mettle_scenarios::scenario::name_of(&file);
    let (text, scenario) = match to_scenario(plan, bucket, &name, runs.program().probes) {
        Ok(parsed) => parsed,
        Err(error) => {
            return Ok(Err(format!("not written: no scenario can express the plan: {error}")));
        }
    };
    let seeds: Vec<u64> = std::iter::once(plan.seed).chain(1..=SEEDS).collect();
    let program = runs.program();
    let drawn = |place: usize| Some(program.plan(&scenario, seeds[place], &plan.plants));
    let hit = match runs.first_failing(seeds.len(), &drawn, None) {
        Ok(Some(hit)) => hit,
        Ok(None) => {
            let tried = seeds.len();
            return Ok(Err(format!("not written: none of {tried} seeds reproduces the failure")));
        }
        Err(stop) => return Ok(Err(format!("not written: {stop}; rerun the command to resume"))),
    };
    std::fs::write(&file, text)
        .map_err(|cause| HarnessError::ReportUnwritten { path: file.clone(), cause })?;
    let plan = &hit.smallest.plan;
    Ok(Ok(match program.test {
        None => repro::scenario(&file, plan, program),
        Some(_) => format!("{} with seed {}", file.display(), plan.seed),
    }))
}

/// Returns whether the scenario parser accepts the plan's settings and faults.
pub(super) fn is_readable(plan: &Plan, bucket: &Bucket, probes: &[&str]) -> bool {
    to_scenario(&Plan { tape: None, ..plan.clone() }, bucket, "scenario", probes).is_ok()
}

/// Returns the plan's scenario as text and parsed. The parser rejects a fault that starts after the traffic ends, so
/// the scenario's duration may be longer than the plan's.
fn to_scenario(
    plan: &Plan,
    bucket: &Bucket,
    name: &str,
    probes: &[&str],
) -> Result<(String, Scenario), LoadError> {
    let (mut duration_ns, mut doublings) = (plan.duration_ns, 0);
    loop {
        let text = tables::text(plan, bucket, duration_ns);
        match mettle_scenarios::parse("scenario.toml", name, &text, probes) {
            Err(refusal) if doublings < DOUBLINGS && needs_longer_traffic(&refusal) => {
                duration_ns = 2 * duration_ns.max(MILLISECOND);
                doublings += 1;
            }
            read => return read.map(|scenario| (text, scenario)),
        }
    }
}

/// Returns whether a longer traffic duration may fix a parse error.
fn needs_longer_traffic(refusal: &LoadError) -> bool {
    let LoadError::Wrong(complaint) = refusal else { return false };
    complaint.remedy.contains("raise `duration`")
}

#[cfg(test)]
mod tests;
