//! Tests that a shrunk run of a planted bug is minimal, and that its generated test and scenario fail too.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use mettle_reports::verdict::{Bucket, Verdict};
use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;
use mettle_testing::Failed;
use serde_json::Value;

use super::simulated::{describe, output, profile, root, simulator, succeeds, target};

/// A run that loses an acknowledged write in a power loss. The failure needs a write, a fault and a read.
const RUN: [&str; 6] = ["run", "planted/ack-before-durable", "--seed", "1", "--plant", "R2"];
const CHECKER: &str = "linearizability";

/// Shrinks a failing run, and checks that removing any one remaining fault or operation removes the failure.
pub(super) fn is_needed() -> Result<(), Failed> {
    let folder = target().join("reports/shrunk-test");
    let (failed, smallest, tried) =
        (folder.join("failed"), folder.join("smallest"), folder.join("tried"));
    breaks(Command::new(simulator()?).args(RUN).arg("--report-dir").arg(&failed))?;
    let mut shrink = Command::new(simulator()?);
    shrink.arg("shrink").arg(&failed).args(["--check", CHECKER, "--json", "--report-dir"]);
    let printed: Value = serde_json::from_slice(&breaks(shrink.arg(&smallest))?.stdout)?;
    let plan = std::fs::read_to_string(smallest.join("plan.json"))?;
    let plan = Plan::parse("plan.json", &plan, NAMES)?;
    let buckets = buckets(&smallest)?;
    let bucket = buckets.iter().find(|bucket| bucket.checker == CHECKER);
    let bucket = bucket.ok_or("the shrunk run violates a different guarantee")?;
    if plan.faults.is_empty() || plan.faults.len() > 2 {
        return Err(format!(
            "expected 1 or 2 of the 7 faults to remain, found {}",
            plan.faults.len()
        )
        .into());
    }
    test_fails(&smallest.join("test.rs"), &folder)?;
    let scenario =
        printed["scenario_repro"].as_str().ok_or("no scenario reproduces the failure")?;
    scenario_fails(scenario, bucket, &folder.join("scenario"))?;
    for (what, less) in one_less(&plan) {
        let file = folder.join("less.json");
        std::fs::write(&file, less.print())?;
        output(Command::new(simulator()?).arg("run").arg(file).arg("--report-dir").arg(&tried))?;
        if self::buckets(&tried)?.contains(bucket) {
            return Err(format!("{what} is not needed: {bucket}").into());
        }
    }
    Ok(std::fs::remove_dir_all(folder)?)
}

/// Compiles the generated test as a test of `sim`, and checks that it fails. It reuses the built simulator.
fn test_fails(source: &Path, folder: &Path) -> Result<(), Failed> {
    let program = folder.join("printed");
    let mut rustc = Command::new("rustc");
    rustc.args(["--test", "--edition", "2024", "--crate-name", "printed", "-D", "warnings"]);
    rustc.env("CARGO_MANIFEST_DIR", root().join("sim/etcd"));
    succeeds(rustc.arg(source).arg("-o").arg(&program))?;
    let mut test = Command::new(program);
    let ended = output(test.env("TMPDIR", folder))?;
    let said = describe(&test, &ended);
    if ["1 failed", "BROKEN", CHECKER].iter().all(|words| said.contains(words)) {
        return Ok(());
    }
    Err(format!("the generated test does not fail with {CHECKER}: {said}").into())
}

/// Checks that the generated scenario fails. Its command runs in a shell, because the path may be quoted.
fn scenario_fails(printed: &str, bucket: &Bucket, report: &Path) -> Result<(), Failed> {
    let words = printed
        .strip_prefix(&format!("cargo {} ", profile()))
        .ok_or("the command is not the Cargo alias")?;
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("\"$0\" {words} --report-dir \"$1\""));
    breaks(shell.arg(simulator()?).arg(report))?;
    if buckets(report)?.contains(bucket) {
        return Ok(());
    }
    Err(format!("{printed} does not find {bucket}").into())
}

/// Returns each variant of the plan with one fault or one operation removed, and the name of what was removed.
fn one_less(plan: &Plan) -> Vec<(String, Plan)> {
    let faults = (0..plan.faults.len()).map(|place| {
        let mut less = plan.clone();
        (format!("fault {}", less.faults.remove(place).id), less)
    });
    let steps = plan.tape.as_ref().map_or(0, |tape| tape.steps.len());
    let steps = (0..steps).map(|place| {
        let mut less = plan.clone();
        let step = less.tape.as_mut().map(|tape| tape.steps.remove(place));
        (format!("operation {}", step.map_or_else(String::new, |it| it.name.to_string())), less)
    });
    faults.chain(steps).collect()
}

/// Returns the buckets of a report's findings.
fn buckets(report: &Path) -> Result<Vec<Bucket>, Failed> {
    let verdict: PathBuf = report.join("verdict.json");
    let verdict: Verdict = serde_json::from_str(&std::fs::read_to_string(verdict)?)?;
    Ok(verdict.findings.iter().map(Bucket::of).collect())
}

/// Runs a command that must exit with a violated guarantee.
fn breaks(command: &mut Command) -> Result<Output, Failed> {
    let output = output(command)?;
    if output.status.code() == Some(1) {
        Ok(output)
    } else {
        Err(describe(command, &output).into())
    }
}
