//! The commands and flags of `cargo sim` that the manual names: a test has to run each of them.

use std::collections::BTreeSet;

use mettle_testing::Failed;

use super::commands::{SEARCHES, SESSIONS};
use super::simulated::root;

/// Command lines that are left to other tests.
const ELSEWHERE: [&str; 5] = [
    // `sim/tests/real` runs these.
    "real --server --members --seed --runs --server-flag --endpoints --cacert --cert --key --duration --allow",
    // `builds` runs these.
    "replay --force",
    "why --force",
    "shrink --force",
    // These work on files that are checked in; the tests of the track record and of kept plans cover them.
    "planted --kept --renew --record",
];

/// The manual names so many commands and flags at least. With fewer it was not read rightly.
const LEAST: usize = 50;

/// Fails with each command and flag that the manual names and no line of `commands` has.
pub(super) fn all_are_run() -> Result<(), Failed> {
    let read = |page| std::fs::read_to_string(root().join(page));
    let manual = read("README.md")? + &read("docs/simulator.md")?;
    let named: BTreeSet<String> = manual.lines().flat_map(named_in).collect();
    if named.len() < LEAST {
        return Err(format!("the manual seems to name only these: {named:?}").into());
    }
    let lines =
        SESSIONS.iter().chain(&SEARCHES).flat_map(|session| session.lines).map(|line| line.words);
    let run: BTreeSet<String> = lines.chain(ELSEWHERE).flat_map(names).collect();
    let missing: Vec<&str> = named.difference(&run).map(String::as_str).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let remedy = "remedy: add a line to sim/tests/scenarios/commands.rs";
    Err(format!("the manual names what no test runs: {}\n  {remedy}", missing.join(", ")).into())
}

/// What a line of the manual names. A flag belongs to the command that was named last in its line.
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

/// The command with which the words begin, and that command with each flag: `run`, `run --seed`.
fn names(words: &str) -> Vec<String> {
    let mut words = words.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    let command = words.next().unwrap_or_default();
    let flags = words.filter(|word| word.starts_with("--"));
    flags.map(|flag| format!("{command} {flag}")).chain([command.to_owned()]).collect()
}
