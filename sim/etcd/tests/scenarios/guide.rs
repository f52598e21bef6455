//! Runs the console examples of the guides exactly as written, and compares the output with what they quote.

use std::process::Command;

use mettle_testing::Failed;
use mettle_testing::transcript::{Example, examples};

use super::simulated::{describe, output, profile, root, simulator};
use super::workspace::Workspace;

/// Exit code for a violated guarantee.
const BROKEN: i32 = 1;
/// Heading of the example in the README.
const EXAMPLE: &str = "## A failure, and its cause";

/// Checks that each command of the README's example prints what the README quotes. The debugging guide uses the same
/// report directories, so its commands run afterwards in the same test.
pub(super) fn first_failure() -> Result<(), Failed> {
    let readme = std::fs::read_to_string(root().join("README.md"))?;
    let (introduction, example) = readme.split_once(EXAMPLE).ok_or("README has no example")?;
    check_all(&typed(introduction), |words| stdout_of(words, 0))?;
    let example = typed(example.split("\n## ").next().unwrap_or_default());
    let mut words = example.iter().flat_map(|typed| typed.command.split_whitespace());
    let report = words.find(|word| word.starts_with("target/simulations/"));
    let report = report.ok_or("the example names no report")?.trim_end_matches("/smallest");
    let _ = std::fs::remove_dir_all(root().join(report));
    check_all(&example, says)?;
    for more in ["", " --only log"] {
        says(&format!("replay {report}{more}"))?;
    }
    let quiet = says(&format!("{} --quiet", example[0].command))?;
    if quiet.lines().count() != 1 || !quiet.contains(report) {
        return Err(format!("--quiet must print one line with the report path:\n{quiet}").into());
    }
    let page = std::fs::read_to_string(root().join(report).join("index.html"))?;
    let next = format!("cargo {} shrink {report}", profile());
    if !page.contains(&next) {
        return Err(format!("the HTML report does not contain `{next}`").into());
    }
    let guide = std::fs::read_to_string(root().join("docs/debugging.md"))?;
    check_all(&typed(&guide), says)
}

/// Checks that the commands of the scenario guide pass. Its sweep is reduced to two seeds to save time.
pub(super) fn first_scenario() -> Result<(), Failed> {
    let guide = std::fs::read_to_string(root().join("docs/scenarios.md"))?;
    let guide = guide.replace("--seeds 1..20", "--seeds 1..3");
    let workspace = Workspace::new("first scenario")?;
    check_all(&typed(&guide), |words| Ok(workspace.run(words, 0)?.out))?;
    workspace.remove()
}

/// Runs the commands in order, and checks that each prints the lines that its guide quotes.
fn check_all(
    examples: &[Example<'_>],
    run: impl Fn(&str) -> Result<String, Failed>,
) -> Result<(), Failed> {
    if examples.is_empty() {
        return Err("the guide has no line that begins with `$ cargo sim`".into());
    }
    for example in examples {
        let command = &example.command;
        let output = run(command)?;
        if let Some(difference) = example.difference_from(&output) {
            return Err(format!("`{command}` {difference}\nactual output:\n{output}").into());
        }
    }
    Ok(())
}

/// Extracts the `cargo sim` commands from a guide, in order, reduced to their arguments.
fn typed(text: &str) -> Vec<Example<'_>> {
    let commands = examples(text).into_iter().filter_map(|Example { command, quoted }| {
        let arguments = command.strip_prefix("cargo sim ")?.split(" #").next()?;
        Some(Example { command: arguments.trim().to_owned(), quoted })
    });
    commands.collect()
}

/// Runs a command and returns its stdout, which must not be empty. It must exit with 1, or 0 if it stops early.
fn says(words: &str) -> Result<String, Failed> {
    let stops_early = words.contains("--before-violation") || words.contains("--at ");
    stdout_of(words, if stops_early { 0 } else { BROKEN })
}

fn stdout_of(words: &str, expected: i32) -> Result<String, Failed> {
    let mut command = Command::new(simulator()?);
    let output = output(command.args(words.split_whitespace()))?;
    if output.status.code() != Some(expected) || output.stdout.is_empty() {
        return Err(describe(&command, &output).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
