//! The real time of a search. The limit holds for the first run and for the report too.
//!
//! Nobody knows how long the run for the report will take. The first run is the measure: it is whole, and no later
//! plan is larger.

use std::time::{Duration, Instant};

/// The report is given the time of so many first runs. Writing it adds up to half a run.
const REPORT_RUNS: u32 = 2;

/// A run for the report is given so long at least: to give it up loses the smallest plan.
const REPORT_LEAST: Duration = Duration::from_secs(5);

/// How much time there is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    begun: Instant,
    limit: Option<Duration>,
    /// What the report is expected to take at most.
    report: Duration,
}

impl Clock {
    /// Starts before the first run.
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    pub(super) fn start(limit: Option<Duration>) -> Clock {
        Clock { begun: Instant::now(), limit, report: Duration::ZERO }
    }

    /// The first run has just ended.
    pub(super) fn after_first_run(self) -> Clock {
        Clock { report: self.elapsed() * REPORT_RUNS, ..self }
    }

    /// Real time since the start.
    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// How long candidates may still run, if there is a limit. They leave the report half of the limit at most.
    pub(super) fn for_candidates(&self) -> Option<Duration> {
        let limit = self.limit?;
        Some(limit.saturating_sub(self.elapsed() + self.report.min(limit / 2)))
    }

    /// How long a run for the report may take, if there is a limit.
    pub(super) fn for_report(&self) -> Option<Duration> {
        Some(self.limit?.saturating_sub(self.elapsed()).max(self.report).max(REPORT_LEAST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds for candidates and for the report, after a first run of so many seconds.
    fn after(first_run: u64, limit: Option<u64>) -> [Option<u64>; 2] {
        let mut clock = Clock::start(limit.map(Duration::from_secs));
        clock.begun = clock.begun.checked_sub(Duration::from_secs(first_run)).unwrap();
        let clock = clock.after_first_run();
        let rounded = |time: Duration| (time + Duration::from_millis(500)).as_secs();
        [clock.for_candidates().map(rounded), clock.for_report().map(rounded)]
    }

    #[test]
    fn the_first_run_counts_and_the_report_has_its_time() {
        assert_eq!(after(3, Some(110)), [Some(101), Some(107)]);
        assert_eq!(after(4, Some(10)), [Some(1), Some(8)], "half of the limit is searched");
        assert_eq!(after(2, Some(1)), [Some(0), Some(5)], "there is always a report");
        assert_eq!(after(3, None), [None, None]);
    }
}
