//! `verify`, and the runs of one plan with other seeds.

use std::path::Path;
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_server::probe::NAMES;
use mettle_sweep::command::verify::{FailureRate, Reseeded};
use mettle_sweep::interrupt;

use super::run::{check_plants, with_plants};
use super::{recorded, repro, shrink};
use crate::args::VerifyArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};

/// Calls `work` with the runs of a plan under other seeds.
pub(super) fn reseeded<T>(
    plan: &Plan,
    jobs: usize,
    program: Program,
    work: impl FnOnce(Reseeded<'_>) -> T,
) -> T {
    let run = |seed| {
        // Another seed, or a fix, may leave a fault of the plan without an effect.
        let floor = Floor { traffic: std::collections::BTreeMap::new(), ..plan.floor.clone() };
        let floor = if seed == plan.seed { plan.floor.clone() } else { floor };
        parent::run(&RunJob::by(program, Plan { seed, floor, ..plan.clone() }))
            .verdict
            .map_err(|error| error.to_string())
    };
    work(Reseeded { seed: plan.seed, jobs, run: &run })
}

/// Returns how many seeds of a report's plan fail, and measures that if necessary.
pub(super) fn rate(
    report: &Path,
    plan: &Plan,
    limit: Duration,
) -> Result<Option<FailureRate>, HarnessError> {
    // Without the recorded programs, only an earlier measurement is left.
    let Ok(program) = recorded::select_system(report, false, Program::SIMULATOR) else {
        return Ok(FailureRate::read(report));
    };
    let rate =
        reseeded(plan, mettle_sweep::pool::cores(), program, |runs| runs.rate_of(report, limit));
    Ok(rate
        .map_err(|cause| HarnessError::Path { path: report.to_owned(), cause })?
        .or(FailureRate::read(report)))
}

pub(crate) fn verify(args: &VerifyArgs, program: Program) -> Result<u8, HarnessError> {
    let path = &args.path;
    let program = recorded::select_system(path, true, program)?;
    let plan = with_plants(shrink::read(path, NAMES)?, &args.plant);
    check_plants(&plan)?;
    let file = if path.is_dir() { path.join("plan.json") } else { path.clone() };
    let run = repro::planted(repro::with_server(repro::kept(&file), program), &args.plant);
    interrupt::install();
    let again = |seed| format!("{run} --seed {seed}");
    let verified = reseeded(&plan, args.limits.jobs.get(), program, |runs| {
        runs.verify(path, args.limits.time_limit(), again)
    });
    let (view, fields) = verified.map_err(HarnessError::Usage)?;
    Console::new(args.json).show(&view, &fields)?;
    Ok(view.status.exit_code())
}
