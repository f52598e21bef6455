//! Loads the inputs of a sweep, each of which is a scenario or a plan.

use std::path::{Path, PathBuf};

use mettle_scenarios::file::is_plan;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario, name_of};

use super::super::load::{load_plan, scenarios};
use super::super::{recorded, repro};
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
    let (plans, others): (Vec<String>, Vec<String>) =
        words.iter().cloned().partition(|word| is_plan(Path::new(word)));
    let mut all: Vec<SweepInput> = scenarios(&others)?
        .into_iter()
        .map(|(path, it)| SweepInput {
            path,
            name: it.name.clone(),
            source: Source::Scenario(Box::new(it)),
        })
        .collect();
    for file in plans {
        recorded::require_server(Path::new(&file), program)?;
        let (source, path) = (Source::Plan(Box::new(load_plan(&file)?)), PathBuf::from(file));
        all.push(SweepInput { name: name_of(&path), path, source });
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all.dedup_by(|a, b| a.name == b.name);
    Ok(all)
}

impl SweepInput {
    /// Returns the plan for a seed, and the command that reproduces its run.
    pub(super) fn plan(&self, seed: u64, plants: &[Plant], program: Program) -> (Plan, String) {
        match &self.source {
            Source::Scenario(scenario) => {
                let plan = program.plan(scenario, seed, plants);
                let again = repro::scenario(&self.path, &plan, program);
                (plan, again)
            }
            Source::Plan(plan) => {
                let mut plan = Plan { seed, scenario: self.name.clone(), ..Plan::clone(plan) };
                plan.plants.extend(plants);
                plan.plants.sort_unstable();
                plan.plants.dedup();
                let again = repro::with_server(repro::kept(&self.path), program);
                (plan, repro::planted(format!("{again} --seed {seed}"), plants))
            }
        }
    }
}
