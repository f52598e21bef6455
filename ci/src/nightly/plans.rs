//! Runs the saved plans: the regression plans of fixed bugs, and the plans that catch planted bugs.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_scenarios::planted::Bug;
use mettle_sweep::Shard;
use serde::Deserialize;
use serde_json::Value;

use super::record::{Outcome, Part};
use super::sample::{Sampler, shuffle};
use super::{OUTPUT_DIR, steps};

/// The `cargo sim` arguments that run each planted bug's saved plan with the bug enabled and disabled.
const PLANTED: [&str; 2] = ["planted", "--saved"];

/// The fraction of the time limit for each of the two kinds of plan.
const SHARE: f64 = 0.1;

/// The number of planted bugs whose plans one command runs.
const BATCH: usize = 4;

/// The fields of `cargo sim planted --saved --json` that a nightly run uses.
#[derive(Deserialize)]
struct Planted {
    bugs: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    bug: String,
    complaint: Option<String>,
}

/// Runs a shard's saved plans. Returns one result per regression plan, and one for its planted bugs together.
pub(super) fn run(root: &Path, shard: Shard, sampler: &mut Sampler<'_>) -> Vec<Part> {
    let mut parts = regressions(root, shard, sampler);
    let bugs = shard.select(Bug::with_retired().filter(|bug| !bug.saved_plans().is_empty()));
    let mut bugs: Vec<&str> = bugs.map(Bug::name).collect();
    shuffle(&mut bugs, &sampler.seed, |name| name);
    let batches = sampler.in_order("planted bugs with saved plans", &bugs, BATCH, SHARE, |bugs| {
        planted(steps::sim_output(root, &[&PLANTED, bugs].concat()))
    });
    if let Some(mut part) = batches.into_iter().reduce(Part::and) {
        // The merge keeps one result per name.
        if shard.of > 1 {
            part.name = format!("{}, shard {shard}", part.name);
        }
        parts.push(part);
    }
    parts
}

/// Runs a shard's plans in `scenarios/regressions`. Each must pass.
fn regressions(root: &Path, shard: Shard, sampler: &mut Sampler<'_>) -> Vec<Part> {
    let entries = std::fs::read_dir(root.join("scenarios/regressions")).into_iter().flatten();
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let names: BTreeSet<_> = names.filter(|name| is_plan(name)).collect();
    let mut names: Vec<_> = shard.select(names).collect();
    shuffle(&mut names, &sampler.seed, |name| name);
    sampler.in_order("regression plans", &names, 1, SHARE, |names| plan(root, &names[0]))
}

fn is_plan(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "json")
}

fn plan(root: &Path, name: &str) -> Part {
    let file = format!("scenarios/regressions/{name}");
    let report = format!("{OUTPUT_DIR}/reports/{}", name.trim_end_matches(".json"));
    let verdict = steps::sim::<Value>(root, &["run", &file, "--report-dir", &report]);
    let text = |key: &str| verdict.as_ref().ok().and_then(|it| it[key].as_str()).unwrap_or("");
    let outcome = if text("verdict") == "pass" { Outcome::Pass } else { Outcome::Fail };
    if outcome == Outcome::Pass {
        // Ignore errors: a leftover report only wastes space, and the next nightly run clears the directory.
        let _ = std::fs::remove_dir_all(root.join(report));
    }
    let note = match &verdict {
        Ok(_) if outcome == Outcome::Pass => String::new(),
        Ok(_) => format!("{}: {}", text("checker"), text("reason")),
        Err(error) => error.clone(),
    };
    Part { name: name.to_owned(), outcome, note, repro: format!("cargo sim run {file}") }
}

/// Summarises the plans of planted bugs. Each must fail with its bug enabled and pass without it.
fn planted(sim_output: Result<(Planted, bool), String>) -> Part {
    let note = match sim_output {
        Ok((Planted { bugs }, _)) if bugs.is_empty() => Some("no plan was run".to_owned()),
        Ok((Planted { bugs }, succeeded)) => {
            let line = |row: &Row| Some(format!("{}: {}", row.bug, row.complaint.as_ref()?));
            let lines: Vec<String> = bugs.iter().filter_map(line).collect();
            if lines.is_empty() {
                (!succeeded).then(|| "the command failed but reported no failing plan".to_owned())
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
