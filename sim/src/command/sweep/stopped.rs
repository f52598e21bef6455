//! Why a sweep stopped early, as its output and its checkpoint file state it.

use std::fmt;

use mettle_sweep::Limit;
use serde::{Deserialize, Serialize};

/// The reason why a sweep stopped starting runs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stopped {
    /// Ctrl-C or SIGTERM was received.
    Asked,
    /// The `--max-failures` limit was reached.
    MaxFailures(u64),
    /// The `--hours` limit was reached.
    Hours(f64),
}

impl Stopped {
    /// Describes the limit of a sweep that was started with `--hours`, or without.
    pub(super) fn by(limit: Limit, hours: Option<f64>) -> Stopped {
        match limit {
            Limit::Interrupt => Stopped::Asked,
            Limit::Failures(most) => Stopped::MaxFailures(most),
            Limit::Time => Stopped::Hours(hours.expect("only --hours limits the time")),
        }
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stopped::Asked => f.write_str("by Ctrl-C or SIGTERM"),
            Stopped::MaxFailures(most) => write!(f, "by --max-failures {most}"),
            Stopped::Hours(hours) => write!(f, "by --hours {hours}"),
        }
    }
}
