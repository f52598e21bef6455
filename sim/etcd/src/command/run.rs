//! `run`: runs one scenario with one seed, prints the verdict and writes a report.

use std::path::Path;
use std::time::Duration;

use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::file::is_plan;
use mettle_scenarios::planted::Plant;
use mettle_sweep::pool;

use super::load::{load_plan, one_scenario, warn_of_retired};
use super::output::show;
use super::report_dir::{absolute, disambiguate, is_free, report_folder, saved_plan_report_dir};
use super::{recorded, repro, shrink};
use crate::args::RunArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, Judged, Program, RunJob};

/// Time limit for the automatic shrinking after a failure on a terminal.
const SHRINK: Duration = Duration::from_secs(20);

/// Runs a scenario or a saved plan once.
pub(crate) fn run(args: &RunArgs, program: Program) -> Result<u8, HarnessError> {
    let console = if args.quiet { Console::quiet() } else { Console::new(args.json) };
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    if is_plan(Path::new(&args.scenario)) {
        return run_plan(args, program, console);
    }
    let (path, scenario) = one_scenario(&args.scenario)?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => drawn_seed()?,
    };
    let begins = format!("sim=on {} seed={seed}", scenario.name);
    console.text(&begins);
    if args.quiet && args.seed.is_none() {
        // If the run is killed, this is the only record of its seed.
        Console::new(false).text(&begins);
    }
    if let Some(drawn) = program.drawn(&scenario, seed) {
        console.text(&format!("drawn: {drawn}"));
    }
    let plan = program.plan(&scenario, seed, &args.plant);
    check_plants(&plan)?;
    let report = args
        .report_dir
        .clone()
        .unwrap_or_else(|| disambiguate(report_folder(None, &plan, program), program));
    let repro = repro::scenario(&path, &plan, program);
    finish(RunJob::by(program, plan), &report, &repro, args, console)
}

/// Runs a saved plan, which is unaffected by changes to its scenario or to the planner. `--plant` enables extra bugs,
/// to check that the plan still catches the bug that it was saved for.
fn run_plan(args: &RunArgs, program: Program, console: Console) -> Result<u8, HarnessError> {
    let file = &args.scenario;
    recorded::require_server(Path::new(file), program)?;
    let mut plan = load_plan(file)?;
    plan.seed = args.seed.unwrap_or(plan.seed);
    plan.plants.extend(&args.plant);
    plan.plants.sort_unstable();
    plan.plants.dedup();
    check_plants(&plan)?;
    console.text(&format!("sim=on {} seed={} (plan)", plan.scenario, plan.seed));
    let file = Path::new(file);
    let mut report = saved_plan_report_dir(file, &args.plant, program);
    let mut again = repro::with_server(repro::kept(file), program);
    if let Some(seed) = args.seed {
        // A run with another seed must not overwrite the report of the plan's own seed.
        report.as_mut_os_string().push(format!("-seed-{seed}"));
        again = format!("{again} --seed {seed}");
    }
    let report = args.report_dir.clone().unwrap_or_else(|| disambiguate(report, program));
    finish(RunJob::by(program, plan), &report, &repro::planted(again, &args.plant), args, console)
}

/// Runs a plan, prints its verdict and returns the exit code.
fn finish(
    mut job: RunJob,
    report: &Path,
    repro: &str,
    args: &RunArgs,
    console: Console,
) -> Result<u8, HarnessError> {
    is_free(report)?;
    let log = args.log.filter();
    job.report = Some(absolute(report)?);
    job.commands = Some(repro::commands(report, repro));
    job.forward.stderr = log.is_some().then_some(console::warn);
    job.log = log;
    let (judged, cost) = parent::run_judged(&job);
    let Judged { verdict, unwritten, .. } = judged.map_err(|cause| cause.of_run(repro))?;
    let console = console.with_verbose(args.log.verbose);
    show(&verdict, cost, report, repro::commands(report, repro), job.program, console)?;
    if let Some(reason) = unwritten {
        return Err(HarnessError::NoReportLeft { reason });
    }
    let has_failed = matches!(verdict.verdict, Status::Broken | Status::NoConvergence);
    if has_failed && !args.no_shrink && !args.json && !args.quiet && console::is_terminal() {
        shrunk(&verdict, report, job.program, console);
    }
    Ok(verdict.verdict.exit_code())
}

/// Shrinks a failed run while the user reads its summary, and prints the result.
fn shrunk(verdict: &Verdict, report: &Path, program: Program, console: Console) {
    let checker = verdict.checker.as_deref().unwrap_or_default();
    console.text(&format!("shrinking for at most {} s; press Ctrl-C to stop", SHRINK.as_secs()));
    match shrink::quietly(report, checker, pool::cores(), SHRINK, program) {
        Ok(shrunk) => {
            let so_far =
                if shrunk.complete { "" } else { " so far; the shrink command above resumes" };
            console
                .text(&format!("smallest run that fails the same way{so_far}\n{}", shrunk.story));
        }
        // Shrinking is best effort, and must not change the exit code.
        Err(error) => console::warn(&format!("not shrunk: {error}")),
    }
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
