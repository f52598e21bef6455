//! The follow-up commands that a report suggests.

use serde::{Deserialize, Serialize};

/// Shell commands for investigating a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    /// The command that reproduces the run.
    pub again: String,
    /// The command that searches for the smallest run with the same failure.
    pub shrink: String,
    /// The command that finds when the failure became inevitable, and which faults caused it.
    pub why: String,
    /// The command that replays the recorded plan. The caller appends the options that select what to show.
    pub replay: String,
}
