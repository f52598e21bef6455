//! What a child tells its parent: one line of JSON on standard output.

use mettle_reports::verdict::Verdict;
use mettle_scenarios::tape::Tape;
use serde::{Deserialize, Serialize};

use crate::error::HarnessError;

/// How a child's run ended.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// It was judged.
    Judged(Box<Judged>),
    /// It was stopped where somebody wanted to look around, and was not judged.
    Stopped {
        /// What was there, for a person.
        page: String,
    },
    /// The harness failed: nothing is known of the cluster.
    Harness {
        /// What happened.
        reason: String,
        /// The last lines of the trace, when they help.
        trace: Vec<String>,
    },
}

/// A run that was judged.
#[derive(Debug, Serialize, Deserialize)]
pub struct Judged {
    /// What it came to.
    pub verdict: Verdict,
    /// When its faults held, and whom they struck.
    pub strikes: Vec<Strike>,
    /// Why the report that was asked for is not there or not whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unwritten: Option<String>,
    /// What the clients did, for whoever asked with `--tape` about a plan without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tape: Option<Tape>,
}

impl Judged {
    /// Refuses a run whose report is needed and not there.
    pub fn reported(self) -> Result<Judged, HarnessError> {
        match self.unwritten {
            None => Ok(self),
            Some(reason) => Err(HarnessError::NoReportLeft { reason }),
        }
    }
}

/// One stretch of time in which a fault held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The fault's id in the plan.
    pub id: u32,
    /// Whom it struck: `m1`, `m1 | m2 m3`, `m1 -> m2`.
    pub target: String,
    /// Begin (ns).
    pub start_ns: u64,
}
