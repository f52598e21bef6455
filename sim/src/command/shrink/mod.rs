//! `shrink`: the smallest run that still breaks the same guarantee in the same way.
//!
//! A candidate is a plan, and each one is run in a process of its own. Nothing here depends on time or
//! on the number of cores: the same plan and the same program come to the same smallest plan.
//!
//! | file | what |
//! |---|---|
//! | `begin` | the run that the search begins with |
//! | `order` | what is tried first |
//! | `search` | takes changes after which the run still fails |
//! | `part/` | what can be taken away |
//! | `runs`, `journal` | runs candidates, and keeps what they came to |
//! | `clock` | shares the time limit between candidates and the report |
//! | `found`, `left` | how a run failed, and what is left of it |
//! | `reported`, `result`, `story`, `test_text` | the folder: report, scenario, test |

mod begin;
mod clock;
mod found;
mod journal;
mod left;
mod order;
mod part;
mod reported;
mod result;
mod runs;
mod search;
mod story;
mod test_text;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;

use super::chosen::parse_plan;
use super::recorded;
use super::report_folder::{folder_of, report_folder};
use super::shipped::catalog;
use crate::args::ShrinkArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Program};
use clock::Clock;
pub(super) use found::{asked, finding, others};
pub(crate) use left::Left;
pub(super) use part::{until, without};
use result::Ending;
pub(crate) use result::Shrunk;
pub(super) use runs::STEPS;
use runs::{Bounds, Runs};
use search::Search;

/// Where results go, below the current directory.
const FOLDER: &str = "target/shrunk";

/// How long a search may take that a sweep or a hunt begins. A failure is to be shown small within two minutes.
pub(super) const TIME: Duration = Duration::from_secs(110);

/// Looks for the smallest run that fails like the one of a report or a plan.
pub(crate) fn shrink(args: &ShrinkArgs) -> Result<u8, HarnessError> {
    recorded::refuse_other_systems(&args.plan)?;
    let plan = read(&args.plan, NAMES)?;
    recorded::reproduce(&args.plan, &plan, args.force)?;
    let folder = args.report_dir.clone().unwrap_or_else(|| folder(&plan));
    let bounds = Bounds {
        jobs: args.jobs.map_or_else(parent::cores, usize::from),
        runs: args.max_runs.unwrap_or(u64::MAX),
        time: args.max_seconds.map(Duration::from_secs),
        program: Program::SIMULATOR,
    };
    let console = Console::new(args.json);
    // A run that was made small before is made smaller for the same failure.
    let before = || Some(journal::looked_for(folder_of(&args.plan))?.checker);
    let checker = args.checker.clone().or_else(before);
    let shrunk = smallest(plan, checker.as_deref(), &folder, bounds, console)?;
    shrunk.teach(&args.plan)?;
    Ok(shrunk.exit_code)
}

/// The same for the report of a sweep, without a word and for so long at most.
pub(super) fn quietly(
    report: &Path,
    checker: &str,
    jobs: usize,
    time: Duration,
) -> Result<Shrunk, HarnessError> {
    let shrunk = within(read(report, NAMES)?, checker, jobs, time)?;
    shrunk.teach(report)?;
    Ok(shrunk)
}

/// The same for a plan that has no report, within [`TIME`].
pub(super) fn of_plan(plan: Plan, checker: &str, jobs: usize) -> Result<Shrunk, HarnessError> {
    within(plan, checker, jobs, TIME)
}

fn within(plan: Plan, checker: &str, jobs: usize, time: Duration) -> Result<Shrunk, HarnessError> {
    let folder = folder(&plan);
    let bounds = Bounds { jobs, runs: u64::MAX, time: Some(time), program: Program::SIMULATOR };
    smallest(plan, Some(checker), &folder, bounds, Console::silent())
}

/// The same for a plan that a test runs by itself.
pub(crate) fn shrink_of_test(
    plan: Plan,
    checker: &str,
    folder: &Path,
    program: Program,
    time: Duration,
) -> Result<Shrunk, HarnessError> {
    let bounds = Bounds { jobs: parent::cores(), runs: u64::MAX, time: Some(time), program };
    smallest(plan, Some(checker), folder, bounds, Console::silent())
}

fn smallest(
    plan: Plan,
    checker: Option<&str>,
    folder: &Path,
    bounds: Bounds,
    console: Console,
) -> Result<Shrunk, HarnessError> {
    console.say(&format!("sim=on {} seed={} (shrink)", plan.scenario, plan.seed));
    let clock = Clock::start(bounds.time);
    let (bucket, begin) = begin::begin(plan, checker, bounds.program)?;
    console.say(&format!("looks for {bucket}"));
    let mut runs = Runs::open(folder, &begin.plan, &bucket, bounds, clock.after_first_run())?;
    if runs.known() > 0 {
        console.say(&format!("goes on: {} candidates are known from before", runs.known()));
    }
    runs.show(&begin);
    let mut search = Search::new(begin.clone(), &mut runs);
    let stopped = order::shrink(&mut search, &bucket).err();
    let (way_back, smallest) = (search.way_back(), search.smallest);
    let ending = Ending { folder, bucket: &bucket, begin: &begin, smallest, stopped };
    ending.write(way_back, &mut runs, console)
}

/// The plan of a report folder, or of a file, for members that have these probes.
pub(crate) fn read(path: &Path, probes: &[&str]) -> Result<Plan, HarnessError> {
    let file = if path.is_dir() { path.join("plan.json") } else { path.to_owned() };
    let text = catalog()
        .read(&file)
        .map_err(|cause| HarnessError::NoReport { path: file.clone(), cause })?;
    parse_plan(&file.display().to_string(), &text, probes)
}

/// Where the result goes when nobody says.
fn folder(plan: &Plan) -> PathBuf {
    let report = report_folder(plan);
    Path::new(FOLDER).join(report.file_name().unwrap_or_default())
}
