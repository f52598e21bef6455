//! Measures the size of a plan and formats it as one line.

use std::fmt;

use serde::Serialize;

use super::super::sweep::count;
use mettle_plans::shrink::Smallest;

/// The size of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct PlanSize {
    pub(crate) faults: u64,
    pub(crate) operations: u64,
    clients: u64,
    members: u32,
    /// Simulated duration of traffic and faults.
    seconds: f64,
}

impl PlanSize {
    /// Measures a plan. Operations are counted from its recorded workload, or from the run if it has none.
    pub(super) fn of(smallest: &Smallest) -> PlanSize {
        let Smallest { plan, found } = smallest;
        let (operations, clients) = match &plan.tape {
            Some(tape) => {
                let mut clients: Vec<u16> =
                    tape.steps.iter().map(|step| step.name.client).collect();
                clients.sort_unstable();
                clients.dedup();
                (tape.steps.len() as u64, clients.len() as u64)
            }
            None => (found.operations, plan.traffic.clients),
        };
        PlanSize {
            faults: (plan.faults.len() + crate::planner::directed_tests(plan).len()) as u64,
            operations,
            clients,
            members: plan.members,
            seconds: plan.duration_ns as f64 / 1e9,
        }
    }
}

impl fmt::Display for PlanSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}, {} by {}, {}, {:.1} s",
            count(self.faults, "fault"),
            count(self.operations, "operation"),
            count(self.clients, "client"),
            count(self.members.into(), "member"),
            self.seconds,
        )
    }
}
