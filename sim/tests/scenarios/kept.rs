//! The plans of `scenarios/regressions/`: the server passes each, and a plan still reaches the bug that it is kept for.
//!
//! Timing changes with the server, and a plan may then pass for no good reason. So each old bug is planted
//! again, and the track record names that bug in the row of its plan, as "planted S5".
//!
//! The plans and stories of `scenarios/planted/` are named after their bugs.

use std::path::Path;
use std::process::Command;

use libtest_mimic::Failed;
use mettle_scenarios::Plan;
use mettle_scenarios::planted::Bug;
use mettle_server::probe::NAMES;

use super::simulated::{output, root, simulator, succeeds, told};

/// With so many seeds a plan may look for its bug, its own first: as many as `planted --kept` tries.
const SEEDS: u64 = 64;

/// Runs a plan that was kept because it once failed; and once more with its bug awake.
pub(super) fn plan(plan: &Path) -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).arg("run").arg(plan))?;
    let bug = planted_for(plan)?;
    if plan.with_extension("").ends_with(bug.scenario()) {
        // This is the bug's kept plan, and `of_planted_bugs` wakes the bug in it.
        return Ok(());
    }
    let kept = Plan::parse(&plan.to_string_lossy(), &std::fs::read_to_string(plan)?, NAMES)?;
    let moved = Path::new(env!("CARGO_TARGET_TMPDIR")).join(plan.file_name().unwrap_or_default());
    for seed in (0..SEEDS).map(|further| kept.seed.wrapping_add(further)) {
        std::fs::write(&moved, Plan { seed, ..kept.clone() }.print())?;
        let mut run = Command::new(simulator()?);
        let ended = output(run.arg("run").arg(&moved).args(["--plant", bug.name()]))?;
        if ended.status.code() == Some(1) {
            // The bug is the cause only if the server passes this seed without it.
            return succeeds(Command::new(simulator()?).arg("run").arg(&moved));
        }
    }
    let remedy = "remedy: renew the plan, as the end of scenarios/regressions/README.md says";
    Err(format!("the plan no longer catches {bug}, with any of {SEEDS} seeds\n{remedy}").into())
}

/// Every planted bug has a small plan that fails with the bug, and passes without.
pub(super) fn of_planted_bugs() -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).args(["planted", "--kept"]))
}

/// A story that somebody wrote for the bug of its name passes, and fails with that bug.
pub(super) fn by_hand(story: &Path) -> Result<(), Failed> {
    let mut run = Command::new(simulator()?);
    succeeds(run.arg("run").arg(story).args(["--seed", "1"]))?;
    let ended = output(run.arg("--plant").arg(story.file_stem().unwrap_or_default()))?;
    if ended.status.code() == Some(1) { Ok(()) } else { Err(told(&run, &ended).into()) }
}

/// The planted bug that the track record names beside a plan. Every plan has a row there.
fn planted_for(plan: &Path) -> Result<Bug, Failed> {
    let record = std::fs::read_to_string(root().join("scenarios/regressions/README.md"))?;
    let name = format!("`{}`", plan.file_name().unwrap_or_default().display());
    let rest = record.lines().find_map(|row| Some(row.split_once(&name)?.1));
    let rest = rest.ok_or_else(|| format!("scenarios/regressions/README.md has no {name}"))?;
    let remedy = "remedy: plant the bug again, as the end of scenarios/regressions/README.md says";
    let (_, words) = rest
        .split_once("planted ")
        .ok_or_else(|| format!("the row of {name} names no planted bug\n{remedy}"))?;
    let bug: String = words.chars().take_while(char::is_ascii_alphanumeric).collect();
    Ok(bug.parse()?)
}
