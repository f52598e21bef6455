//! The kept plans of a night: those of bugs that were fixed, and those of planted bugs.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

use super::record::{Outcome, Part};
use super::{FOLDER, screen, steps};

/// The command that runs each plan of a planted bug with its bug and without.
const PLANTED: [&str; 2] = ["planted", "--kept"];

/// What that command prints, as far as a night needs it.
#[derive(Deserialize)]
struct Planted {
    bugs: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    bug: String,
    complaint: Option<String>,
}

/// A part for each plan of a bug of ours, and one part for all plans of planted bugs.
pub(super) fn run(root: &Path) -> Vec<Part> {
    let mut parts = regressions(root);
    screen::progress("kept plans of planted bugs");
    parts.push(planted(steps::answer(root, &PLANTED)));
    parts
}

/// Every plan that was kept for a bug of ours must pass.
fn regressions(root: &Path) -> Vec<Part> {
    let entries = std::fs::read_dir(root.join("scenarios/regressions")).into_iter().flatten();
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| is_plan(name)).collect();
    names.sort();
    let count = names.len();
    let one = |(done, name): (usize, String)| {
        screen::progress(&format!("kept plans: {done} of {count}"));
        plan(root, &name)
    };
    names.into_iter().enumerate().map(one).collect()
}

fn is_plan(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "json")
}

fn plan(root: &Path, name: &str) -> Part {
    let file = format!("scenarios/regressions/{name}");
    let report = format!("{FOLDER}/reports/{}", name.trim_end_matches(".json"));
    let verdict = steps::sim::<Value>(root, &["run", &file, "--report-dir", &report]);
    let text = |key: &str| verdict.as_ref().ok().and_then(|it| it[key].as_str()).unwrap_or("");
    let outcome = if text("verdict") == "pass" { Outcome::Pass } else { Outcome::Fail };
    if outcome == Outcome::Pass {
        // A report that cannot be removed costs space only, and the next night empties the folder.
        let _ = std::fs::remove_dir_all(root.join(report));
    }
    let note = match &verdict {
        Ok(_) if outcome == Outcome::Pass => String::new(),
        Ok(_) => format!("{}: {}", text("checker"), text("reason")),
        Err(error) => error.clone(),
    };
    Part { name: name.to_owned(), outcome, note, repro: format!("cargo sim run {file}") }
}

/// Every plan of a planted bug must fail with its bug and pass without.
fn planted(answer: Result<(Planted, bool), String>) -> Part {
    let note = match answer {
        Ok((Planted { bugs }, _)) if bugs.is_empty() => Some("no plan was run".to_owned()),
        Ok((Planted { bugs }, succeeded)) => {
            let line = |row: &Row| Some(format!("{}: {}", row.bug, row.complaint.as_ref()?));
            let lines: Vec<String> = bugs.iter().filter_map(line).collect();
            if lines.is_empty() {
                (!succeeded).then(|| "the command failed, and named no plan".to_owned())
            } else {
                Some(lines.join("\n"))
            }
        }
        Err(error) => Some(error),
    };
    Part {
        name: "plans of planted bugs".to_owned(),
        outcome: if note.is_some() { Outcome::Fail } else { Outcome::Pass },
        note: note.unwrap_or_default(),
        repro: format!("cargo sim {}", PLANTED.join(" ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_of_planted_bugs_pass_only_without_a_complaint_and_with_exit_code_0() {
        let part = |bugs: &str, succeeded: bool| {
            let object = serde_json::from_str(&format!("{{\"bugs\":[{bugs}]}}")).unwrap();
            planted(Ok((object, succeeded)))
        };
        let good = r#"{"bug":"R2","complaint":null}"#;
        assert_eq!(part(good, true).outcome, Outcome::Pass);
        let bad = part(&format!(r#"{good},{{"bug":"C1","complaint":"it passes"}}"#), false);
        assert_eq!(bad.note, "C1: it passes");
        for part in [bad, part(good, false), part("", true), planted(Err("no result".to_owned()))] {
            assert_eq!(part.outcome, Outcome::Fail, "{}", part.note);
        }
    }
}
