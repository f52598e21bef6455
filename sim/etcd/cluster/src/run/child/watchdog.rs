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

use mettle_world::trace::Trace;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use super::{ChildResult, send_result};
use crate::error::{EXIT_HARNESS, HarnessError};

/// Event budget of a run. The busiest swarm runs have half a million events.
const EVENTS_MAX: u64 = 5_000_000;

/// Maximum CPU time without an event. The slowest step of a run takes milliseconds.
const CPU_SECONDS: f64 = 60.0;

/// Multiplier of the idle limits while the history is checked. The checker emits no events and has its own budgets.
const CHECKING_FACTOR: f64 = 10.0;

/// Polling interval of the watchdog.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of polls without an event (ten minutes). Catches a run that blocks without using CPU.
const IDLE_POLLS_MAX: u64 = 6000;

/// The run's progress as of the last poll.
#[derive(Debug, Default)]
struct Progress {
    events: u64,
    /// CPU time of the process at the latest event (s).
    cpu_seconds: f64,
    /// Number of polls since the latest event.
    idle_polls: u64,
}

impl Progress {
    /// Records one poll. Returns an error if the run must be terminated.
    fn poll(&mut self, events: u64, cpu_seconds: f64, is_checking: bool) -> Option<HarnessError> {
        if let Err(spent) = within_budget(events) {
            return Some(spent);
        }
        if events != self.events {
            *self = Progress { events, cpu_seconds, idle_polls: 0 };
            return None;
        }
        self.idle_polls += 1;
        let factor = if is_checking { CHECKING_FACTOR } else { 1.0 };
        if cpu_seconds - self.cpu_seconds > CPU_SECONDS * factor {
            let limit = (CPU_SECONDS * factor) as u64;
            return Some(HarnessError::Stuck { limit, unit: "CPU-seconds" });
        }
        let is_asleep = self.idle_polls as f64 > IDLE_POLLS_MAX as f64 * factor;
        is_asleep
            .then_some(HarnessError::Stuck { limit: self.idle_polls / 10, unit: "real seconds" })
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
    is_checking: Arc<AtomicBool>,
}

impl Watchdog {
    /// Returns a watchdog without a thread, for a run that stands still while a user debugs it.
    pub(super) fn idle(trace: Trace) -> Watchdog {
        Watchdog { trace, is_checking: Arc::default() }
    }

    /// Starts the watchdog thread. `seconds` is an optional wall-clock timeout.
    #[allow(
        clippy::disallowed_methods,
        reason = "it watches the real process, not the simulated world"
    )]
    pub(super) fn start(trace: Trace, seconds: Option<u64>) -> Watchdog {
        let watchdog = Watchdog::idle(trace.clone());
        let is_checking = watchdog.is_checking.clone();
        std::thread::spawn(move || {
            let (mut progress, begun) = (Progress::default(), std::time::Instant::now());
            let error = loop {
                std::thread::sleep(POLL_INTERVAL);
                if let Some(seconds) = seconds.filter(|max| begun.elapsed().as_secs() >= *max) {
                    break HarnessError::OutOfTime { seconds };
                }
                let is_checking = is_checking.load(Ordering::Relaxed);
                if let Some(error) = progress.poll(trace.events(), cpu_seconds(), is_checking) {
                    break error;
                }
            };
            let trace = trace.recent().iter().map(ToString::to_string).collect();
            // The write fails if the parent has already exited.
            let _ = send_result(&ChildResult::Harness { reason: error.to_string(), trace });
            std::process::exit(i32::from(EXIT_HARNESS));
        });
        watchdog
    }

    /// Marks the end of the simulation and the start of checking. Checks the event budget once more, so that the result
    /// does not depend on when the watchdog last polled.
    pub(super) fn ended(&self) -> Result<(), HarnessError> {
        self.is_checking.store(true, Ordering::Relaxed);
        within_budget(self.trace.events())
    }
}

/// Returns the CPU time that this process has used, in seconds.
fn cpu_seconds() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_SELF).expect("getrusage of this process cannot fail");
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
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
            Some((seen, progress.poll(seen, second as f64, false)?.to_string()))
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
    fn an_idle_run_is_terminated_and_the_checker_gets_longer() {
        let stuck = |is_checking: bool| {
            let mut progress = Progress::default();
            (0..=5000).find(|second| progress.poll(7, f64::from(*second), is_checking).is_some())
        };
        assert_eq!((stuck(false), stuck(true)), (Some(61), Some(601)));
        let mut progress = Progress::default();
        let asleep = (0..=IDLE_POLLS_MAX + 1).find_map(|_| progress.poll(7, 1.0, false)).unwrap();
        assert_eq!(asleep.to_string(), "the run is stuck: no event in 600 real seconds");
    }

    #[test]
    fn exceeding_the_event_budget_is_an_error_regardless_of_polling() {
        assert!(within_budget(EVENTS_MAX).is_ok());
        assert!(within_budget(EVENTS_MAX + 1).is_err());
    }
}
