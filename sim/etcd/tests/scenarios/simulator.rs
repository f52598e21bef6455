//! Helpers and small tests that invoke the simulator binary.

use std::path::Path;
use std::process::Command;

use mettle_testing::Failed;

use super::simulated::{describe, output, root, simulator, succeeds};

/// Checks that one seed of a scenario passes. It uses `sweep`, which writes a report only on failure.
pub(super) fn run(scenario: &Path, seed: u64) -> Result<(), Failed> {
    passes(scenario, seed, &[])
}

/// Like [`run`], and checks that a second run in a different environment is identical.
pub(super) fn run_twice(scenario: &Path, seed: u64) -> Result<(), Failed> {
    passes(scenario, seed, &["--same", "100%"])
}

/// The sweep itself may be unknown, because a written fault need not have an effect with this seed.
fn passes(scenario: &Path, seed: u64, flags: &[&str]) -> Result<(), Failed> {
    let mut sweep = Command::new(simulator()?);
    sweep.arg("sweep").arg(scenario).args(["--seeds", &format!("{seed}..={seed}")]).args(flags);
    let ended = output(sweep.args(["--shrink-seconds", "0"]))?;
    let has_passed = matches!(ended.status.code(), Some(0 | 3))
        && String::from_utf8_lossy(&ended.stdout).contains(": 1 run passed ");
    if has_passed { Ok(()) } else { Err(describe(&sweep, &ended).into()) }
}

/// Checks that the server rejects a request whose body never completes. The history checker would accept a timeout.
pub(super) fn refuses_a_slow_request() -> Result<(), Failed> {
    let mut run = Command::new(simulator()?);
    run.arg("run").arg(root().join("scenarios/traffic/timeouts-and-cancels.toml"));
    let ended = output(run.args(["--seed", "1", "--json"]))?;
    let probe = r#""refused a request that came too slowly":1"#;
    let is_reached = String::from_utf8_lossy(&ended.stdout).contains(probe);
    if is_reached { Ok(()) } else { Err(format!("no {probe}\n{}", describe(&run, &ended)).into()) }
}

/// Checks that each of these planted bugs is caught.
pub(super) fn planted(bugs: &[&str]) -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).arg("planted").args(bugs))
}

/// Checks that the simulator has the planted-bug marker, which `server/tests/it/planted.rs` must not find in `mettled`.
pub(super) fn has_planted_bugs() -> Result<(), Failed> {
    let binary = std::fs::read(simulator()?)?;
    let has_mark =
        String::from_utf8_lossy(&binary).contains("mettle: planted bugs are compiled in");
    if has_mark { Ok(()) } else { Err("the simulator lacks PLANTED_MARK".into()) }
}
