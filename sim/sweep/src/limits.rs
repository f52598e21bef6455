//! The conditions that stop a search early: an interrupt, a number of failures, and a time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::interrupt;

/// The reason to start no more runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Ctrl-C or SIGTERM was received.
    Interrupt,
    /// This many runs may fail.
    Failures(u64),
    /// The time is up.
    Time,
}

/// The limits of a search, and how much of them it has used.
#[derive(Debug)]
pub struct Limits {
    begun: Instant,
    time: Duration,

    failures: AtomicU64,
    max_failures: Option<u64>,
    /// A shorter time, which ends the search only once it has started this many runs.
    usual: Option<(Duration, u64)>,
    started: AtomicU64,
}

impl Limits {
    /// Starts the clock of a search that may take `time`.
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    pub fn start(time: impl Into<Option<Duration>>) -> Limits {
        Limits {
            begun: Instant::now(),
            time: time.into().unwrap_or(Duration::MAX),

            failures: AtomicU64::new(0),
            max_failures: None,
            usual: None,
            started: AtomicU64::new(0),
        }
    }

    /// Also stops at this many failures.
    #[must_use]
    pub fn with_max_failures(self, max_failures: Option<u64>) -> Limits {
        Limits { max_failures, ..self }
    }

    /// Also stops after `time`, but not before it has started `least_runs`.
    #[must_use]
    pub(crate) fn with_usual_time(self, time: Duration, least_runs: u64) -> Limits {
        Limits { usual: Some((time, least_runs)), ..self }
    }

    /// Counts a run that is about to start, or returns the reason not to start it.
    pub(crate) fn admit(&self) -> Result<(), Limit> {
        let started = self.started.fetch_add(1, Ordering::Relaxed);
        let is_over =
            self.usual.is_some_and(|(time, least)| started >= least && self.elapsed() >= time);
        self.reached().or(is_over.then_some(Limit::Time)).map_or(Ok(()), Err)
    }

    /// Counts failed runs.
    pub(crate) fn add_failures(&self, failures: u64) {
        self.failures.fetch_add(failures, Ordering::Relaxed);
    }

    /// Returns the wall-clock time since the start.
    pub fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Returns the time that is left.
    pub fn left(&self) -> Duration {
        self.time.saturating_sub(self.elapsed())
    }

    /// Returns the time after which the search is expected to end, if it has one.
    pub(crate) fn expected_time(&self) -> Option<Duration> {
        self.usual.map(|(time, _)| time).or((self.time < Duration::MAX).then_some(self.time))
    }

    /// Returns whether this share of the time has passed, or there was an interrupt.
    pub fn is_past(&self, share: f64) -> bool {
        interrupt::is_set() || self.elapsed().as_secs_f64() >= self.time.as_secs_f64() * share
    }

    /// Returns the reason to start no more runs, if there is one.
    pub fn reached(&self) -> Option<Limit> {
        let interrupt = interrupt::is_set().then_some(Limit::Interrupt);
        interrupt.or(self.failure_limit()).or(self.left().is_zero().then_some(Limit::Time))
    }

    pub(crate) fn failure_limit(&self) -> Option<Limit> {
        let failures = self.failures.load(Ordering::Relaxed);
        self.max_failures.filter(|most| failures >= *most).map(Limit::Failures)
    }
}
