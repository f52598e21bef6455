//! Runs the simulator's unit tests in the simulated build, with a sabotage enabled.

use mettle_cluster::sabotage::VARIABLE;
use mettle_testing::Failed;

use crate::simulated::{cargo, describe, output};

/// Runs the tests whose names contain `tests`, and checks that at least one fails while the sabotage is enabled.
pub(crate) fn notice(tests: &str, sabotage: &str) -> Result<(), Failed> {
    let mut run = cargo("test", "sim-test");
    // The same selection as in `cargo ci all unit-sim`, so that both share one build.
    let packages = ["world", "plans", "observe", "cluster", "sim", "core", "server"];
    run.arg("--lib").args(packages.map(|it| format!("--package=mettle-{it}")));
    let output = output(run.arg(tests).env(VARIABLE, sabotage))?;
    if String::from_utf8_lossy(&output.stdout).contains("test result: FAILED") {
        return Ok(());
    }
    Err(Failed::from(format!("no test fails\n{}", describe(&run, &output))))
}
