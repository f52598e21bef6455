//! The commands of the simulator that the trials are made of.

use std::path::Path;
use std::process::Command;

use mettle_testing::Failed;

use super::simulated::{output, root, simulator, succeeds, told};

/// Runs one seed of a scenario; a pass is the only verdict that is not a failure. A sweep of one
/// seed, since that writes a report for a failure only.
pub(super) fn run(scenario: &Path, seed: u64) -> Result<(), Failed> {
    let seeds = format!("{seed}..={seed}");
    succeeds(Command::new(simulator()?).arg("sweep").arg(scenario).args(["--seeds", &seeds]))
}

/// The same, and once more in a process that differs in all that must not matter.
pub(super) fn run_twice(scenario: &Path, seed: u64) -> Result<(), Failed> {
    let seeds = format!("{seed}..={seed}");
    let mut sweep = Command::new(simulator()?);
    succeeds(sweep.arg("sweep").arg(scenario).args(["--seeds", &seeds, "--same", "100%"]))
}

/// A request without an end is refused. No checker would miss that refusal, since any request may get no answer.
pub(super) fn refuses_a_slow_request() -> Result<(), Failed> {
    let mut run = Command::new(simulator()?);
    run.arg("run").arg(root().join("scenarios/traffic/impatience.toml"));
    let ended = output(run.args(["--seed", "1", "--json"]))?;
    let probe = r#""refused a request that came too slowly":1"#;
    let is_reached = String::from_utf8_lossy(&ended.stdout).contains(probe);
    if is_reached { Ok(()) } else { Err(format!("no {probe}\n{}", told(&run, &ended)).into()) }
}

/// Wakes the planted bugs one by one.
pub(super) fn planted(bugs: &[&str]) -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).arg("planted").args(bugs))
}

/// The mark that `server/tests/it/planted.rs` must not find in `mettled` can be found here.
pub(super) fn has_planted_bugs() -> Result<(), Failed> {
    let binary = std::fs::read(simulator()?)?;
    let has_mark =
        String::from_utf8_lossy(&binary).contains("mettle: planted bugs are compiled in");
    if has_mark { Ok(()) } else { Err("the simulator lacks PLANTED_MARK".into()) }
}
