//! Draws the plans for Mettle's server. The planner itself is [`mettle_plans::planner`].

mod crash_probes;

pub use mettle_plans::planner::{directed_tests, rule_of};
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};

use crash_probes::CRASH_PROBES;

/// Draws the plan of a run.
pub fn plan(scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
    mettle_plans::planner::plan(scenario, seed, plants, CRASH_PROBES)
}

/// Summarizes the values that `seed` draws for the scenario's ranges. Returns `None` if the scenario has no ranges.
pub fn drawn(scenario: &Scenario, seed: u64) -> Option<String> {
    mettle_plans::planner::drawn(scenario, seed, CRASH_PROBES)
}

#[cfg(test)]
mod tests;
