//! Checks that the tests run every `cargo sim` command and flag that the manual mentions.

use std::collections::BTreeSet;

use mettle_testing::Failed;

use super::commands::{SEARCHES, SESSIONS};
use super::simulated::root;

/// Commands and flags that are covered outside `commands`.
const ELSEWHERE: [&str; 10] = [
    // `known` runs this.
    "known --check",
    // `failure` runs these.
    "verify --plant --json",
    "save --max-seconds",
    // `sim/etcd/tests/real` runs these.
    "real --server --members --seed --runs --server-flag --endpoints --cacert --cert --key --duration --allow",
    // `builds` runs these.
    "replay --force",
    "why --force",
    "shrink --force",
    // `shrunk` and `why` run these.
    "shrink --check",
    "why --check",
    // These modify checked-in files. The tests of the track record and of saved plans cover them.
    "planted --saved --renew --record",
];

/// Minimum number of commands and flags in the manual. Finding fewer means that it was parsed incorrectly.
const LEAST: usize = 40;

/// Fails with a list of the manual's commands and flags that no test runs.
pub(super) fn all_are_run() -> Result<(), Failed> {
    let read = |page| std::fs::read_to_string(root().join(page));
    // Only on this page is `mettle` always given a scenario, which it passes on to the simulator.
    let simulator = read("docs/etcd.md")?;
    let simulator =
        simulator.replace("`mettle ", "`cargo sim ").replace("$ mettle ", "$ cargo sim ");
    let manual = read("README.md")? + &simulator + &read("docs/sweeps.md")?;
    let named: BTreeSet<String> = manual.lines().flat_map(named_in).collect();
    if named.len() < LEAST {
        return Err(format!("too few commands and flags found in the manual: {named:?}").into());
    }
    let lines = SESSIONS
        .iter()
        .chain(&SEARCHES)
        .chain([&super::executables::SESSION])
        .flat_map(|session| session.lines)
        .map(|line| line.words);
    let run: BTreeSet<String> = lines.chain(ELSEWHERE).flat_map(names).collect();
    let missing: Vec<&str> = named.difference(&run).map(String::as_str).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let remedy = "remedy: add a line to sim/etcd/tests/scenarios/commands.rs";
    Err(format!("in the manual, but not run by any test: {}\n  {remedy}", missing.join(", "))
        .into())
}

/// Returns the commands and flags in a line of the manual. A flag belongs to the preceding command in its line.
fn named_in(line: &str) -> Vec<String> {
    let codes: Vec<&str> = match line.strip_prefix("$ ") {
        Some(typed) => vec![typed],
        None => line.split('`').skip(1).step_by(2).collect(),
    };
    let mut named = Vec::new();
    let mut command = None;
    for code in codes {
        if code.starts_with("cargo ") && !code.starts_with("cargo sim") {
            command = None;
        } else if let Some(words) = code.strip_prefix("cargo sim ") {
            command = words.split_whitespace().next();
        }
        if let Some(command) = command {
            named.extend(names(&format!("{command} {code}")));
        }
    }
    named
}

/// Splits a command line into the command itself and the command with each flag: `run`, `run --seed`.
fn names(words: &str) -> Vec<String> {
    let mut words = words.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    let command = words.next().unwrap_or_default();
    let flags = words.filter(|word| word.starts_with("--"));
    flags.map(|flag| format!("{command} {flag}")).chain([command.to_owned()]).collect()
}

/// The Rust block of `docs/etcd.md`.
#[allow(dead_code, reason = "it is only compiled")]
fn survives_power_loss() {
    mettle_sim::scenario("power.toml").seeds(0..200).run();
}
