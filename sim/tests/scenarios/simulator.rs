//! The commands of the simulator that the trials are made of.

use std::path::Path;
use std::process::Command;

use libtest_mimic::Failed;

use super::simulated::{cargo, simulator, succeeds};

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

/// Wakes the planted bugs one by one.
pub(super) fn planted(bugs: &[&str]) -> Result<(), Failed> {
    succeeds(Command::new(simulator()?).arg("planted").args(bugs))
}

/// The crates' own tests, compiled into the simulated world.
pub(super) fn own_tests() -> Result<(), Failed> {
    succeeds(cargo("test").args(["-p", "mettle-sim", "-p", "mettle-server", "--lib"]))
}
