//! `cargo ci tune`: a simulator optimised for what it does, for long sweeps.
//!
//! The simulator is built so that it counts where its time goes, makes a few runs, and is built again with these
//! figures (profile-guided optimisation), as one piece and for this machine's processor. The runs stay the same, byte
//! for byte. The program may not start on an older processor.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cargo::{SIMULATED_FLAGS, cargo};

/// Where all of it lies, from the workspace root.
const FOLDER: &str = "target/tuned";

/// The runs that teach the compiler: the one by which speed is measured, and some of the swarm.
const LESSONS: [(&str, std::ops::Range<u64>); 2] =
    [("scenarios/faults/standard.toml", 1..4), ("scenarios/swarm/everything.toml", 11..16)];

/// Builds the tuned simulator; answers where it is.
pub(crate) fn tune(root: &Path) -> Result<PathBuf, String> {
    let profdata = profdata(root)?;
    let folder = root.join(FOLDER);
    let (counts, profile) = (folder.join("counts"), folder.join("profile"));
    let counting = build(root, "sim-lto", &format!("-Cprofile-generate={}", counts.display()))?;
    // What an older build counted does not fit this one.
    let _ = std::fs::remove_dir_all(&counts);
    for (scenario, seeds) in LESSONS {
        for seed in seeds {
            let reports = folder.join("reports");
            let mut run = Command::new(&counting);
            run.current_dir(root).args(["run", scenario, "--seed", &seed.to_string()]);
            run.arg("--report-dir").arg(reports).stdout(Stdio::null());
            succeeds(&mut run, &format!("the run of {scenario} with seed {seed}"))?;
        }
    }
    let mut merge = Command::new(profdata);
    succeeds(merge.arg("merge").arg("-o").arg(&profile).arg(&counts), "llvm-profdata")?;
    build(root, "sim-lto", &format!("-Cprofile-use={}", profile.display()))
}

/// Builds the simulator with one flag more.
fn build(root: &Path, profile: &str, flag: &str) -> Result<PathBuf, String> {
    let usual = SIMULATED_FLAGS.trim_end_matches(']');
    let flags = format!("{usual},'-Ctarget-cpu=native','{flag}']");
    let mut command = cargo(root);
    command.args(["build", "--profile", profile, "--package", "mettle-sim"]);
    command.args(["--config", &flags, "--config", "profile.sim-lto.lto='fat'"]);
    command.args(["--target-dir", FOLDER]);
    succeeds(&mut command, &format!("the build with {flag}"))?;
    Ok(root.join(FOLDER).join(profile).join("mettle-sim"))
}

/// The program that adds counts up, a component of the toolchain.
fn profdata(root: &Path) -> Result<PathBuf, String> {
    let asked = Command::new("rustc").current_dir(root).args(["--print", "target-libdir"]).output();
    let libraries =
        asked.ok().map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    let program =
        libraries.map(|path| Path::new(&path).with_file_name("bin").join("llvm-profdata"));
    let missing = "llvm-profdata is not there: `rustup component add llvm-tools` brings it";
    program.filter(|program| program.is_file()).ok_or_else(|| missing.to_owned())
}

fn succeeds(command: &mut Command, what: &str) -> Result<(), String> {
    let status = command.status().map_err(|cause| format!("{what} cannot be started: {cause}"))?;
    if status.success() { Ok(()) } else { Err(format!("{what} failed: {status}")) }
}
