//! `shrink`: finds the smallest run that still violates the same guarantee in the same way.
//!
//! Each candidate is a plan and runs in its own process. Unless a time limit stops it, the search is deterministic: the
//! same plan and binary give the same result on any number of cores. The search itself is [`mettle_plans::shrink`].
//!
//! | module | purpose |
//! |---|---|
//! | `initial_run` | makes the initial run |
//! | `runs`, `journal` | run candidates and record their results |
//! | `clock` | splits the time limit between candidates and the report |
//! | `failure`, `plan_size` | describe a failing run and the size of its plan |
//! | `report_plans`, `result`, `scenario_file`, `test_text` | write the output: report, scenario and test |

mod clock;
mod failure;
mod initial_run;
mod journal;
mod plan_size;
mod report_plans;
mod result;
mod runs;
mod scenario_file;
mod test_text;

use std::path::{Path, PathBuf};
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;

use super::load::parse_plan;
use super::recorded;
use super::report_dir::{disambiguate, folder_of, report_folder};
use super::shipped::catalog;
use crate::args::ShrinkArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{Program, check_report};
use clock::Clock;
pub(super) use failure::{asked, is_shrunk_for, others};
use mettle_plans::shrink::Search;
pub(super) use mettle_plans::shrink::{finding, until};
use mettle_sweep::pool;
use result::Ending;
pub(crate) use result::Shrunk;
pub(super) use runs::STEPS;
use runs::{Bounds, Runs};

/// Default parent of output directories, relative to the current directory.
const FOLDER: &str = "target/shrunk";

/// Time limit for a shrink that `sweep` or `planted` starts, chosen to give a result within two minutes.
pub(super) const TIME: Duration = Duration::from_secs(110);

/// Shrinks the failing run of a report or a plan.
pub(crate) fn shrink(args: &ShrinkArgs, program: Program) -> Result<u8, HarnessError> {
    let program = recorded::select_system(&args.plan, args.force, program)?;
    let plan = read(&args.plan, NAMES)?;
    recorded::reproduce(&args.plan, &plan, args.force, program)?;
    let folder = args.report_dir.clone().unwrap_or_else(|| folder(&plan, program));
    let bounds = Bounds {
        jobs: args.jobs.map_or_else(pool::cores, usize::from),
        runs: args.max_runs.unwrap_or(u64::MAX),
        time: args.max_seconds.map(Duration::from_secs),
        program,
    };
    let console = Console::new(args.json);
    // A run that was already shrunk is by default shrunk further for the same failure.
    let before = || Some(journal::shrunk_for(folder_of(&args.plan))?.checker);
    let checker = args.checker.clone().or_else(before);
    let shrunk = smallest(plan, checker.as_deref(), &folder, bounds, console)?;
    shrunk.add_to_page(&args.plan)?;
    Ok(shrunk.exit_code)
}

/// Shrinks the run of a report within a time limit, without printing anything.
pub(super) fn quietly(
    report: &Path,
    checker: &str,
    jobs: usize,
    time: Duration,
    program: Program,
) -> Result<Shrunk, HarnessError> {
    let shrunk = within(read(report, NAMES)?, checker, jobs, time, program)?;
    shrunk.add_to_page(report)?;
    Ok(shrunk)
}

/// Shrinks a plan of the built-in server that has no report within [`TIME`], without printing anything.
pub(super) fn of_plan(plan: Plan, checker: &str, jobs: usize) -> Result<Shrunk, HarnessError> {
    within(plan, checker, jobs, TIME, Program::SIMULATOR)
}

fn within(
    plan: Plan,
    checker: &str,
    jobs: usize,
    time: Duration,
    program: Program,
) -> Result<Shrunk, HarnessError> {
    let folder = folder(&plan, program);
    let bounds = Bounds { jobs, runs: u64::MAX, time: Some(time), program };
    smallest(plan, Some(checker), &folder, bounds, Console::silent())
}

/// Shrinks the plan of a library test within a time limit, without printing anything.
pub(crate) fn shrink_of_test(
    plan: Plan,
    checker: &str,
    folder: &Path,
    program: Program,
    time: Duration,
) -> Result<Shrunk, HarnessError> {
    let bounds = Bounds { jobs: pool::cores(), runs: u64::MAX, time: Some(time), program };
    smallest(plan, Some(checker), folder, bounds, Console::silent())
}

fn smallest(
    plan: Plan,
    checker: Option<&str>,
    folder: &Path,
    bounds: Bounds,
    console: Console,
) -> Result<Shrunk, HarnessError> {
    check_report(folder)?;
    console.text(&format!("sim=on {} seed={} (shrink)", plan.scenario, plan.seed));
    let clock = Clock::start(bounds.time);
    let (bucket, begin) = initial_run::begin(plan, checker, bounds.program)?;
    console.text(&format!("shrinking for {bucket}"));
    let mut runs = Runs::open(folder, &begin.plan, &bucket, bounds, clock.after_first_run())?;
    if runs.known() > 0 {
        let known = super::sweep::count(runs.known() as u64, "candidate");
        console.text(&format!("resuming: {known} already tried"));
    }
    runs.show(&begin);
    let mut search = Search::new(begin.clone(), &mut runs);
    let stopped = mettle_plans::shrink::shrink(&mut search, &bucket).err();
    let (fallbacks, smallest) = (search.fallbacks(), search.smallest);
    let ending = Ending { folder, bucket: &bucket, begin: &begin, smallest, stopped };
    ending.write(fallbacks, &mut runs, console)
}

/// Reads a plan from a report directory or a file. `probes` are the probe names that it may use.
pub(crate) fn read(path: &Path, probes: &[&str]) -> Result<Plan, HarnessError> {
    let file = if path.is_dir() { path.join("plan.json") } else { path.to_owned() };
    let text = catalog()
        .read(&file)
        .map_err(|cause| HarnessError::NoReport { path: file.clone(), cause })?;
    parse_plan(&file.display().to_string(), &text, probes)
}

/// Returns the default output directory for a plan.
fn folder(plan: &Plan, program: Program) -> PathBuf {
    disambiguate(report_folder(Some(Path::new(FOLDER)), plan, program), program)
}
