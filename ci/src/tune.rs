//! `cargo ci tune`: builds the simulator with profile-guided optimisation, for long sweeps.
//!
//! An instrumented build records a profile over a few runs. The final build uses that profile, fat LTO and
//! `target-cpu=native`, so the binary may not start on an older CPU. Simulation results stay byte-identical.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cargo::{SIMULATED_FLAGS, cargo};
use crate::tools;

/// The target directory of these builds, relative to the workspace root.
const TARGET_DIR: &str = "target/tuned";

/// The scenarios and seeds to profile: the scenario that benchmarks the simulator, and a few swarm runs.
const TRAINING_RUNS: [(&str, std::ops::Range<u64>); 2] =
    [("scenarios/faults/standard.toml", 1..4), ("scenarios/swarm/everything.toml", 11..16)];

/// Builds the tuned simulator and prints its path.
#[allow(clippy::print_stdout, reason = "command-line output")]
pub(crate) fn run(root: &Path) -> Result<(), String> {
    let program = tune(root)?;
    anstream::println!("built {}; it takes the same arguments as `cargo sim`", program.display());
    Ok(())
}

/// Builds the tuned simulator and returns its path.
pub(crate) fn tune(root: &Path) -> Result<PathBuf, String> {
    let profdata = tools::llvm(root, "llvm-profdata")?;
    let directory = root.join(TARGET_DIR);
    let (raw_profiles, profile) = (directory.join("counts"), directory.join("profile"));
    let instrumented =
        build(root, "sim-lto", &format!("-Cprofile-generate={}", raw_profiles.display()))?;
    // Profile data from an older build does not match this one.
    let _ = std::fs::remove_dir_all(&raw_profiles);
    for (scenario, seeds) in TRAINING_RUNS {
        for seed in seeds {
            let reports = directory.join("reports");
            let mut run = Command::new(&instrumented);
            run.current_dir(root).args(["run", scenario, "--seed", &seed.to_string()]);
            run.arg("--report-dir").arg(reports).stdout(Stdio::null());
            tools::run(&mut run)?;
        }
    }
    let mut merge = Command::new(profdata);
    tools::run(merge.arg("merge").arg("-o").arg(&profile).arg(&raw_profiles))?;
    build(root, "sim-lto", &format!("-Cprofile-use={}", profile.display()))
}

/// Builds the simulator with one extra compiler flag, and returns its path.
fn build(root: &Path, profile: &str, flag: &str) -> Result<PathBuf, String> {
    let base = SIMULATED_FLAGS.trim_end_matches(']');
    let flags = format!("{base},'-Ctarget-cpu=native','{flag}']");
    let mut command = cargo(root);
    command.args(["build", "--profile", profile, "--package", "mettle-sim"]);
    command.args(["--config", &flags, "--config", "profile.sim-lto.lto='fat'"]);
    command.args(["--target-dir", TARGET_DIR]);
    tools::run(&mut command)?;
    Ok(root.join(TARGET_DIR).join(profile).join("mettle-sim"))
}
