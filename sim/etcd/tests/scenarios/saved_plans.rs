//! Tests that each saved plan and reference scenario passes without its planted bug and fails with it.

use std::path::Path;
use std::process::Command;

use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;
use mettle_testing::Failed;

use super::simulated::{describe, output, root, simulator, succeeds};
use super::workspace::Workspace;

/// Checks that the server passes a plan.
pub(super) fn passes(plan: &Path) -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).arg("run").arg(plan))
}

/// Checks that every saved plan, including those of regressions, fails with its bug and passes without it.
pub(super) fn of_planted_bugs() -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).args(["planted", "--saved"]))
}

/// Checks that a reference scenario passes, and fails with the bug that it is named after.
pub(super) fn reference(scenario: &Path) -> Result<(), Failed> {
    let mut run = Command::new(simulator()?);
    succeeds(run.arg("run").arg(scenario).args(["--seed", "1"]))?;
    let ended = output(run.arg("--plant").arg(scenario.file_stem().unwrap_or_default()))?;
    if ended.status.code() == Some(1) { Ok(()) } else { Err(describe(&run, &ended).into()) }
}

/// Checks that one `--renew` replaces a plan that cannot catch its bug, and converts a version 1 plan that uses redb.
pub(super) fn are_renewed() -> Result<(), Failed> {
    let workspace = Workspace::new("renew")?;
    let file = |bug| format!("scenarios/planted/plans/{bug}.json");
    let saved = |bug| -> Result<Plan, Failed> {
        Ok(Plan::parse(bug, &std::fs::read_to_string(root().join(file(bug)))?, NAMES)?)
    };
    // C15 ignores a failed fsync, and R2's plan has no fault.
    workspace.write(&file("C15"), &saved("R2")?.print_saved())?;
    let mut on_redb = saved("R2")?;
    on_redb.limits.redb = 1;
    workspace.write(&file("R2"), &on_redb.print())?;
    workspace.write("Cargo.toml", "[workspace]\n")?;
    let stale = workspace.run("planted --saved R2 C15", 1)?.out;
    if !stale.contains("C15.json is stale") || !stale.contains("--renew R2 C15") {
        return Err(stale.into());
    }
    workspace.run("planted --saved --renew R2 C15", 0)?;
    workspace.run("planted --saved R2 C15", 0)?;
    if !workspace.read(&file("R2")).is_some_and(|text| text.contains("\"version\": 2")) {
        return Err("the renewed plan is not of version 2".into());
    }
    workspace.remove()
}
