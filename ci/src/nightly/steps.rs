//! The steps of a nightly run that call Cargo: builds, tests with real processes, and `cargo ci all`.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use clap::ValueEnum as _;
use serde::de::DeserializeOwned;

use super::record::{Outcome, Part};
use super::sample::{Sampler, shuffle};
use super::{OUTPUT_DIR, terminal};
use crate::all;
use crate::cargo::cargo;
use crate::tune::tune;

const PROCESSES: [&str; 5] = ["test", "--test", "it", "--test", "real"];

/// The fraction of a short run's time limit for the tests with real processes, and how many of them start together.
const PROCESSES_SHARE: f64 = 0.1;
const PROCESSES_BATCH: usize = 6;

/// The simulator build that runs the sweep.
pub(super) enum Sweeper {
    /// A Cargo alias: `sim` or `sim-lto`.
    Cargo(&'static str),
    /// The path of the binary built by `cargo ci tune`.
    Program(PathBuf),
}

impl Sweeper {
    /// Builds the simulator variant that completes the most runs in `hours`, allowing for its build time.
    /// The caller has already built `cargo sim`.
    fn build(root: &Path, hours: f64) -> Result<Sweeper, String> {
        if hours >= 3.0 {
            match tune(root) {
                Ok(program) => return Ok(Sweeper::Program(program)),
                Err(error) => {
                    terminal::say(&format!(
                        "nightly: using a slower simulator because `cargo ci tune` failed: {error}"
                    ));
                }
            }
        }
        optimised(hours).map_or(Ok(Sweeper::Cargo("sim")), |alias| Sweeper::of_cargo(root, alias))
    }

    /// Builds the simulator that a Cargo alias runs.
    fn of_cargo(root: &Path, alias: &'static str) -> Result<Sweeper, String> {
        builds(cargo(root).args([alias, "list"])).then_some(Sweeper::Cargo(alias)).ok_or_else(
            || format!("cannot build the simulator: run `cargo {alias} list` to see the errors"),
        )
    }

    pub(super) fn command(&self, root: &Path) -> Command {
        match self {
            Sweeper::Cargo(alias) => {
                let mut command = cargo(root);
                command.arg(alias);
                command
            }
            Sweeper::Program(program) => {
                let mut command = Command::new(program);
                command.current_dir(root).stdin(Stdio::null());
                command
            }
        }
    }
}

/// Returns the alias of the optimised simulator, if a sweep of `hours` is long enough to repay its build time.
/// See `docs/performance.md` for the measurements.
fn optimised(hours: f64) -> Option<&'static str> {
    (hours >= 0.5).then_some("sim-lto")
}

fn builds(command: &mut Command) -> bool {
    command.stdout(Stdio::null()).status().is_ok_and(|status| status.success())
}

/// Builds `cargo sim`, and the simulator for the sweep.
pub(super) fn build_simulator(root: &Path, hours: f64) -> Result<Sweeper, String> {
    terminal::say("nightly: building the simulator; the clock starts after all builds");
    Sweeper::of_cargo(root, "sim")?;
    Sweeper::build(root, hours)
}

/// Builds the tests with real processes, and returns whether they compiled.
pub(super) fn build_tests(root: &Path) -> bool {
    terminal::say("nightly: building the tests with real processes (takes minutes the first time)");
    builds(cargo(root).args(PROCESSES).args(["--no-run", "--quiet"]))
}

/// Runs `cargo sim … --json` and parses its output.
pub(super) fn sim<T: DeserializeOwned>(root: &Path, arguments: &[&str]) -> Result<T, String> {
    sim_output(root, arguments).map(|(object, _)| object)
}

/// Runs `cargo sim … --json`. Returns the parsed output and whether the exit code was 0.
pub(super) fn sim_output<T: DeserializeOwned>(
    root: &Path,
    arguments: &[&str],
) -> Result<(T, bool), String> {
    let output = cargo(root).arg("sim").args(arguments).arg("--json").output();
    let output = output.map_err(|cause| format!("cannot start the simulator: {cause}"))?;
    let object = serde_json::from_slice(&output.stdout).map_err(|_| {
        format!("cargo sim {} printed no valid JSON: {}", arguments.join(" "), stderr_tail(&output))
    })?;
    Ok((object, output.status.success()))
}

/// Returns the last five non-empty lines of a command's stderr.
pub(super) fn stderr_tail(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(5)..].join("\n")
}

