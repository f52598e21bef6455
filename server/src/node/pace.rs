//! While clients write, the pages of lists get a share of the processors, and no more (docs/decisions/0035).
//!
//! Clients that list without a pause would fill every core. A write passes several threads, and would wait for a core at
//! each of them. So a page that was read leaves in its *turn*, and its client asks for the next page that much later. A
//! turn is as long as the share needs to pay for the reading.

use std::time::{Duration, Instant};

/// Pages take turns for so long after a new revision was seen.
const WRITES_COUNT_FOR: Duration = Duration::from_secs(1);
/// A reading counts for no more than this. A longer one has probably waited for the disk.
const READING_MAX: Duration = Duration::from_millis(10);
/// No page waits longer.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// See the head of the file.
pub(crate) struct Pace {
    /// The share, in hundredths of one core. Nothing when pages may take all cores.
    share: Option<u32>,
    /// The newest revision that was seen.
    revision: i64,
    /// Pages take turns until then.
    until: Instant,
    /// The end of the last turn.
    free_at: Instant,
}

impl Pace {
    /// For so many percent of so many cores, and a store that stands at `revision`.
    pub(crate) fn new(percent: usize, cores: usize, revision: i64, now: Instant) -> Pace {
        let share = (percent < 100).then_some((percent * cores) as u32);
        Pace { share, revision, until: now, free_at: now }
    }

    /// How long a page waits whose reading `took` so long. The store stands at `revision`.
    pub(crate) fn wait(&mut self, took: Duration, revision: i64, now: Instant) -> Duration {
        if revision > self.revision {
            (self.revision, self.until) = (revision, now + WRITES_COUNT_FOR);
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

    /// How long pages wait (ms) on two cores. Each was read in 1 ms, and is done at a time (ms) and a revision.
    #[expect(clippy::disallowed_methods, reason = "any instant does as a beginning")]
    fn waits(percent: usize, pages: &[(u32, i64)]) -> Vec<u128> {
        let (begin, ms) = (Instant::now(), Duration::from_millis(1));
        let mut pace = Pace::new(percent, 2, 1, begin);
        let wait = |&(at, revision)| pace.wait(ms, revision, begin + ms * at).as_millis();
        pages.iter().map(wait).collect()
    }

    #[test]
    fn pages_beyond_the_share_take_turns() {
        assert_eq!(waits(25, &[(0, 2); 3]), [0, 2, 4]);
        assert_eq!(waits(25, &[(0, 2), (2, 3), (4, 4)]), [0; 3], "these stay within the share");
        assert_eq!(waits(100, &[(0, 2); 3]), [0; 3]);
    }

    #[test]
    fn no_page_waits_while_nobody_writes() {
        assert_eq!(waits(25, &[(0, 1); 3]), [0; 3]);
        assert_eq!(waits(25, &[(0, 2), (999, 2), (999, 2), (1000, 2)]), [0, 0, 2, 0]);
    }

    #[test]
    fn a_crowd_leaves_no_debt_beyond_the_longest_wait() {
        let pages = [&[(0, 2); 1000][..], &[(252, 3)]].concat();
        assert_eq!(waits(25, &pages)[999..], [250, 0]);
    }
}
