//! Ends a run that would never end, and says what the run was doing.
//!
//! Two things end a run early, and both are errors of the harness: nothing is known of the cluster.
//!
//! - The *event budget* ends a run whose events never end. It counts events and no time, so a slow
//!   machine changes nothing: a run that spends its budget is an error on every machine.
//! - The *watchdog* ends a run in which nothing happens any more: code that loops without an event,
//!   or a real lock that nobody gives back. As long as there are events, no time is too long.
//!
//! Whoever asks for a run may wait only so long for it: the watchdog ends that run as well.
//!
//! The watchdog is a real thread beside the simulation. It looks at the process's CPU time and at the
//! number of events now and then: the run cannot notice the watchdog.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::Answer;
use super::say;
use crate::error::{EXIT_HARNESS, HarnessError};

use crate::trace::Trace;

/// More events than this are a run that makes no progress. The busiest swarm runs have half a million.
const EVENTS_MAX: u64 = 5_000_000;

/// CPU time without an event; the slowest step of a run takes milliseconds.
const CPU_SECONDS: f64 = 60.0;

/// The judge has no events, and budgets of its own: it may take so many times as long.
const JUDGE: f64 = 10.0;

/// Looks so often.
const LOOK: Duration = Duration::from_millis(100);

/// Real time without an event, in looks: ten minutes, against a run that sleeps for ever.
const LOOKS: u64 = 6000;

/// What the watchdog last saw of a run.
#[derive(Debug, Default)]
struct Progress {
    events: u64,
    /// CPU time of the process at the latest event (s).
    cpu_seconds: f64,
    /// Looks since then.
    looks: u64,
}

impl Progress {
    /// Looks at a run: the reason to end it, if there is one.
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

/// Refuses a run that has spent its events.
fn within_budget(events: u64) -> Result<(), HarnessError> {
    if events > EVENTS_MAX { Err(HarnessError::NoProgress { events: EVENTS_MAX }) } else { Ok(()) }
}

/// Watches the run of this process.
#[derive(Debug)]
pub(super) struct Watchdog {
    trace: Trace,
    is_judged: Arc<AtomicBool>,
}

impl Watchdog {
    /// Starts it. The run may take so many real seconds.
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
            // The parent may be gone; then nobody listens.
            let _ = say(&Answer::Harness { reason: error.to_string(), trace });
            std::process::exit(i32::from(EXIT_HARNESS));
        });
        watchdog
    }

    /// The run is over, and its judgement begins. Whether the run kept to its budget does not depend
    /// on when the watchdog looked last.
    pub(super) fn ended(&self) -> Result<(), HarnessError> {
        self.is_judged.store(true, Ordering::Relaxed);
        within_budget(self.trace.events())
    }
}

/// CPU time this process has used, in seconds.
#[allow(unsafe_code, reason = "std has no CPU time")]
fn cpu_seconds() -> f64 {
    // SAFETY: rusage is plain integers, for which all zero bytes are a value.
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

    /// Looks again and again at a run that makes so many events for each CPU-second, which passes
    /// between two looks; answers how many events there were, and why the run was ended.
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
            assert_eq!(why, "more than 5000000 events: the run makes no progress");
        }
        assert_eq!(watched(1000, 4000), None, "more than an hour, and still at work");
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
        assert_eq!(asleep.to_string(), "stuck: no event in 600 real seconds");
    }

    #[test]
    fn a_run_that_spent_its_budget_is_an_error_whoever_looked() {
        assert!(within_budget(EVENTS_MAX).is_ok());
        assert!(within_budget(EVENTS_MAX + 1).is_err());
    }
}