/// Runs the tests that start real server processes on this machine: a sample, if there is a sampler.
pub(super) fn processes(root: &Path, are_built: bool, sampler: Option<&mut Sampler<'_>>) -> Part {
    if !are_built {
        return failed_processes("the tests do not compile; run the command to see why".to_owned());
    }
    let Some(sampler) = sampler else {
        terminal::say("real processes");
        return run_tests(root, &[]);
    };
    let listed = cargo(root).args(PROCESSES).args(["--", "--list"]).output().map(|it| it.stdout);
    let listed = String::from_utf8_lossy(&listed.unwrap_or_default()).into_owned();
    let mut names: Vec<&str> = listed.lines().filter_map(|it| it.strip_suffix(": test")).collect();
    shuffle(&mut names, &sampler.seed, |name| name);
    let what = "tests with real processes";
    let batches = sampler.in_order(what, &names, PROCESSES_BATCH, PROCESSES_SHARE, |chosen| {
        // The test harness takes only one name to run, but any number to skip.
        let others = names.iter().filter(|it| !chosen.contains(it)).flat_map(|it| ["--skip", it]);
        let mut part = run_tests(root, &["--exact"].into_iter().chain(others).collect::<Vec<_>>());
        if part.outcome == Outcome::Pass {
            part.note.clear();
        }
        part
    });
    let all = batches.into_iter().reduce(Part::and);
    all.unwrap_or_else(|| failed_processes("the command lists no tests".to_owned()))
}

fn failed_processes(note: String) -> Part {
    let (name, repro) = ("real processes".to_owned(), format!("cargo {}", PROCESSES.join(" ")));
    Part { name, outcome: Outcome::Fail, note, repro }
}

fn run_tests(root: &Path, filter: &[&str]) -> Part {
    let output = match cargo(root).args(PROCESSES).arg("--").args(filter).output() {
        Ok(output) => output,
        Err(cause) => return failed_processes(format!("cannot start cargo: {cause}")),
    };
    let note = test_summary(&String::from_utf8_lossy(&output.stdout));
    if output.status.success() {
        Part { outcome: Outcome::Pass, ..failed_processes(note) }
    } else {
        failed_processes(format!("{note}\n{}", save_output(root, &output)))
    }
}

/// Saves the output of failed tests, since a rerun may pass. Returns a line that says where it is.
fn save_output(root: &Path, output: &Output) -> String {
    let path = format!("{OUTPUT_DIR}/reports/processes.log");
    let file = File::options().create(true).append(true).open(root.join(&path));
    match file.and_then(|mut it| it.write_all(&[&output.stdout[..], &output.stderr].concat())) {
        Ok(()) => format!("output: {path}"),
        Err(cause) => format!("cannot write {path}: {cause}"),
    }
}

/// Runs every part of `cargo ci all` except `swarm`, which the nightly sweep covers.
pub(super) fn slow_tier(root: &Path) -> Vec<Part> {
    let run = |part: &all::Part| Part {
        name: part.name(),
        outcome: if part.run(root) { Outcome::Pass } else { Outcome::Fail },
        note: String::new(),
        repro: format!("cargo ci all {}", part.name()),
    };
    all::Part::value_variants().iter().filter(|part| **part != all::Part::Swarm).map(run).collect()
}

/// Extracts the failed tests and the totals from the output of `cargo test`.
fn test_summary(text: &str) -> String {
    let failed = text.lines().filter(|line| line.starts_with("test ") && line.ends_with("FAILED"));
    let failed = failed.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    let sum = text.lines().filter_map(|line| line.strip_prefix("test result: "));
    let sum = sum.map(|line| line.split("; finished").next().unwrap_or(line).to_owned());
    failed.chain(sum).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_summary_has_failures_and_totals() {
        let text = "running 2 tests\ntest a    ... ok\ntest b    ... FAILED\n\n\
                    test result: FAILED. 1 passed; 1 failed; finished in 0.1s\n";
        assert_eq!(test_summary(text), "test b ... FAILED\nFAILED. 1 passed; 1 failed");
    }

    #[test]
    fn a_failure_keeps_its_output() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("root");
        std::fs::create_dir_all(root.join(OUTPUT_DIR).join("reports")).unwrap();
        std::fs::write(root.join("Cargo.toml"), "broken manifest").unwrap();

        let part = processes(&root, true, None);

        assert_eq!(part.outcome, Outcome::Fail);
        let (_, path) = part.note.split_once("output: ").unwrap();
        assert!(std::fs::read_to_string(root.join(path)).unwrap().contains("broken manifest"));
    }

    #[test]
    fn a_short_run_builds_no_second_simulator() {
        assert_eq!((optimised(0.4), optimised(0.5)), (None, Some("sim-lto")));
        // Cargo cannot start in a missing directory, so success shows that no build was attempted.
        let sweeper = Sweeper::build(Path::new("/no/such/folder"), 0.4);
        assert!(matches!(sweeper, Ok(Sweeper::Cargo("sim"))));
    }

    #[test]
    fn tests_that_cannot_be_built_or_started_fail() {
        for are_built in [false, true] {
            let part = processes(Path::new("/no/such/folder"), are_built, None);
            assert_eq!(part.outcome, Outcome::Fail, "{}", part.note);
        }
    }
}
