//! Draws the plans for the server under test. The planner itself is [`mettle_plans::planner`].

mod crash_probes;

pub use mettle_plans::planner::{directed_tests, rule_of};
use mettle_scenarios::directed::Selection;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};

use crate::executable::{probes, selected, support};
use crash_probes::CRASH_PROBES;

/// Draws the plan of a run.
pub fn plan(scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
    let Some(executables) = selected() else {
        return mettle_plans::planner::plan(scenario, seed, plants, CRASH_PROBES);
    };
    // The quiet period serves only the availability checks.
    let mut plan = mettle_plans::planner::without_quiet_period(
        &executables.fit(scenario),
        seed,
        plants,
        &probes::drawn(),
    );
    if scenario.swarm.is_some() {
        plan.faults = plan.faults.iter().map(support::as_documented).collect();
    }
    if let (Some(tests), Selection::Basic | Selection::All) =
        (&mut plan.directed_tests, &scenario.directed_tests)
    {
        tests.retain(|test| support::DIRECTED_TESTS.contains(test));
    }
    plan
}

/// Summarizes the values that `seed` draws for the scenario's ranges. Returns `None` if the scenario has no ranges.
pub fn drawn(scenario: &Scenario, seed: u64) -> Option<String> {
    match selected() {
        Some(executables) => {
            mettle_plans::planner::drawn(&executables.fit(scenario), seed, &probes::drawn())
        }
        None => mettle_plans::planner::drawn(scenario, seed, CRASH_PROBES),
    }
}

#[cfg(test)]
mod tests;
