//! Why a sweep stopped early, as its output and its checkpoint file state it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::flags::SweepFlags;
use crate::{Limit, Limits};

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
    /// The `--max-seconds` limit was reached.
    MaxSeconds(u64),
    /// The command named no seeds, and its minute has passed.
    DefaultTime,
}

impl Stopped {
    /// Returns whether the sweep has run for as long as it was asked to.
    pub(super) fn is_in_time(self) -> bool {
        matches!(self, Stopped::Hours(_) | Stopped::MaxSeconds(_) | Stopped::DefaultTime)
    }

    pub(super) fn by(limit: Limit, flags: &SweepFlags, limits: &Limits) -> Stopped {
        match limit {
            Limit::Interrupt => Stopped::Asked,
            Limit::Failures(most) => Stopped::MaxFailures(most),
            Limit::Time if !limits.left().is_zero() => Stopped::DefaultTime,
            Limit::Time => flags
                .hours
                .map_or(Stopped::MaxSeconds(flags.max_seconds.unwrap_or(0)), Stopped::Hours),
        }
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stopped::Asked => f.write_str("by Ctrl-C or SIGTERM, or a closed pipe"),
            Stopped::MaxFailures(1) => f.write_str("at the first failure (--keep-going goes on)"),
            Stopped::MaxFailures(most) => write!(f, "by --max-failures {most}"),
            Stopped::Hours(hours) => write!(f, "by --hours {hours}"),
            Stopped::MaxSeconds(seconds) => write!(f, "by --max-seconds {seconds}"),
            Stopped::DefaultTime => f.write_str("after the default of a minute"),
        }
    }
}
