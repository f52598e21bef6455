//! The size of a plan, before or after shrinking.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::count;

/// The size of a plan. It displays as one line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each field counts what it names")]
pub struct PlanSize {
    pub faults: u64,
    pub epilogue_tests: u64,
    pub drill_steps: u64,
    pub operations: u64,
    pub clients: u64,
    pub members: u32,
    /// Simulated duration of traffic and faults.
    pub seconds: f64,
}

impl fmt::Display for PlanSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, ", count(self.faults, "fault"))?;
        for (steps, noun) in
            [(self.epilogue_tests, "epilogue test"), (self.drill_steps, "drill step")]
        {
            if steps > 0 {
                write!(f, "{}, ", count(steps, noun))?;
            }
        }
        write!(
            f,
            "{} by {}, {}, {:.1} s",
            count(self.operations, "operation"),
            count(self.clients, "client"),
            count(self.members.into(), "member"),
            self.seconds,
        )
    }
}
