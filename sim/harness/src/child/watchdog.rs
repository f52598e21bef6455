//! Terminates a run that hangs, and reports its last events.
//!
//! Exceeding any of these limits is a harness error, which says nothing about the cluster:
//!
//! - The *event budget* catches livelock. It counts events and not time, so the result is the same on every machine.
//! - The *idle limit* catches a run that produces no more events, such as a busy loop or a deadlock on an OS mutex. It
//!   never fires while events keep occurring.
//! - The caller may also set a wall-clock timeout.
//!
//! The watchdog is an OS thread outside the simulation. It only polls the process's CPU time and the event count, so it
//! cannot affect the run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::Answer;
use super::say;
use crate::error::{EXIT_HARNESS, HarnessError};

use crate::trace::Trace;

/// Event budget of a run. The busiest swarm runs have half a million events.
const EVENTS_MAX: u64 = 5_000_000;

/// Maximum CPU time without an event. The slowest step of a run takes milliseconds.
const CPU_SECONDS: f64 = 60.0;

/// Multiplier of the idle limits while the history is checked. The checker emits no events and has its own budgets.
const JUDGE: f64 = 10.0;

/// Polling interval of the watchdog.
const LOOK: Duration = Duration::from_millis(100);

/// Maximum number of polls without an event (ten minutes). Catches a run that blocks without using CPU.
const LOOKS: u64 = 6000;

/// The run's progress as of the last poll.
#[derive(Debug, Default)]
struct Progress {
    events: u64,
    /// CPU time of the process at the latest event (s).
    cpu_seconds: f64,
    /// Number of polls since the latest event.
    looks: u64,
}

impl Progress {
    /// Records one poll. Returns an error if the run must be terminated.
    fn look(&mut self, events: u64, cpu_seconds: f64, is_judged: bool) -> Option<HarnessError> {
        if let Err(spent) = within_budget(events) {
            return Some(spent);
        }
        if events != self.events {
            *self = Progress { events, cpu_seconds, looks: 0 };
            return None;
        }
        self.looks += 1;
        let patience = if is_judged { JUDGE } else { 1.0 };
        if cpu_seconds - self.cpu_seconds > CPU_SECONDS * patience {
            let limit = (CPU_SECONDS * patience) as u64;
            return Some(HarnessError::Stuck { limit, unit: "CPU-seconds" });
        }
        let is_asleep = self.looks as f64 > LOOKS as f64 * patience;
        is_asleep.then_some(HarnessError::Stuck { limit: self.looks / 10, unit: "real seconds" })
    }
}

/// Returns an error if the run has exceeded its event budget.
fn within_budget(events: u64) -> Result<(), HarnessError> {
    if events > EVENTS_MAX { Err(HarnessError::NoProgress { events: EVENTS_MAX }) } else { Ok(()) }
}

/// The watchdog of this process's run.
#[derive(Debug)]
pub(super) struct Watchdog {
    trace: Trace,
    is_judged: Arc<AtomicBool>,
}

impl Watchdog {
    /// Starts the watchdog thread. `seconds` is an optional wall-clock timeout.
    #[allow(
        clippy::disallowed_methods,
        reason = "it watches the real process, not the simulated world"
    )]
    pub(super) fn start(trace: Trace, seconds: Option<u64>) -> Watchdog {
        let watchdog = Watchdog { trace: trace.clone(), is_judged: Arc::default() };
        let is_judged = watchdog.is_judged.clone();
        std::thread::spawn(move || {
            let (mut progress, begun) = (Progress::default(), std::time::Instant::now());
            let error = loop {
                std::thread::sleep(LOOK);
                if let Some(seconds) = seconds.filter(|max| begun.elapsed().as_secs() >= *max) {
                    break HarnessError::OutOfTime { seconds };
                }
                let is_judged = is_judged.load(Ordering::Relaxed);
                if let Some(error) = progress.look(trace.events(), cpu_seconds(), is_judged) {
                    break error;
                }
            };
            let trace = trace.recent().iter().map(ToString::to_string).collect();
            // The write fails if the parent has already exited.
            let _ = say(&Answer::Harness { reason: error.to_string(), trace });
            std::process::exit(i32::from(EXIT_HARNESS));
        });
        watchdog
    }

    /// Marks the end of the simulation and the start of checking. Checks the event budget once more, so that the result
    /// does not depend on when the watchdog last polled.
    pub(super) fn ended(&self) -> Result<(), HarnessError> {
        self.is_judged.store(true, Ordering::Relaxed);
        within_budget(self.trace.events())
    }
}

/// Returns the CPU time that this process has used, in seconds.
#[allow(unsafe_code, reason = "std has no CPU time")]
fn cpu_seconds() -> f64 {
    // SAFETY: `rusage` consists of integers, for which all-zero bytes are valid.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a live local of the right type.
    let failed = unsafe { libc::getrusage(libc::RUSAGE_SELF, &raw mut usage) };
    assert_eq!(failed, 0, "getrusage of this process cannot fail");
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    seconds(usage.ru_utime) + seconds(usage.ru_stime)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Polls up to `most` times a run that produces `events` events and uses one CPU-second per poll. Returns the event
    /// count and the error with which the run was terminated.
    fn watched(events: u64, most: u64) -> Option<(u64, String)> {
        let mut progress = Progress::default();
        (1..=most).find_map(|second| {
            let seen = events * second;
            Some((seen, progress.look(seen, second as f64, false)?.to_string()))
        })
    }

    #[test]
    fn the_budget_ends_an_endless_run_on_fast_and_on_slow_machines() {
        for events in [1, 1000, 300_000] {
            let (seen, why) = watched(events, EVENTS_MAX + 2).unwrap();
            assert!(seen > EVENTS_MAX && seen <= EVENTS_MAX + events, "{seen}");
            assert_eq!(why, "the run exceeded 5000000 events and is probably in a livelock");
        }
        assert_eq!(
            watched(1000, 4000),
            None,
            "a run that keeps producing events has no time limit"
        );
    }

    #[test]
    fn a_run_without_events_is_ended_after_a_while_and_its_judge_later() {
        let stuck = |is_judged: bool| {
            let mut progress = Progress::default();
            (0..=5000).find(|second| progress.look(7, f64::from(*second), is_judged).is_some())
        };
        assert_eq!((stuck(false), stuck(true)), (Some(61), Some(601)));
        let mut progress = Progress::default();
        let asleep = (0..=LOOKS + 1).find_map(|_| progress.look(7, 1.0, false)).unwrap();
        assert_eq!(asleep.to_string(), "the run is stuck: no event in 600 real seconds");
    }

    #[test]
    fn a_run_that_spent_its_budget_is_an_error_whoever_looked() {
        assert!(within_budget(EVENTS_MAX).is_ok());
        assert!(within_budget(EVENTS_MAX + 1).is_err());
    }
}
