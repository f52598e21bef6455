//! Finds a replacement for a saved plan that is stale or too large.

use std::path::Path;

use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_scenarios::planted::Bug;
use mettle_server::probe::NAMES;

use super::bug_search::{Reseeded, first_catch, reseeded};
use super::load::one_scenario;
use super::shrink;
use crate::args::SearchArgs;
use crate::console;
use crate::error::HarnessError;
use crate::planner;

/// Number of seeds to try with the old plan before searching a scenario. `--scenario` skips the old plan.
const OLD_SEEDS: u64 = 256;

/// Searches for a plan within the size limit that fails with the bug and passes without it.
pub(super) fn renew(
    args: &SearchArgs,
    bug: Bug,
    old: Option<Plan>,
) -> Result<Option<Plan>, HarnessError> {
    let jobs = args.jobs();
    let on_backend = |mut plan: Plan| {
        plan.limits.redb = u64::from(bug.needs_redb());
        plan
    };
    if let Some(old) = old.filter(|_| args.scenario.is_none()).map(on_backend).filter(fits)
        && let Some(found) = reseeded(bug, &old, 0..OLD_SEEDS, jobs)?.filter(is_clean)
    {
        return Ok(Some(found.plan));
    }
    let (_, scenario) =
        one_scenario(args.scenario.as_deref().unwrap_or(bug.search_scenario()), &[])?;
    let drawn = |seed| on_backend(planner::plan(&scenario, seed, &[]));
    let found = first_catch(bug, 1..args.seeds_of(bug) + 1, drawn, jobs)?;
    let Some(Reseeded { plan, checker, .. }) = found.filter(is_clean) else { return Ok(None) };
    let small = shrunk(bug, &plan, &checker, jobs).unwrap_or_else(|error| {
        console::warn(&format!("the run that catches {bug} was not shrunk: {error}"));
        None
    });
    // The unshrunk plan has no recorded workload, so it is always within the size limit.
    Ok(Some(small.unwrap_or(plan)))
}

/// Shrinks a plan. Returns `None` unless the result can be saved, still catches the bug and passes without it.
fn shrunk(bug: Bug, plan: &Plan, checker: &str, jobs: usize) -> Result<Option<Plan>, HarnessError> {
    let plants = vec![mettle_scenarios::planted::Plant { bug, member: None }];
    let shrunk = shrink::of_plan(Plan { plants, ..plan.clone() }, checker, jobs)?;
    let small =
        Plan { plants: Vec::new(), ..shrink::read(Path::new(&shrunk.smallest.report), NAMES)? };
    if !fits(&small) || small.limits.redb != plan.limits.redb {
        return Ok(None);
    }
    Ok(reseeded(bug, &small, 0..1, 1)?.filter(is_clean).map(|found| found.plan))
}

fn fits(plan: &Plan) -> bool {
    plan.print_saved().len() <= SAVED_BYTES_MAX
}

/// Returns whether the run passes without the planted bug. If not, prints a warning: it may have found a real bug.
fn is_clean(Reseeded { plan, clean, .. }: &Reseeded) -> bool {
    if clean.verdict != Status::Pass {
        let (scenario, seed, reason) = (&plan.scenario, plan.seed, clean.reason.as_deref());
        let reason = reason.unwrap_or_default();
        console::warn(&format!(
            "{scenario} seed {seed} does not pass even without a planted bug: {reason}"
        ));
    }
    clean.verdict == Status::Pass
}
