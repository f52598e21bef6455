//! `run`: runs one scenario with one seed, prints the verdict and writes a report.

use std::path::Path;

use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::file::is_plan;
use mettle_scenarios::planted::Plant;
use mettle_sweep::pool;

use super::load::{load_plan, one_scenario, warn_of_retired};
use super::output::show;
use super::report_dir::{absolute, disambiguate, is_free, report_folder, saved_plan_report_dir};
use super::{recorded, repro, shrink};
use crate::args::{PlanArgs, RunArgs};
use crate::console;
use crate::error::HarnessError;
use crate::parent::{self, Judged, Program, RunJob};

/// Runs a scenario or a saved plan once.
pub(crate) fn run(args: &RunArgs, program: Program) -> Result<u8, HarnessError> {
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    let file = Path::new(&args.scenario);
    let (plan, report, again) = if is_plan(file) {
        // A saved plan is unaffected by changes to its scenario or to the planner.
        recorded::require_server(file, program)?;
        refuse_faults(program)?;
        let plan = with_plants(load_plan(&args.scenario)?, &args.plant);
        let seed = args.flags.seed.map(|seed| format!(" --seed {seed}")).unwrap_or_default();
        let again =
            repro::planted(repro::with_server(repro::kept(file), program) + &seed, &args.plant);
        let plan = Plan { seed: args.flags.seed.unwrap_or(plan.seed), ..plan };
        let report = saved_plan_report_dir(file, &plan, program);
        (plan, report, again)
    } else {
        let (path, scenario) = one_scenario(&args.scenario, program.faults.1)?;
        let seed = args.flags.seed.unwrap_or(0);
        if let Some(drawn) = program.drawn(&scenario, seed) {
            args.flags.console().text(&format!("drawn: {drawn}"));
        }
        let plan = program.plan(&scenario, seed, &args.plant);
        let (report, again) =
            (report_folder(&plan, program), repro::scenario(&path, &plan, program));
        (plan, report, again)
    };
    check_plants(&plan)?;
    let report = args.flags.report_dir.clone().unwrap_or_else(|| disambiguate(report, program));
    finish(RunJob::by(program, plan), &report, &again, args)
}

/// Describes the plan of a scenario and a seed.
pub(crate) fn plan(args: &PlanArgs, program: Program) -> Result<String, HarnessError> {
    let (_, scenario) = one_scenario(&args.scenario, program.faults.1)?;
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    Ok(mettle_sweep::command::plan::text(
        &program.plan(&scenario, args.flags.seed, &args.plant),
        args.flags.json,
    ))
}

/// Enables further planted bugs, as to check that a plan still catches the bug that it was saved for.
pub(super) fn with_plants(mut plan: Plan, plants: &[Plant]) -> Plan {
    plan.plants.extend(plants);
    plan.plants.sort_unstable();
    plan.plants.dedup();
    plan
}

/// Rejects `--faults` for a plan.
pub(super) fn refuse_faults(program: Program) -> Result<(), HarnessError> {
    let refusal =
        || HarnessError::Usage("a saved plan has its own faults: remove `--faults`".to_owned());
    program.faults.1.is_empty().then_some(()).ok_or_else(refusal)
}

/// Runs a plan, prints its verdict and returns the exit code.
fn finish(mut job: RunJob, report: &Path, repro: &str, args: &RunArgs) -> Result<u8, HarnessError> {
    is_free(report)?;
    let (console, commands) = (args.flags.console(), repro::commands(report, repro));
    job.report = Some(absolute(report)?);
    job.commands = Some(commands.clone());
    job.log = args.log.filter(args.flags.verbose);
    job.forward.stderr = job.log.is_some().then_some(console::warn);
    let (judged, cost) = parent::run_judged(&job);
    let Judged { verdict, unwritten, .. } = judged.map_err(|cause| cause.of_run(repro))?;
    show(&verdict, cost, report, &commands, job.program, console)?;
    if let Some(reason) = unwritten {
        return Err(HarnessError::NoReportLeft { reason });
    }
    if matches!(verdict.verdict, Status::Broken | Status::NoConvergence)
        && let Some(time) = args.flags.begin_shrinking()
    {
        match shrink::quietly(report, None, None, pool::cores(), time, job.program) {
            Ok(shrunk) => console.verdict(&shrunk.view),
            // Shrinking is best effort, and must not change the exit code.
            Err(error) => console::warn(&format!("not shrunk: {error}")),
        }
    }
    Ok(verdict.verdict.exit_code())
}

/// Rejects a planted bug on a member that the cluster does not have.
pub(super) fn check_plants(plan: &Plan) -> Result<(), HarnessError> {
    let nowhere = |plant: &&Plant| plant.member.is_some_and(|member| member > plan.members);
    match plan.plants.iter().find(nowhere) {
        Some(plant) => Err(HarnessError::PlantedNowhere {
            plant: *plant,
            scenario: plan.scenario.clone(),
            members: plan.members,
        }),
        None => Ok(()),
    }
}

/// Returns a random seed. It has only 32 bits, so that it is easy to retype.
pub(super) fn drawn_seed() -> Result<u64, HarnessError> {
    use std::io::Read as _;
    let mut bytes = [0; 4];
    std::fs::File::open("/dev/urandom")
        .and_then(|mut file| file.read_exact(&mut bytes))
        .map_err(|cause| HarnessError::NoSeed { cause })?;
    Ok(u64::from(u32::from_le_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;

    #[test]
    fn a_planted_bug_needs_an_existing_member() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let scenario = mettle_scenarios::parse("x", "faults/x", text, NAMES).unwrap();
        let planted =
            |plant: &str| Program::SIMULATOR.plan(&scenario, 1, &[plant.parse().unwrap()]);
        assert!(check_plants(&planted("R2@m4")).is_err());
        assert!(check_plants(&planted("R2@m3")).is_ok());
    }
}
