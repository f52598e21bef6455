//! Loads the inputs of a sweep, each of which is a scenario or a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use mettle_scenarios::catalog::{FOLDER, is_passed_over};
use mettle_scenarios::file::is_plan;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario, name_of};

use super::super::load::{load_plan, scenarios};
use super::super::shipped::catalog;
use super::super::{recorded, repro};
use super::hash_of;
use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::Program;

/// One input of a sweep: a scenario or a plan, with its file.
pub(super) struct SweepInput {
    pub(super) path: PathBuf,
    /// The name shown in the sweep's results.
    pub(super) name: String,
    source: Source,
}

enum Source {
    Scenario(Box<Scenario>),
    /// A plan keeps its faults and recorded operations. The seed varies the timing and other run-time randomness.
    Plan(Box<Plan>),
}

/// Loads the inputs that the arguments name, sorted by name so that all shards number the runs identically.
pub(super) fn inputs(words: &[String], program: Program) -> Result<Vec<SweepInput>, HarnessError> {
    let (mut plans, mut others) = (Vec::new(), Vec::new());
    for word in words {
        if is_plan(Path::new(word)) {
            plans.push((PathBuf::from(word), load_plan(word)?));
            continue;
        }
        let saved = saved_plans(word)?;
        if saved.is_empty() || catalog().find(word).is_ok() {
            others.push(word.clone());
        }
        plans.extend(saved);
    }
    let scenarios = scenarios(&others, program.faults.1)?.into_iter();
    let mut sources: Vec<_> =
        scenarios.map(|(path, it)| (path, Source::Scenario(Box::new(it)))).collect();
    for (path, plan) in plans {
        recorded::require_server(&path, program)?;
        super::super::run::refuse_faults(program)?;
        sources.push((path, Source::Plan(Box::new(plan))));
    }
    // One file can have several paths, and a shipped one is also built in.
    let mut all = BTreeMap::new();
    for (path, source) in sources {
        let name = name_of(&path);
        all.entry((name.clone(), hash_of(&path)?)).or_insert(SweepInput { path, name, source });
    }
    let mut all: Vec<SweepInput> = all.into_values().collect();
    for namesakes in all.chunk_by_mut(|a, b| a.name == b.name).filter(|it| it.len() > 1) {
        let names = distinct_names(&namesakes.iter().map(|it| it.path.clone()).collect::<Vec<_>>());
        namesakes.iter_mut().zip(names).for_each(|(input, name)| input.name = name);
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

/// Returns the shortest endings of the paths that tell them apart.
fn distinct_names(paths: &[PathBuf]) -> Vec<String> {
    let paths: Vec<_> =
        paths.iter().map(|it| it.canonicalize().unwrap_or_else(|_| it.clone())).collect();
    let endings = |length: usize| -> Vec<String> {
        let ending = |path: &PathBuf| {
            path.iter().skip(path.iter().count().saturating_sub(length)).collect::<PathBuf>()
        };
        paths.iter().map(|it| ending(it).display().to_string()).collect()
    };
    let longest = paths.iter().map(|it| it.iter().count()).max().unwrap_or(0);
    let are_distinct = |names: &Vec<String>| BTreeSet::from_iter(names).len() == names.len();
    (2..longest).map(endings).find(are_distinct).unwrap_or_else(|| endings(longest))
}

/// Loads the plans in the directory that `word` names, if it names one. Warns of each JSON file that it leaves out.
fn saved_plans(word: &str) -> Result<Vec<(PathBuf, Plan)>, HarnessError> {
    let (mut files, path) = (Vec::new(), Path::new(word));
    if path.is_dir() {
        find_json(path, &mut files)?;
    } else if !path.exists() {
        let shipped = Path::new(FOLDER).join(path.strip_prefix(FOLDER).unwrap_or(path));
        let built_in = catalog().built_in.iter().map(|it| PathBuf::from(it.0));
        files.extend(built_in.filter(|it| it.starts_with(&shipped) && is_plan(it)));
        if shipped.is_dir() {
            find_json(&shipped, &mut files)?;
        }
    }
    let mut plans = Vec::new();
    for file in BTreeSet::from_iter(files) {
        let name = file.display().to_string();
        let json = catalog().read(&file).ok().and_then(|it| it.parse::<serde_json::Value>().ok());
        if json.is_some_and(|it| it.get("members").is_none()) {
            warn(&format!("warning: {name} is left out, because it is not a plan"));
            continue;
        }
        plans.push((file, load_plan(&name)?));
    }
    Ok(plans)
}

/// Collects the JSON files under a directory. It skips what the search for scenarios does, and the reports of runs.
fn find_json(directory: &Path, files: &mut Vec<PathBuf>) -> Result<(), HarnessError> {
    let unreadable = |cause| HarnessError::Path { path: directory.to_owned(), cause };
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if is_passed_over(&path) {
            continue;
        }
        if path.join("verdict.json").is_file() {
            warn(&format!(
                "warning: the plan in {} is left out, because that is a report",
                path.display()
            ));
        } else if path.is_dir() {
            find_json(&path, files)?;
        } else if is_plan(&path) {
            files.push(path);
        }
    }
    Ok(())
}

impl SweepInput {
    /// Returns `None` for a plan.
    pub(super) fn scenario(&self) -> Option<&Scenario> {
        match &self.source {
            Source::Scenario(scenario) => Some(scenario),
            Source::Plan(_) => None,
        }
    }

    /// Returns the plan for a seed, and the command that reproduces its run.
    pub(super) fn plan(&self, seed: u64, plants: &[Plant], program: Program) -> (Plan, String) {
        match &self.source {
            Source::Scenario(scenario) => {
                let plan =
                    Plan { scenario: self.name.clone(), ..program.plan(scenario, seed, plants) };
                let again = repro::scenario(&self.path, &plan, program);
                (plan, again)
            }
            Source::Plan(plan) => {
                let plan = super::super::run::with_plants(
                    Plan { seed, scenario: self.name.clone(), ..Plan::clone(plan) },
                    plants,
                );
                let again = repro::with_server(repro::kept(&self.path), program);
                (plan, repro::planted(format!("{again} --seed {seed}"), plants))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_same_name_get_distinct_names() {
        let names = |paths: [&str; 2]| distinct_names(&paths.map(PathBuf::from));
        assert_eq!(names(["/a/one/f/x.toml", "/a/two/f/x.toml"]), ["one/f/x.toml", "two/f/x.toml"]);
        assert_eq!(names(["/a/f/x.toml", "/a/f/x.json"]), ["f/x.toml", "f/x.json"]);
    }

    #[test]
    fn a_directory_includes_its_plans() {
        let plans = saved_plans("regressions").unwrap();
        assert!(
            plans
                .iter()
                .any(|(path, _)| path.ends_with("regressions/unmounted-after-growing.json"))
        );
        assert!(saved_plans("smoke").unwrap().is_empty());
    }
}
