//! `planted --kept`: the *kept plan* of each planted bug fails with its bug, and passes without.
//!
//! A kept plan is a small run that once caught the bug. It holds its operations, so no change of traffic, planner or
//! scenario touches it. A change of the server moves its timing, though. So a plan that misses its bug is tried with
//! further seeds: the same story with other latencies. A plan has *rotted* when all of them miss; `--renew` then hunts
//! the bug again, and keeps the smallest run.

use std::fmt;
use std::path::{Path, PathBuf};

use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::planted::{Bug, Plant};
use mettle_server::probe::NAMES;
use serde::Serialize;

use super::hunt::{Catch, caught, hunt, plan_with};
use super::shrink::{self, read};
use crate::args::PlantedArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, RunJob};

/// Where the plans are, from the workspace root: each under the name of its bug. Those of regressions lie elsewhere.
const FOLDER: &str = "scenarios/planted/plans";

/// With so many seeds a plan is tried, its own first.
const SEEDS: u64 = 64;

/// How much a plan holds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Size {
    faults: usize,
    operations: usize,
}

impl Size {
    /// The faults of a plan, and the operations on its tape.
    pub(super) fn of(plan: &Plan) -> Size {
        let operations = plan.tape.as_ref().map_or(0, |tape| tape.steps.len());
        Size { faults: plan.faults.len(), operations }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} + {}", self.faults, self.operations)
    }
}

/// What the plan of one bug came to.
#[derive(Debug, Serialize)]
struct Row {
    bug: Bug,
    size: Size,
    /// How many seeds were tried.
    seeds: u64,
    /// Who caught the bug.
    checker: Option<String>,
    /// What is wrong with the plan.
    complaint: Option<String>,
}

#[derive(Serialize)]
struct Object<'a> {
    bugs: &'a [Row],
}

/// Tries the plans of the chosen bugs.
pub(super) fn kept_plans(args: &PlantedArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.hunt.json);
    let bugs = if args.hunt.bugs.is_empty() { Bug::all().collect() } else { args.hunt.chosen() };
    let bar = console::spinner("{spinner} {pos} plans tried");
    let mut rows = Vec::new();
    parent::each(
        &bugs,
        args.hunt.jobs(),
        |bug| tried(*bug),
        |_, row| {
            bar.inc(1);
            rows.push(row);
            true
        },
    );
    bar.finish_and_clear();
    rows.sort_by_key(|row| row.bug);
    for row in rows.iter_mut().filter(|row| args.renew && row.complaint.is_some()) {
        console.say(&format!("renews the plan of {}", row.bug));
        renew(args, row.bug)?;
        *row = tried(row.bug);
    }
    console.say(&summary(&rows));
    console.object(&Object { bugs: &rows })?;
    let failed = rows.iter().any(|row| row.complaint.is_some());
    Ok(if failed { Status::Broken.exit_code() } else { 0 })
}

fn path(bug: Bug) -> PathBuf {
    if bug.is_regression() {
        return Path::new("scenarios").join(format!("{}.json", bug.scenario()));
    }
    Path::new(FOLDER).join(format!("{bug}.json"))
}

/// The kept plan of a bug.
pub(super) fn kept(bug: Bug) -> Result<Plan, HarnessError> {
    read(&path(bug), NAMES)
}

/// Keeps the plan in a report folder as that of a bug. The bug sleeps in what is written.
pub(super) fn keep(bug: Bug, report: &Path) -> Result<(), HarnessError> {
    let plan = Plan { plants: Vec::new(), ..read(report, NAMES)? };
    let path = path(bug);
    std::fs::write(&path, plan.print())
        .map_err(|cause| HarnessError::MeasuredUnwritten { path, cause })
}

/// Hunts a bug in its scenario, and keeps the smallest run. A bug that is not caught keeps what it has.
fn renew(args: &PlantedArgs, bug: Bug) -> Result<(), HarnessError> {
    let (scenario, jobs) = (args.hunt.scenario_of(bug)?, args.hunt.jobs());
    let Some(catch) = hunt(bug, &scenario, args.hunt.seeds_of(bug), jobs).caught else {
        console::warn(&format!("{bug} is not caught in {}", scenario.name));
        return Ok(());
    };
    let shrunk = shrink::of_plan(plan_with(bug, &scenario, catch.seed), &catch.checker, jobs)?;
    keep(bug, Path::new(&shrunk.report))
}

fn tried(bug: Bug) -> Row {
    let mut row = Row { bug, size: Size::default(), seeds: 0, checker: None, complaint: None };
    row.complaint = complaint(&mut row).unwrap_or_else(|error| Some(error.to_string()));
    row
}

/// Runs the plan of a row with its bug and without; answers what is wrong with the plan.
fn complaint(row: &mut Row) -> Result<Option<String>, HarnessError> {
    let path = path(row.bug);
    if !path.exists() {
        return Ok(Some(format!("there is no {}", path.display())));
    }
    let kept = kept(row.bug)?;
    row.size = Size::of(&kept);
    for seed in (0..SEEDS).map(|further| kept.seed.wrapping_add(further)) {
        row.seeds += 1;
        let clean = Plan { seed, ..kept.clone() };
        let planted = Plan { plants: vec![Plant { bug: row.bug, member: None }], ..clean.clone() };
        let planted = RunJob { steps: Some(shrink::STEPS), ..RunJob::new(planted) };
        let checker = match parent::run(&planted).verdict {
            // A member that panics while it unwinds takes the process of the run with it.
            Err(HarnessError::Unanswered { has_aborted: true, .. }) => "no_panic".to_owned(),
            verdict => {
                let Some(Catch { checker, .. }) = caught(verdict?) else { continue };
                checker
            }
        };
        row.checker = Some(checker);
        let verdict = parent::run(&RunJob::new(clean)).verdict?;
        return Ok((verdict.verdict != Status::Pass).then(|| {
            let reason = verdict.reason.unwrap_or_default();
            format!("the clean server does not pass {} with seed {seed}: {reason}", path.display())
        }));
    }
    Ok(Some(format!("{} has rotted: {SEEDS} seeds miss the bug", path.display())))
}

/// A line for all plans, and one for each that is wrong.
fn summary(rows: &[Row]) -> String {
    let (wrong, good): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| row.complaint.is_some());
    let moved = good.iter().filter(|row| row.seeds > 1).count();
    let mut lines = vec![format!(
        "sim=on {} of {} kept plans fail with their bug and pass without; {moved} needed another seed",
        good.len(),
        rows.len()
    )];
    let told = |row: &&Row| Some(format!("  {:<4} {}", row.bug.name(), row.complaint.as_ref()?));
    lines.extend(wrong.iter().filter_map(told));
    if !wrong.is_empty() {
        let names: Vec<&str> = wrong.iter().map(|row| row.bug.name()).collect();
        lines.push(format!("  remedy: cargo sim planted --kept --renew {}", names.join(" ")));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_that_is_wrong_is_named_with_its_remedy() {
        let row = |bug: &str, seeds, complaint: Option<&str>| Row {
            bug: bug.parse().unwrap(),
            size: Size::default(),
            seeds,
            checker: None,
            complaint: complaint.map(str::to_owned),
        };
        let rows = [row("R1", 1, None), row("R2", 64, Some("it has rotted")), row("C1", 3, None)];
        assert_eq!(
            summary(&rows),
            "sim=on 2 of 3 kept plans fail with their bug and pass without; 1 needed another seed\n  \
             R2   it has rotted\n  remedy: cargo sim planted --kept --renew R2"
        );
    }
}
