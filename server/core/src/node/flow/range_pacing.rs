//! Limits the CPU share of paginated range reads while clients are writing.
//!
//! Clients that list in a tight loop would saturate every core. A write crosses several threads, and would wait for a
//! core at each. So each page's response is delayed until its time slot, which also delays the request for the next
//! page. A slot lasts the page's read time divided by the allowed CPU share.
//!
//! Pausing the reader threads instead would also delay small reads, watchers and snapshots. A byte rate would depend on
//! the machine, and idle-priority readers would never finish on a busy one.

use std::time::{Duration, Instant};

/// How long pacing stays active after a new revision is seen.
const ACTIVE_AFTER_WRITE: Duration = Duration::from_secs(1);
/// Maximum read time charged for a page. A longer read has probably waited for the disk, not used CPU.
const READING_MAX: Duration = Duration::from_millis(10);
/// Maximum delay of a page.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// A rate limiter for the pages of range reads.
pub struct RangePacer {
    /// The allowed CPU share, in percent of one core; `None` if unlimited.
    share: Option<u32>,
    /// The latest revision seen.
    revision: i64,
    /// The time until which pacing is active.
    until: Instant,
    /// The end of the last assigned slot.
    free_at: Instant,
}

impl RangePacer {
    /// Creates a limiter that allows `percent` percent of `cores` cores. `revision` is the store's current revision.
    pub fn new(percent: usize, cores: usize, revision: i64, now: Instant) -> RangePacer {
        let share = (percent < 100).then_some((percent * cores) as u32);
        RangePacer { share, revision, until: now, free_at: now }
    }

    /// Returns the delay for a page whose read time was `took`. `revision` is the store's current revision.
    pub fn wait(&mut self, took: Duration, revision: i64, now: Instant) -> Duration {
        if revision > self.revision {
            (self.revision, self.until) = (revision, now + ACTIVE_AFTER_WRITE);
        }
        let Some(share) = self.share.filter(|_| now < self.until) else { return Duration::ZERO };
        let wait = self.free_at.saturating_duration_since(now).min(WAIT_MAX);
        self.free_at = now + wait + took.min(READING_MAX) * 100 / share;
        wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each page's delay in ms, on two cores. A page takes 1 ms to read and is given as `(ms, revision)`.
    #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary start time")]
    fn waits(percent: usize, pages: &[(u32, i64)]) -> Vec<u128> {
        let (begin, ms) = (Instant::now(), Duration::from_millis(1));
        let mut pace = RangePacer::new(percent, 2, 1, begin);
        let wait = |&(at, revision)| pace.wait(ms, revision, begin + ms * at).as_millis();
        pages.iter().map(wait).collect()
    }

    #[test]
    fn pages_over_the_cpu_share_are_delayed() {
        assert_eq!(waits(25, &[(0, 2); 3]), [0, 2, 4]);
        assert_eq!(waits(25, &[(0, 2), (2, 3), (4, 4)]), [0; 3], "pages within the CPU share");
        assert_eq!(waits(100, &[(0, 2); 3]), [0; 3]);
    }

    #[test]
    fn no_page_is_delayed_without_writes() {
        assert_eq!(waits(25, &[(0, 1); 3]), [0; 3]);
        assert_eq!(waits(25, &[(0, 2), (999, 2), (999, 2), (1000, 2)]), [0, 0, 2, 0]);
    }

    #[test]
    fn a_burst_does_not_delay_pages_beyond_the_maximum() {
        let pages = [&[(0, 2); 1000][..], &[(252, 3)]].concat();
        assert_eq!(waits(25, &pages)[999..], [250, 0]);
    }
}
