//! Resolves command-line arguments to scenarios and plans.

use std::path::{Path, PathBuf};

use mettle_checker::CHECKERS;
use mettle_scenarios::file::is_plan;
use mettle_scenarios::planted::Bug;
use mettle_scenarios::{LoadError, Plan, Scenario};
use mettle_server::probe::NAMES;

use super::repro;
use super::shipped::catalog;
use crate::console::warn;
use crate::error::HarnessError;

/// Loads a scenario from the [`catalog`] and prints its warnings.
pub(super) fn load(path: &Path, only_faults: &[&str]) -> Result<Scenario, LoadError> {
    let scenario = catalog().load_with(
        path,
        NAMES,
        &CHECKERS,
        mettle_cluster::generator::check,
        only_faults,
    )?;
    for warning in &scenario.warnings {
        warn(&format!("warning: {warning}"));
    }
    Ok(scenario)
}

/// Loads the scenario that an argument names. Rejects plans and directories.
pub(super) fn one_scenario(
    word: &str,
    only_faults: &[&str],
) -> Result<(PathBuf, Scenario), HarnessError> {
    no_plan(word)?;
    let mut files = catalog().find(word)?;
    if files.len() != 1 || Path::new(word).is_dir() {
        let word = word.to_owned();
        return Err(HarnessError::FolderForScenario { word, scenarios: files.len() });
    }
    let path = files.remove(0);
    let scenario = load(&path, only_faults)?;
    Ok((path, scenario))
}

/// Loads a plan from a JSON file.
pub(super) fn load_plan(file: &str) -> Result<Plan, HarnessError> {
    let text = catalog()
        .read(Path::new(file))
        .map_err(|cause| HarnessError::PlanUnreadable { file: file.to_owned(), cause })?;
    parse_plan(file, &text, NAMES)
}

/// Parses a plan, and prints its warnings.
pub(super) fn parse_plan(file: &str, text: &str, probes: &[&str]) -> Result<Plan, HarnessError> {
    let (plan, warnings) = Plan::parse_with_warnings(file, text, probes)?;
    for warning in &warnings {
        warn(&format!("warning: {warning}"));
    }
    warn_of_retired(plan.plants.iter().map(|plant| plant.bug));
    Ok(plan)
}

/// Prints a warning for each retired bug. It is no error, because released plans and scripts name these bugs.
pub(super) fn warn_of_retired(bugs: impl Iterator<Item = Bug>) {
    for bug in bugs.filter(|bug| bug.is_retired()) {
        let label = bug.label();
        warn(&format!(
            "warning: {bug} ({label}) is retired: its code was replaced, so planting it has no effect"
        ));
    }
}

/// Loads all scenarios that the arguments name, without duplicates.
pub(super) fn scenarios(
    words: &[String],
    only_faults: &[&str],
) -> Result<Vec<(PathBuf, Scenario)>, HarnessError> {
    let mut files: Vec<PathBuf> = Vec::new();
    for word in words {
        no_plan(word)?;
        for file in catalog().find(word)? {
            if !files.contains(&file) {
                files.push(file);
            }
        }
    }
    files.into_iter().map(|file| Ok((file.clone(), load(&file, only_faults)?))).collect()
}

/// Rejects a plan file where a scenario is required.
fn no_plan(word: &str) -> Result<(), HarnessError> {
    let path = Path::new(word);
    if !is_plan(path) {
        return Ok(());
    }
    Err(HarnessError::PlanForScenario { word: word.to_owned(), run: repro::kept(path) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_rejected_where_a_scenario_is_required() {
        let refused =
            "a b.json is a plan, not a scenario\n  remedy: run it with `cargo sim run 'a b.json'`";
        let same = one_scenario("a b.json", &[]).map(drop);
        assert_eq!(same.unwrap_err().to_string(), refused);
    }
}
