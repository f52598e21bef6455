//! A plan, with what a run derives from it.

pub mod limits;
#[cfg(test)]
mod tests;

pub use limits::FAULT_WRITES_MAX;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use mettle_scenarios::Plan;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::tape::Tape;

/// The complete input of one run. It dereferences to its plan.
#[derive(Clone, Debug)]
pub struct RunSpec {
    plan: Arc<Plan>,
    /// A further key for a choice that is made once per run. Swarms share their seeds, so a sweep would otherwise
    /// repeat each such choice in every swarm.
    pub salt: u64,
    /// The lowered values of [limits](limits::LIMITS) that have no scenario key, by name. All members have the same.
    pub lowered_limits: BTreeMap<&'static str, usize>,
    /// The directed tests that run after the traffic, whether the plan lists them or the seed draws them.
    pub directed_tests: Vec<DirectedTest>,
}

impl From<Arc<Plan>> for RunSpec {
    fn from(plan: Arc<Plan>) -> RunSpec {
        // Each swarm draws this time from a wide range. Plans from before the edge cases keep their schedules.
        let salt = if plan.traffic.weights.edge_cases { plan.disk.event_ns } else { 0 };
        RunSpec {
            salt,
            // A plan does not store them, so they are drawn again from its seed.
            lowered_limits: limits::draw(&plan, salt),
            directed_tests: mettle_plans::planner::directed_tests(&plan),
            plan,
        }
    }
}

impl From<&Plan> for RunSpec {
    fn from(plan: &Plan) -> RunSpec {
        Arc::new(plan.clone()).into()
    }
}

impl Deref for RunSpec {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.plan
    }
}

impl RunSpec {
    /// Returns the plan as it was given.
    pub fn plan(&self) -> &Arc<Plan> {
        &self.plan
    }

    /// Returns the same run with its workload recorded.
    #[must_use]
    pub fn with_tape(&self, tape: Tape) -> RunSpec {
        let plan = Arc::new(Plan { tape: Some(tape), ..Plan::clone(&self.plan) });
        RunSpec { plan, ..self.clone() }
    }

    /// Returns the value of the limit `name`, if the run lowers it.
    pub fn lowered(&self, name: &str) -> Option<usize> {
        self.lowered_limits.get(name).copied()
    }

    /// Returns the recorded workload. If `None`, operations and watches are generated during the run.
    pub fn tape(&self) -> Option<&Tape> {
        self.plan.tape.as_ref()
    }
}
