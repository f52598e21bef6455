//! The result that a child process reports to its parent, as one line of JSON on standard output.

pub use mettle_plans::shrink::FaultActivation;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::tape::Tape;
use mettle_sweep::RunReach;
use serde::{Deserialize, Serialize};

use crate::error::HarnessError;

/// How a child's run ended.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChildResult {
    /// The run finished and has a verdict.
    Judged(Box<Judged>),
    /// The run was stopped for inspection, and has no verdict.
    Stopped {
        /// The state of the cluster at that point, formatted for a terminal.
        page: String,
    },
    /// The run has become a snapshot.
    Snapshot {
        /// The simulated time that it has reached (ns).
        at_ns: u64,
        /// The memory that it uses.
        bytes: u64,
    },
    /// The harness itself failed, so the run says nothing about the cluster.
    Harness {
        /// The error message.
        reason: String,
        /// The last lines of the trace, if they help to diagnose the error.
        trace: Vec<String>,
    },
}

/// The result of a run that finished and was checked.
#[derive(Debug, Serialize, Deserialize)]
pub struct Judged {
    /// The verdict.
    pub verdict: Verdict,
    /// The start time and target of each fault that fired.
    pub strikes: Vec<FaultActivation>,
    /// The ids of the faults that did what their kind is for.
    #[serde(default)]
    pub worked: Vec<u32>,
    /// The error message, if the requested report could not be written completely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unwritten: Option<String>,
    /// The recorded workload, if `--tape` was given and the plan has none of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tape: Option<Tape>,
    /// What the executables have reached, if `--coverage` was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reach: Option<RunReach>,
}

impl Judged {
    /// Returns an error if the run's report could not be written.
    pub fn reported(self) -> Result<Judged, HarnessError> {
        match self.unwritten {
            None => Ok(self),
            Some(reason) => Err(HarnessError::NoReportLeft { reason }),
        }
    }
}
