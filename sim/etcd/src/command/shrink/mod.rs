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

use mettle_sweep::flags::SMALLEST;
use mettle_sweep::interrupt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;

use super::load::parse_plan;
use super::recorded::{self, FullRun};
use super::report_dir::{disambiguate, folder_of, report_folder, saved_plan_report_dir};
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

/// Time limit for a shrink that `planted` starts, chosen to give a result within two minutes.
const TIME: Duration = Duration::from_secs(110);

/// Shrinks the failing run of a report or a plan.
pub(crate) fn shrink(args: &ShrinkArgs, program: Program) -> Result<u8, HarnessError> {
    let ShrinkArgs { rerun, limits, .. } = args;
    let report = &rerun.of.report;
    let program = recorded::select_system(report, rerun.force, program)?;
    let plan = read(report, NAMES)?;
    let known = recorded::reproduce(report, &plan, rerun.force, program)?;
    let folder = args.report_dir.clone().unwrap_or_else(|| folder(report, &plan, program));
    let bounds = Bounds {
        jobs: limits.jobs.get(),
        runs: args.max_runs.unwrap_or(u64::MAX),
        time: Some(limits.time_limit()),
        program,
    };
    let console = Console::new(rerun.json);
    // A run that was already shrunk is by default shrunk further for the same failure.
    let before = || Some(journal::shrunk_for(folder_of(report))?.checker);
    let checker = rerun.of.check.clone().or_else(before);
    let shrunk = smallest((plan, known), checker.as_deref(), (report, &folder), bounds, console)?;
    shrunk.add_to_page(report)?;
    shrunk.measure(bounds)?;
    console.show(&shrunk.view, &shrunk.fields)?;
    Ok(shrunk.view.status.exit_code())
}

/// Shrinks the run of a report within a time limit, without printing anything.
pub(super) fn quietly(
    report: &Path,
    checker: Option<&str>,
    known: Option<FullRun>,
    jobs: usize,
    time: Duration,
    program: Program,
) -> Result<Shrunk, HarnessError> {
    let plan = read(report, NAMES)?;
    let (folder, bounds) = (
        folder(report, &plan, program),
        Bounds { jobs, runs: u64::MAX, time: Some(time), program },
    );
    let shrunk = smallest((plan, known), checker, (report, &folder), bounds, Console::silent())?;
    shrunk.add_to_page(report)?;
    shrunk.measure(bounds)?;
    Ok(shrunk)
}

/// Shrinks a plan of the built-in server that has no report within [`TIME`], without printing anything.
pub(super) fn of_plan(plan: Plan, checker: &str, jobs: usize) -> Result<Shrunk, HarnessError> {
    let folder = report_folder(&plan, Program::SIMULATOR).join(SMALLEST);
    let bounds = Bounds { jobs, runs: u64::MAX, time: Some(TIME), program: Program::SIMULATOR };
    smallest((plan, None), Some(checker), (&folder, &folder), bounds, Console::silent())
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
    smallest((plan, None), Some(checker), (folder, folder), bounds, Console::silent())
}

/// Shrinks the plan of the report or file `original` into `folder`.
fn smallest(
    (plan, known): (Plan, Option<FullRun>),
    checker: Option<&str>,
    (original, folder): (&Path, &Path),
    bounds: Bounds,
    console: Console,
) -> Result<Shrunk, HarnessError> {
    check_report(folder)?;
    interrupt::install();
    let clock = Clock::start(bounds.time);
    let (bucket, begin, cost) = initial_run::begin(plan, checker, known, bounds.program)?;
    let clock = clock.after_first_run(Duration::from_secs_f64(cost.wall_seconds));
    console.text(&format!("shrinking for {bucket}"));
    let mut runs = Runs::open(folder, &begin.plan, &bucket, bounds, clock)?;
    if runs.known() > 0 {
        let known = super::sweep::count(runs.known() as u64, "candidate");
        console.text(&format!("resuming: {known} already tried"));
    }
    runs.show(&begin);
    let mut search = Search::new(begin.clone(), &mut runs);
    let stopped = mettle_plans::shrink::shrink(&mut search, &bucket).err();
    let (fallbacks, smallest) = (search.fallbacks(), search.smallest);
    let ending = Ending { original, folder, bucket: &bucket, begin: &begin, smallest, stopped };
    ending.write(fallbacks, &mut runs)
}

/// Reads a plan from a report directory or a file. `probes` are the probe names that it may use.
pub(crate) fn read(path: &Path, probes: &[&str]) -> Result<Plan, HarnessError> {
    let file = if path.is_dir() { path.join("plan.json") } else { path.to_owned() };
    let text = catalog()
        .read(&file)
        .map_err(|cause| HarnessError::NoReport { path: file.clone(), cause })?;
    parse_plan(&file.display().to_string(), &text, probes)
}

/// Returns the default output directory for a report or a plan. A smallest run is replaced by a still smaller one.
fn folder(path: &Path, plan: &Plan, program: Program) -> PathBuf {
    match folder_of(path) {
        report
            if !path.is_dir() && !path.ends_with("plan.json")
                || !report.join("verdict.json").is_file() =>
        {
            disambiguate(saved_plan_report_dir(path, plan, program), program).join(SMALLEST)
        }
        report if report.ends_with(SMALLEST) => report.to_owned(),
        report => report.join(SMALLEST),
    }
}
