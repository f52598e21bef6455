//! Sweeps the programs of `examples/bugs`: each with its bug, and then its corrected twin.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::Path;
use std::process::Command;

use anstream::eprintln;
use serde_json::Value;

use crate::cargo::{self, target};
use crate::sweep_result;
use crate::tools::succeeds;

const DIRECTORY: &str = "examples/bugs";
const PROGRAMS: [&str; 4] = ["client", "files", "front", "wal"];
/// A twin must pass these, which take about a CPU-minute. The search for a bug stops at its first failure.
const TWIN_SEEDS: &str = "0..120";
const SEARCHED_SEEDS: &str = "0..400";

/// The variant, its system file, its server if the file asks for one, and the check that must fail.
const BUGS: [(&str, &str, &str, &str); 16] = [
    ("no-directory-sync", "map", "files", "linearizability"),
    ("rename-no-fsync", "map", "files", "linearizability"),
    ("no-msync", "map", "files", "linearizability"),
    ("pid-file", "map", "files", "already running"),
    ("process-race", "register", "files", "linearizability"),
    ("recovery-in-place", "map", "wal", "linearizability"),
    ("fsync-retry", "map", "wal", "linearizability"),
    ("short-write", "map", "wal", "linearizability"),
    ("short-read", "map", "wal", "no_error"),
    ("eintr", "map", "wal", "no_error"),
    ("lock-order", "map", "wal", "no reply"),
    ("thread-race", "register", "wal", "linearizability"),
    ("stale-leader", "leader", "", "linearizability"),
    ("wall-clock-lease", "leader", "", "linearizability"),
    ("unfenced-lock", "lock", "", "linearizability"),
    ("retry-twice", "proxy", "", "linearizability"),
];

fn build(sources: &Path, programs: &Path) -> bool {
    let compile = |name: &&str| {
        let mut cc = Command::new("cc");
        cc.args(["-O1", "-Wall", "-Wextra", "-Werror", "-pthread", "-o"]).arg(programs.join(name));
        succeeds(cc.arg(format!("{name}.c")).arg("protocol.c").current_dir(sources))
    };
    std::fs::create_dir_all(programs).is_ok() && PROGRAMS.iter().all(compile)
}

pub(crate) fn check(root: &Path) -> bool {
    let sources = root.join(DIRECTORY);
    let programs = target(root).join("bugs");
    let mettle = ["build", "--release", "-p", "mettle-cli"];
    if !build(&sources, &programs) || !cargo::run(root, "mettle", &mettle) {
        return false;
    }
    let results = BUGS.map(|(variant, file, server, check)| {
        let sweep = |mode: &str, seeds: &str| {
            let mut sweep = Command::new(target(root).join("release/mettle"));
            sweep.arg("sweep").arg(sources.join(file).with_extension("toml"));
            sweep.args(["--faults", "all", "--jobs", "1", "--shrink-seconds", "0", "--json"]);
            sweep.args(["--seeds", seeds, "--report-dir"]);
            sweep.arg(programs.join("reports").join(format!("{variant}-{mode}")));
            sweep.arg(format!("--set=programs={}", programs.display()));
            sweep.args([format!("--set=variant={variant}"), format!("--set=mode={mode}")]);
            sweep.args((!server.is_empty()).then(|| format!("--set=server={server}")));
            let output = sweep.output().ok()?;
            Some((output.status.code()?, serde_json::from_slice::<Value>(&output.stdout).ok()?))
        };
        let (Some((_, bug)), Some((twin_code, twin))) =
            (sweep("bug", SEARCHED_SEEDS), sweep("fixed", TWIN_SEEDS))
        else {
            eprintln!("ci: bugs FAILED: a sweep of {variant} gave no result");
            return false;
        };
        let is_found = sweep_result::mention(&bug, check);
        eprintln!(
            "ci: {variant:<18} {} in {} runs and {:.1} CPU-seconds; its twin {} {} runs",
            if is_found { "found" } else { "NOT FOUND" },
            bug["runs"],
            bug["cpu_seconds"].as_f64().unwrap_or_default(),
            if twin_code == 0 { "passes" } else { "FAILS within" },
            twin["runs"],
        );
        is_found && twin_code == 0
    });
    results.iter().all(|is_right| *is_right)
}
