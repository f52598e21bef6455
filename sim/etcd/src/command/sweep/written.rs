//! Finds the faults and actions that a scenario's file writes, and that worked in none of its runs.

use std::collections::BTreeMap;

use mettle_plans::planner::{rule_of, step_of};
use mettle_scenarios::Scenario;
use mettle_scenarios::kinds::shipped::HOLD_THREADS;
use mettle_sweep::{RunRecord, WrittenFaults, count};

/// A portfolio decides how many runs each of its parts gets, so a part is judged only once this many have passed.
const PORTFOLIO_PASSES: u64 = 10;

/// Returns which steps of the scenario's `[[fault]]` tables are among the ids that `worked`, if it has any.
pub(super) fn of_run(
    scenario: &Scenario,
    worked: &[u32],
    is_portfolio: bool,
) -> Option<WrittenFaults> {
    let mut steps = BTreeMap::new();
    for (number, rule) in (1..).zip(&scenario.faults) {
        // Holds are optional, and need an executable.
        let asked = (0..).zip(rule.steps()).filter(|(_, it)| it.fault.word() != HOLD_THREADS.name);
        for (index, step) in asked {
            let is_it = |id: &u32| {
                step.id.map_or((rule_of(*id), step_of(*id)) == (number, index), |own| own == *id)
            };
            let name =
                format!("step {} of [[fault]] {number} (`{}`)", index + 1, step.fault.word());
            steps.insert(name, worked.iter().any(is_it));
        }
    }
    (!steps.is_empty()).then_some(WrittenFaults { worked: steps, is_portfolio })
}

/// For each scenario, its runs that passed, and the steps that worked in any run.
#[derive(Default)]
pub(super) struct Totals(BTreeMap<String, (u64, WrittenFaults)>);

impl Totals {
    pub(super) fn add(&mut self, run: &RunRecord) {
        let Some(written) = &run.written else { return };
        let (passes, sum) =
            self.0.entry(run.scenario.clone()).or_insert_with(|| (0, written.clone()));
        *passes += u64::from(run.finding().is_none());
        for (step, has_worked) in &written.worked {
            *sum.worked.entry(step.clone()).or_default() |= has_worked;
        }
    }

    /// Describes the steps that worked in no run, for each scenario that has enough passes.
    pub(super) fn objections(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(scenario, (passes, sum))| {
            let idle = sum.worked.iter().filter(|(_, has_worked)| !**has_worked);
            let idle: Vec<&str> = idle.map(|(step, _)| step.as_str()).collect();
            let least = if sum.is_portfolio { PORTFOLIO_PASSES } else { 1 };
            (*passes >= least && !idle.is_empty()).then(|| {
                format!(
                    "{scenario} passed {}, but {} worked in none: run more seeds, or change the scenario",
                    count(*passes, "run"),
                    idle.join(" and "),
                )
            })
        })
    }
}
