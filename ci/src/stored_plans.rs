//! Tests the plans and scenarios of each release as that release stored them. The checkout's copies cannot show a
//! break, because they are converted together with the code.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use mettle_scenarios::Plan;

use crate::cargo::{output, target};
use crate::releases::{RELEASES, WITHOUT_AUTH, export};
use crate::tools::succeeds;

/// Returns whether every released regression plan passes, and every other plan and scenario loads.
pub(crate) fn check(root: &Path) -> bool {
    let Some(listing) = output(root, &["sim", "list", "--probes"]) else { return false };
    let listing = String::from_utf8_lossy(&listing);
    let probes: Vec<&str> = listing.lines().map(str::trim).collect();
    let (mut failures, mut passed) = (0, BTreeSet::new());
    for commit in RELEASES.iter().chain([&WITHOUT_AUTH]) {
        let directory = target(root).join("released-plans").join(commit);
        let scenarios = directory.join("scenarios");
        let is_unpacked = export(root, &format!("{commit}:scenarios"), &scenarios);
        let files = files(&scenarios);
        failures += usize::from(!is_unpacked || files.is_empty());
        let simulator = |words: &[&str], file: &Path| {
            let mut command = Command::new(target(root).join("sim/mettle-sim"));
            succeeds(command.current_dir(&directory).args(words).arg(file).stdout(Stdio::null()))
        };
        let mut works = |file: &Path| match file.extension().and_then(|it| it.to_str()) {
            Some("toml") => simulator(&["plan", "--seed", "1"], file),
            Some("json") if file.starts_with(scenarios.join("regressions")) => {
                // Most plans are the same in every release, and a run is deterministic.
                let bytes = std::fs::read(file).unwrap_or_default();
                passed.contains(&bytes) || simulator(&["run"], file) && passed.insert(bytes)
            }
            Some("json") => loads(file, &probes),
            _ => true,
        };
        failures += files.iter().filter(|file| !works(file)).count();
    }
    failures == 0
}

/// Returns the files under `directory`, without those of the crate that shares it.
fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path());
    let paths = paths
        .filter(|path| !["src", "Cargo.toml", "schema.json"].iter().any(|it| path.ends_with(it)));
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[allow(clippy::print_stderr, reason = "command-line output")]
fn loads(file: &Path, probes: &[&str]) -> bool {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let plan = Plan::parse(&file.display().to_string(), &text, probes);
    plan.inspect_err(|error| anstream::eprintln!("ci: {error}")).is_ok()
}
