//! The console lines of the guides, typed as they stand there: a failing run, and a first scenario.

use std::process::Command;

use mettle_testing::Failed;

use super::simulated::{output, root, simulator, told};
use super::workspace::Workspace;

/// Exit code of a broken guarantee.
const BROKEN: i32 = 1;
/// The heading of the example.
const EXAMPLE: &str = "## Example: find, shrink and explain a bug";

/// A command of a guide, and the lines that the guide quotes of its answer.
struct Typed<'r> {
    words: &'r str,
    quoted: Vec<&'r str>,
}

/// Every command of the example answers, and says what README quotes of it. The guide of the night goes on
/// with the same report folders, so its commands follow in this trial.
pub(super) fn first_failure() -> Result<(), Failed> {
    let readme = std::fs::read_to_string(root().join("README.md"))?;
    let example = readme.split_once(EXAMPLE).ok_or("README has no example")?.1;
    let example = typed(example.split("\n## ").next().unwrap_or_default());
    let folder = |place: &str| {
        let mut words = example.iter().flat_map(|typed| typed.words.split_whitespace());
        words
            .find(|word| word.starts_with(place))
            .ok_or_else(|| format!("no folder in {place} is named"))
    };
    let (report, shrunk) = (folder("target/reports/")?, folder("target/shrunk/")?);
    for folder in [report, shrunk] {
        let _ = std::fs::remove_dir_all(root().join(folder));
    }
    all_answer(&example, says)?;
    for more in ["", " --only log"] {
        says(&format!("replay {report}{more}"))?;
    }
    let quiet = says(&format!("{} --quiet", example[0].words))?;
    if quiet.lines().count() != 1 || !quiet.contains(report) {
        return Err(format!("--quiet says other than one line with the report:\n{quiet}").into());
    }
    let page = std::fs::read_to_string(root().join(report).join("index.html"))?;
    let next = format!("cargo sim shrink {report}");
    if !page.contains(&next) {
        return Err(format!("the page does not say {next}").into());
    }
    let night = std::fs::read_to_string(root().join("ci/nightly/README.md"))?;
    all_answer(&typed(&night), says)
}

/// The commands of the guide to scenarios pass. Their sweep makes two runs, since more take too long.
pub(super) fn first_scenario() -> Result<(), Failed> {
    let guide = std::fs::read_to_string(root().join("scenarios/README.md"))?;
    let guide = guide.replace("--seeds 1..20", "--seeds 1..3");
    let workspace = Workspace::new("first scenario")?;
    all_answer(&typed(&guide), |words| Ok(workspace.run(words, 0)?.out))?;
    workspace.remove()
}

/// Runs the commands in their order. Each one has to say what its guide quotes.
fn all_answer(
    commands: &[Typed<'_>],
    answer: impl Fn(&str) -> Result<String, Failed>,
) -> Result<(), Failed> {
    if commands.is_empty() {
        return Err("the guide has no line that begins with `$ cargo sim`".into());
    }
    for Typed { words, quoted } in commands {
        let said = answer(words)?;
        let missing = quoted.iter().find(|line| !holds(&said, line));
        if let Some(line) = missing {
            return Err(format!("{words}\nthe guide quotes: {line}\nit says:\n{said}").into());
        }
    }
    Ok(())
}

/// The commands of `cargo sim` in a text, in their order.
fn typed(text: &str) -> Vec<Typed<'_>> {
    let mut all: Vec<Typed<'_>> = Vec::new();
    let mut is_answer = false;
    for line in text.lines() {
        if let Some(words) = line.strip_prefix("$ cargo sim ") {
            let words = words.split(" #").next().unwrap_or(words).trim();
            all.push(Typed { words, quoted: Vec::new() });
            is_answer = true;
        } else if line.starts_with("```") || line.starts_with("$ ") {
            is_answer = false;
        } else if let Some(last) = all.last_mut().filter(|_| is_answer) {
            last.quoted.push(line);
        }
    }
    all
}

/// What a command says; it has to say something, and to find the failure or to stop before it.
fn says(words: &str) -> Result<String, Failed> {
    let mut command = Command::new(simulator()?);
    let output = output(command.args(words.split_whitespace()))?;
    let expected = if words.contains("--before-violation") { 0 } else { BROKEN };
    if output.status.code() != Some(expected) || output.stdout.is_empty() {
        return Err(told(&command, &output).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether an answer holds a line that is quoted. Numbers differ with each change of the server; `…` stands for
/// whatever does.
fn holds(said: &str, quoted: &str) -> bool {
    let said = stable(said);
    let mut rest = said.as_str();
    quoted.split('…').map(stable).all(|part| match rest.split_once(part.as_str()) {
        Some((_, after)) => {
            rest = after;
            true
        }
        None => false,
    })
}

/// The words of a text without its lines, its numbers, and the units and plurals that depend on these.
fn stable(text: &str) -> String {
    let word = |word: &str| {
        let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
        let bare = word.trim_end_matches([',', 's']);
        let is_unit = ["", "m", "u", "n"].contains(&bare);
        if has_digit || is_unit { "N" } else { bare }.to_owned()
    };
    text.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}
