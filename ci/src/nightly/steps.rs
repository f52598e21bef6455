//! The parts of a night that take as long as they take: builds and real processes.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use clap::ValueEnum as _;
use serde::de::DeserializeOwned;

use super::record::{Outcome, Part};
use super::screen;
use crate::all;
use crate::cargo::cargo;
use crate::tune::tune;

const PROCESSES: [&str; 5] = ["test", "--test", "it", "--test", "real"];

/// A simulator that sweeps.
pub(super) enum Sweeper {
    /// A command of cargo.
    Cargo(&'static str),
    /// A program of its own.
    Program(PathBuf),
}

impl Sweeper {
    /// Builds the one that makes most runs in so many hours, its build included in the thought.
    /// `cargo sim` is built already.
    fn build(root: &Path, hours: f64) -> Result<Sweeper, String> {
        if hours >= 3.0 {
            match tune(root) {
                Ok(program) => return Ok(Sweeper::Program(program)),
                Err(error) => {
                    screen::warn(&format!("nightly: runs take longer than they could: {error}"));
                }
            }
        }
        optimised(hours).map_or(Ok(Sweeper::Cargo("sim")), |word| Sweeper::of_cargo(root, word))
    }

    /// Builds the simulator behind a command of cargo.
    fn of_cargo(root: &Path, word: &'static str) -> Result<Sweeper, String> {
        builds(cargo(root).args([word, "list"])).then_some(Sweeper::Cargo(word)).ok_or_else(|| {
            format!("the simulator does not build: see what `cargo {word} list` says")
        })
    }

    pub(super) fn command(&self, root: &Path) -> Command {
        match self {
            Sweeper::Cargo(word) => {
                let mut command = cargo(root);
                command.arg(word);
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

/// The command of a second build, if that build pays in so many hours. docs/simulator.md
/// has the figures.
fn optimised(hours: f64) -> Option<&'static str> {
    (hours >= 0.5).then_some("sim-lto")
}

fn builds(command: &mut Command) -> bool {
    command.stdout(Stdio::null()).status().is_ok_and(|status| status.success())
}

/// Builds the simulator, the one that sweeps too, and the tests of real processes; answers whether the
/// latter can be built.
pub(super) fn build(root: &Path, hours: f64) -> Result<(Sweeper, bool), String> {
    screen::say("nightly: builds the simulator; the clock starts when all is built");
    Sweeper::of_cargo(root, "sim")?;
    let sweeper = Sweeper::build(root, hours)?;
    screen::say("nightly: builds the test of real processes, which takes minutes the first time");
    Ok((sweeper, builds(cargo(root).args(PROCESSES).args(["--no-run", "--quiet"]))))
}

/// The commit of the tree, if git knows it.
pub(super) fn commit(root: &Path) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.current_dir(root).args(["rev-parse", "--short", "HEAD"]).output().ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    Some(text.trim().to_owned())
}

/// What `cargo sim … --json` printed.
pub(super) fn sim<T: DeserializeOwned>(root: &Path, words: &[&str]) -> Result<T, String> {
    answer(root, words).map(|(object, _)| object)
}

/// The JSON of a command, and whether its exit code was 0.
pub(super) fn answer<T: DeserializeOwned>(
    root: &Path,
    words: &[&str],
) -> Result<(T, bool), String> {
    let output = cargo(root).arg("sim").args(words).arg("--json").output();
    let output = output.map_err(|cause| format!("the simulator cannot be started: {cause}"))?;
    let object = serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("cargo sim {} gave no result: {}", words.join(" "), end(&output)))?;
    Ok((object, output.status.success()))
}

/// The last lines of what a command had to say.
fn end(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(5)..].join("\n")
}

/// Real processes on this machine.
pub(super) fn processes(root: &Path, are_built: bool) -> Part {
    let mut part = Part {
        name: "real processes".to_owned(),
        repro: format!("cargo {}", PROCESSES.join(" ")),
        outcome: Outcome::Fail,
        ..Part::default()
    };
    if !are_built {
        "the tests do not compile; the command shows why".clone_into(&mut part.note);
        return part;
    }
    screen::progress("real processes");
    match cargo(root).args(PROCESSES).output() {
        Ok(output) => {
            let success = output.status.success();
            part.outcome = if success { Outcome::Pass } else { Outcome::Fail };
            part.note = told(&String::from_utf8_lossy(&output.stdout));
        }
        Err(cause) => part.note = format!("cargo cannot be started: {cause}"),
    }
    part
}

/// Every part of `cargo ci all` but the swarm, which the night sweeps itself.
pub(super) fn slow_tier(root: &Path) -> Vec<Part> {
    let run = |part: &all::Part| Part {
        name: part.name(),
        outcome: if part.run(root) { Outcome::Pass } else { Outcome::Fail },
        note: String::new(),
        repro: format!("cargo ci all {}", part.name()),
    };
    all::Part::value_variants().iter().filter(|part| **part != all::Part::Swarm).map(run).collect()
}

/// The tests that failed, and the sum.
fn told(text: &str) -> String {
    let failed = text.lines().filter(|line| line.starts_with("test ") && line.ends_with("FAILED"));
    let sum = text.lines().filter_map(|line| line.strip_prefix("test result: "));
    let sum = sum.map(|line| line.split("; finished").next().unwrap_or(line));
    failed.chain(sum).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_run_is_told_by_its_failures_and_its_sum() {
        let text = "running 2 tests\ntest a ... ok\ntest b ... FAILED\n\n\
                    test result: FAILED. 1 passed; 1 failed; finished in 0.1s\n";
        assert_eq!(told(text), "test b ... FAILED\nFAILED. 1 passed; 1 failed");
    }

    #[test]
    fn a_short_night_builds_no_second_simulator() {
        assert_eq!((optimised(0.4), optimised(0.5)), (None, Some("sim-lto")));
        // No cargo can start in a folder that is not there.
        let sweeper = Sweeper::build(Path::new("/no/such/folder"), 0.4);
        assert!(matches!(sweeper, Ok(Sweeper::Cargo("sim"))));
    }

    #[test]
    fn tests_that_cannot_be_built_or_started_fail() {
        for are_built in [false, true] {
            let part = processes(Path::new("/no/such/folder"), are_built);
            assert_eq!(part.outcome, Outcome::Fail, "{}", part.note);
        }
    }
}
