//! Splits the wall-clock time limit of a shrink between the initial run, the candidates and the final report.
//!
//! The duration of the report's run is estimated from the initial run, which is not cut short and has the largest plan.

use std::time::{Duration, Instant};

/// Time reserved for the report, as a multiple of the initial run's duration: one rerun, plus writing the files, which
/// takes up to half as long.
const REPORT_RUNS: u32 = 2;

/// Minimum timeout of the run that writes the report. If that run times out, the smallest plan is discarded.
const REPORT_LEAST: Duration = Duration::from_secs(5);

/// The time budget of a shrink.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    begun: Instant,
    limit: Option<Duration>,
    /// Estimated upper bound on the time that the report takes.
    report: Duration,
}

impl Clock {
    /// Starts the clock. Call this before the initial run.
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    pub(super) fn start(limit: Option<Duration>) -> Clock {
        Clock { begun: Instant::now(), limit, report: Duration::ZERO }
    }

    /// Estimates the report's time from that of the initial run.
    pub(super) fn after_first_run(self, took: Duration) -> Clock {
        Clock { report: took * REPORT_RUNS, ..self }
    }

    /// Returns the wall-clock time since the start.
    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Returns the time left for candidates, if there is a limit. At most half of the limit is reserved for the report.
    pub(super) fn for_candidates(&self) -> Option<Duration> {
        let limit = self.limit?;
        Some(limit.saturating_sub(self.elapsed() + self.report.min(limit / 2)))
    }

    /// Returns the timeout of a report run, if there is a limit.
    pub(super) fn for_report(&self) -> Option<Duration> {
        Some(self.limit?.saturating_sub(self.elapsed()).max(self.report).max(REPORT_LEAST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds available for candidates and for the report after an initial run of `first_run` seconds.
    fn after(first_run: u64, limit: Option<u64>) -> [Option<u64>; 2] {
        let mut clock = Clock::start(limit.map(Duration::from_secs));
        clock.begun = clock.begun.checked_sub(Duration::from_secs(first_run)).unwrap();
        let clock = clock.after_first_run(Duration::from_secs(first_run));
        let rounded = |time: Duration| (time + Duration::from_millis(500)).as_secs();
        [clock.for_candidates().map(rounded), clock.for_report().map(rounded)]
    }

    #[test]
    fn the_first_run_counts_and_the_report_has_its_time() {
        assert_eq!(after(3, Some(110)), [Some(101), Some(107)]);
        assert_eq!(after(4, Some(10)), [Some(1), Some(8)], "at most half is reserved");
        assert_eq!(after(2, Some(1)), [Some(0), Some(5)], "there is always a report");
        assert_eq!(after(3, None), [None, None]);
    }
}
