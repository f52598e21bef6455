//! The scenario of a plan, as a person would write it: only what is not as usual.
//!
//! The scenario holds the tape, exact times and the ids of the faults. So with the plan's seed it is
//! nearly always the same run. It cannot say skipped starts, calls after the end of the traffic, or a
//! fault that gives up waiting before that end. So a few more seeds are tried, and it is written with
//! the first one that fails in the same way. Where no seed does, there is none. The search keeps to plans
//! whose scenario the reader accepts.

mod keys;
mod tables;

use std::path::Path;

use mettle_reports::verdict::Bucket;
use mettle_scenarios::time::MILLISECOND;
use mettle_scenarios::{LoadError, Plan, Scenario};

use super::super::repro;
use super::runs::Runs;
use crate::error::HarnessError;
use crate::planner;

/// So many seeds are tried after the plan's own.
const SEEDS: u64 = 20;
/// So often the time of the traffic is doubled for a reader that asks for more.
const DOUBLINGS: u32 = 10;

/// Writes the scenario; answers the command that makes it fail, or why there is none.
pub(super) fn write(
    folder: &Path,
    plan: &Plan,
    bucket: &Bucket,
    runs: &mut Runs,
) -> Result<Result<String, String>, HarnessError> {
    let file = folder.join("scenario.toml");
    // One that is left from before may belong to another plan.
    let _ = std::fs::remove_file(&file);
    let name = mettle_scenarios::scenario::name_of(&file);
    let (text, scenario) = match told(plan, bucket, &name, runs.program().probes) {
        Ok(told) => told,
        Err(error) => return Ok(Err(format!("none: no scenario can say it: {error}"))),
    };
    let seeds: Vec<u64> = std::iter::once(plan.seed).chain(1..=SEEDS).collect();
    let drawn = |place: usize| Some(planner::plan(&scenario, seeds[place], &plan.plants));
    let hit = match runs.first_failing(seeds.len(), &drawn, None) {
        Ok(Some(hit)) => hit,
        Ok(None) => {
            let tried = seeds.len();
            return Ok(Err(format!("none: the scenario fails alike with none of {tried} seeds")));
        }
        Err(stop) => return Ok(Err(format!("none yet: {stop}; the same command goes on"))),
    };
    std::fs::write(&file, text)
        .map_err(|cause| HarnessError::ReportUnwritten { path: file.clone(), cause })?;
    let plan = &hit.smallest.plan;
    Ok(Ok(match runs.program().test {
        None => repro::scenario(&file, plan),
        Some(_) => format!("{} with seed {}", file.display(), plan.seed),
    }))
}

/// Whether the scenario reader accepts the settings and the faults of a plan.
pub(super) fn is_readable(plan: &Plan, bucket: &Bucket, probes: &[&str]) -> bool {
    told(&Plan { tape: None, ..plan.clone() }, bucket, "scenario", probes).is_ok()
}

/// The scenario as text and as it is read. The reader refuses a fault that begins after the
/// traffic; then the traffic lasts longer than in the plan.
fn told(
    plan: &Plan,
    bucket: &Bucket,
    name: &str,
    probes: &[&str],
) -> Result<(String, Scenario), LoadError> {
    let (mut duration_ns, mut doublings) = (plan.duration_ns, 0);
    loop {
        let text = tables::text(plan, bucket, duration_ns);
        match mettle_scenarios::parse("scenario.toml", name, &text, probes) {
            Err(refusal) if doublings < DOUBLINGS && asks_for_time(&refusal) => {
                duration_ns = 2 * duration_ns.max(MILLISECOND);
                doublings += 1;
            }
            read => return read.map(|scenario| (text, scenario)),
        }
    }
}

/// Whether longer traffic may resolve a refusal.
fn asks_for_time(refusal: &LoadError) -> bool {
    let LoadError::Wrong(complaint) = refusal else { return false };
    complaint.remedy.contains("raise `duration`")
}

#[cfg(test)]
mod tests;
