//! Keeps the draws of runs with the same seed apart.

use mettle_scenarios::Plan;

/// Returns a further key for a choice that is made once per run. Swarms share their seeds, so a sweep would otherwise
/// repeat each such choice in every swarm.
///
/// A plan's fields are frozen, so the key is a setting that each swarm draws from a wide range. It is 0 without edge
/// cases, so that stored plans keep their schedules.
pub fn of(plan: &Plan) -> u64 {
    if plan.traffic.weights.has_edge_cases() { plan.disk.event_ns } else { 0 }
}
