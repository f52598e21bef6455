//! Draws the plans for the server under test. The planner itself is [`mettle_plans::planner`].

pub(crate) use mettle_plans::planner::{directed_tests, rule_of};
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};

use crate::custom::Custom;
use crate::targets;

/// Draws the plan of a run.
pub(crate) fn plan(scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
    targets::choose(&Custom::default(), None, None).plan(scenario, seed, plants)
}

/// Summarizes the values that `seed` draws for the scenario's ranges. Returns `None` if the scenario has no ranges.
pub(crate) fn drawn(scenario: &Scenario, seed: u64) -> Option<String> {
    targets::choose(&Custom::default(), None, None).drawn(scenario, seed)
}

#[cfg(test)]
mod page_tests;
#[cfg(test)]
mod shipped;
#[cfg(test)]
mod tests;
