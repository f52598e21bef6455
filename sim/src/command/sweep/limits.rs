//! The conditions that stop a sweep early: the failure limit, the time limit and interrupts.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::args::SweepArgs;
use crate::error::HarnessError;
use crate::parent::Interrupt;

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

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stopped::Asked => f.write_str("by Ctrl-C or SIGTERM"),
            Stopped::MaxFailures(most) => write!(f, "by --max-failures {most}"),
            Stopped::Hours(hours) => write!(f, "by --hours {hours}"),
        }
    }
}

/// The limits of a sweep. Each worker checks them before it starts a run.
#[derive(Debug)]
pub(super) struct Bounds {
    stop: Interrupt,
    failures: AtomicU64,
    max_failures: Option<u64>,
    hours: Option<f64>,
    begun: Instant,
}

impl Bounds {
    /// Starts the clock. `failures` is the number of failures loaded from the checkpoint file.
    pub(super) fn new(args: &SweepArgs, failures: u64) -> Result<Bounds, HarnessError> {
        Ok(Bounds {
            stop: Interrupt::install()?,
            failures: AtomicU64::new(failures),
            max_failures: args.max_failures,
            hours: args.hours,
            #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
            begun: Instant::now(),
        })
    }

    /// Updates the number of failed runs.
    pub(super) fn failed(&self, failures: u64) {
        self.failures.store(failures, Ordering::Relaxed);
    }

    /// Returns the reason to start no more runs, if there is one.
    pub(super) fn reached(&self) -> Option<Stopped> {
        let failures = self.failures.load(Ordering::Relaxed);
        let full = self.max_failures.filter(|most| failures >= *most);
        let over = |hours: &f64| self.begun.elapsed() >= Duration::from_secs_f64(hours * 3600.0);
        let asked = self.stop.is_set().then_some(Stopped::Asked);
        asked
            .or(full.map(Stopped::MaxFailures))
            .or_else(|| self.hours.filter(over).map(Stopped::Hours))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounds(max_failures: Option<u64>, hours: Option<f64>) -> Bounds {
        #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
        let begun = Instant::now();
        let (stop, failures) = (Interrupt::default(), AtomicU64::new(0));
        Bounds { stop, failures, max_failures, hours, begun }
    }

    #[test]
    fn failure_and_time_limits_stop_a_sweep() {
        let failures = bounds(Some(2), None);
        failures.failed(1);
        assert_eq!(failures.reached(), None);
        failures.failed(2);
        assert_eq!(failures.reached(), Some(Stopped::MaxFailures(2)));
        assert_eq!(bounds(None, Some(1e-12)).reached(), Some(Stopped::Hours(1e-12)));
        assert_eq!(bounds(None, Some(100.0)).reached(), None);
    }
}
