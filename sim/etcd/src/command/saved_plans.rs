//! `planted --saved`: checks that each saved plan fails with its planted bug and passes without it.
//!
//! A change to the server shifts the timing of a run, so a plan that misses its bug is tried with further seeds. A plan
//! is stale when all of them miss. The plan of a retired bug only has to pass.

use std::fmt;
use std::path::{Path, PathBuf};

use mettle_reports::verdict::Status;
use mettle_scenarios::planted::Bug;
use mettle_scenarios::{Plan, invocation};
use mettle_server::probe::NAMES;
use mettle_sweep::pool;
use serde::Serialize;

use super::bug_search::{Reseeded, caught, reseeded};
use super::load::warn_of_retired;
use super::renew::renew;
use super::save;
use super::shrink::read;
use crate::args::PlantedArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, RunJob};

/// Number of seeds to try per plan, starting with the plan's own.
const SEEDS: u64 = 64;

/// The number of faults and operations in a plan.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Size {
    faults: usize,
    operations: usize,
}

impl Size {
    /// Counts a plan's faults, including directed tests, and the operations of its recorded workload.
    pub(super) fn of(plan: &Plan) -> Size {
        let operations = plan.tape.as_ref().map_or(0, |tape| tape.steps.len());
        Size { faults: plan.faults.len() + crate::planner::directed_tests(plan).len(), operations }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} + {}", self.faults, self.operations)
    }
}

/// The result for one plan.
#[derive(Debug, Serialize)]
struct Row {
    bug: Bug,
    plan: PathBuf,
    size: Size,
    /// Number of seeds tried.
    seeds: u64,
    /// The check that caught the bug.
    checker: Option<String>,
    /// The problem with the plan, if any.
    complaint: Option<String>,
    /// The plan with the seed that caught the bug.
    #[serde(skip)]
    caught: Option<Plan>,
    /// Whether the plan fails even without the bug. That may be a real bug, so `--renew` must not replace the plan.
    #[serde(skip)]
    is_regressed: bool,
}

#[derive(Serialize)]
struct Object<'a> {
    bugs: &'a [Row],
}

/// Checks the saved plans of the selected bugs, and renews them with `--renew`.
pub(super) fn kept_plans(args: &PlantedArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.hunt.json);
    let named = &args.hunt.bugs;
    warn_of_retired(named.iter().copied());
    let bugs: Vec<Bug> =
        if named.is_empty() { Bug::with_retired().collect() } else { named.clone() };
    let plans_of = |bug: Bug| bug.saved_plans().into_iter().map(move |path| (bug, path));
    let plans: Vec<(Bug, PathBuf)> = bugs.iter().copied().flat_map(plans_of).collect();
    for (bug, test) in bugs.iter().filter_map(|bug| Some((bug, bug.test()?))) {
        console.text(&format!("{bug} has no saved plan: the test {test} covers it"));
    }
    let bar = console::spinner("{spinner} plans checked: {pos}");
    let mut rows = pool::all(&plans, args.hunt.jobs(), |(bug, path)| {
        bar.inc(1);
        tried(*bug, path)
    });
    bar.finish_and_clear();
    for row in rows.iter_mut().filter(|row| args.renew && !row.is_regressed) {
        // A failure to renew one plan does not stop the others.
        if let Err(error) = rewrite(args, row, console) {
            row.complaint = Some(format!("{} was not renewed: {error}", row.plan.display()));
        }
    }
    console.text(&summary(&rows));
    console.object(&Object { bugs: &rows })?;
    let failed = rows.iter().any(|row| row.complaint.is_some());
    Ok(if failed { Status::Broken.exit_code() } else { 0 })
}

/// Loads a bug's first saved plan.
pub(super) fn kept(bug: Bug) -> Result<Plan, HarnessError> {
    read(&bug.saved_plans().into_iter().next().unwrap_or_default(), NAMES)
}

/// Saves a report's plan as the bug's plan. The old plan stays if the new one is too large or uses the wrong backend.
pub(super) fn keep(bug: Bug, report: &Path) -> Result<(), HarnessError> {
    let plan = read(report, NAMES)?;
    let has_its_backend = plan.limits.redb == u64::from(bug.needs_redb());
    let Some(path) = bug.saved_plans().into_iter().next().filter(|_| has_its_backend) else {
        return Ok(());
    };
    match save::write(&plan, &path, None) {
        Err(HarnessError::PlanTooLarge { .. }) => Ok(()),
        written => written,
    }
}

/// Saves the plan with the seed that caught its bug. If there is none or the plan is too large, finds a new plan.
fn rewrite(args: &PlantedArgs, row: &mut Row, console: Console) -> Result<(), HarnessError> {
    match row.caught.as_ref().map(|plan| save::write(plan, &row.plan, None)) {
        None | Some(Err(HarnessError::PlanTooLarge { .. })) => {}
        Some(written) => return written,
    }
    if row.bug.is_retired() {
        return Ok(());
    }
    console.text(&format!("renewing {}", row.plan.display()));
    let old = read(&row.plan, NAMES).ok();
    if let Some(plan) = renew(&args.hunt, row.bug, old)? {
        save::write(&plan, &row.plan, None)?;
        *row = tried(row.bug, &row.plan);
    } else {
        let (path, bug) = (row.plan.display(), row.bug);
        row.complaint = Some(format!("{path} was not renewed: no new run caught {bug}"));
    }
    Ok(())
}

fn tried(bug: Bug, path: &Path) -> Row {
    let mut row = Row::new(bug, path);
    row.complaint = complaint(&mut row).unwrap_or_else(|error| Some(error.to_string()));
    row
}

impl Row {
    fn new(bug: Bug, plan: &Path) -> Row {
        Row {
            bug,
            plan: plan.to_owned(),
            size: Size::default(),
            seeds: 0,
            checker: None,
            complaint: None,
            caught: None,
            is_regressed: false,
        }
    }
}

/// Runs a row's plan with and without its bug, and returns the problem with the plan, if any.
fn complaint(row: &mut Row) -> Result<Option<String>, HarnessError> {
    let (saved, path) = (read(&row.plan, NAMES)?, row.plan.display());
    row.size = Size::of(&saved);
    if row.bug.is_retired() {
        let verdict = parent::run(&RunJob::new(saved.clone())).verdict?;
        (row.seeds, row.caught) = (1, Some(saved));
        row.is_regressed = verdict.verdict != Status::Pass;
        let reason = verdict.reason.unwrap_or_default();
        return Ok(row.is_regressed.then(|| format!("{path} does not pass: {reason}")));
    }
    let has_its_backend = saved.limits.redb == u64::from(row.bug.needs_redb());
    let found = if has_its_backend { reseeded(row.bug, &saved, 0..SEEDS, 1)? } else { None };
    let Some(Reseeded { plan, checker, clean }) = found else {
        row.seeds = if has_its_backend { SEEDS } else { 0 };
        let failure = caught(parent::run(&RunJob::new(saved)).verdict?);
        row.is_regressed = failure.is_some();
        return Ok(Some(match failure {
            Some(failure) => format!("{path} fails without the planted bug: {}", failure.reason),
            None if has_its_backend => format!("{path} is stale: {SEEDS} seeds miss the bug"),
            None => format!("{path} does not use the backend that planted.toml specifies"),
        }));
    };
    (row.seeds, row.checker) = (plan.seed.wrapping_sub(saved.seed) + 1, Some(checker));
    if clean.verdict != Status::Pass {
        row.is_regressed = clean.verdict != Status::Unknown;
        let (seed, reason) = (plan.seed, clean.reason.unwrap_or_default());
        return Ok(Some(format!(
            "{path} does not pass with seed {seed} even without the planted bug: {reason}"
        )));
    }
    row.caught = Some(plan);
    Ok(None)
}

/// Formats a summary line, one line per bad plan, and the command that renews the stale ones.
fn summary(rows: &[Row]) -> String {
    let (wrong, good): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| row.complaint.is_some());
    let moved = good.iter().filter(|row| row.seeds > 1).count();
    let retired = rows.iter().filter(|row| row.bug.is_retired()).count();
    let passed = good.iter().filter(|row| row.bug.is_retired()).count();
    let mut lines = vec![format!(
        "saved plans that fail with their bug and pass without it: {} of {}; {moved} needed another seed",
        good.len() - passed,
        rows.len() - retired
    )];
    if retired > 0 {
        lines.push(format!("  plans of retired bugs that pass: {passed} of {retired}"));
    }
    let describe =
        |row: &&Row| Some(format!("  {:<4} {}", row.bug.name(), row.complaint.as_ref()?));
    lines.extend(wrong.iter().filter_map(describe));
    let stale = wrong.iter().filter(|row| !row.is_regressed);
    let mut names: Vec<&str> = stale.map(|row| row.bug.name()).collect();
    names.dedup();
    if !names.is_empty() {
        let sim = invocation::command();
        lines.push(format!("  remedy: {sim} planted --saved --renew {}", names.join(" ")));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_plan_is_listed_with_its_remedy() {
        let row = |bug: &str, seeds, complaint: Option<&str>| Row {
            seeds,
            complaint: complaint.map(str::to_owned),
            ..Row::new(bug.parse().unwrap(), Path::new("plan.json"))
        };
        let rows = [row("R1", 1, None), row("R2", 64, Some("it is stale")), row("C1", 3, None)];
        assert_eq!(
            summary(&rows),
            "saved plans that fail with their bug and pass without it: 2 of 3; 1 needed another seed\n  \
             R2   it is stale\n  remedy: cargo sim planted --saved --renew R2"
        );
    }
}
