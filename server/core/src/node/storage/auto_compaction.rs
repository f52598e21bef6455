//! Auto-compaction: the leader compacts the key history by age or by number of revisions.
//!
//! # Source
//! etcd `api/v3compactor`: the intervals, and the sampling of past revisions.

use std::collections::VecDeque;
use std::time::Duration;

use crate::command::CompactRequest;
use crate::config::Retention;
use crate::node::{Fatal, Handle};

/// Compaction interval in revision mode.
const REVISION_MODE_INTERVAL: Duration = Duration::from_mins(5);
/// Maximum compaction interval in periodic mode. The revision is sampled ten times per interval.
const PERIODIC_INTERVAL_MAX: Duration = Duration::from_hours(1);

/// Runs auto-compaction until the member stops.
///
/// # Errors
/// None.
pub async fn run(node: Handle) -> Result<(), Fatal> {
    let clock = node.platform().clock.clone();
    let retention = node.config().retention.filter(|_| node.config().kind().rules().serves_keys);
    let Some(retention) = retention else { return std::future::pending().await };
    let mut history = History::new(retention);
    loop {
        clock.sleep(history.pause).await;
        let leads = node.status().leader == node.identity().member_id;
        if let Some(revision) = history.due(node.store().revision(), leads) {
            let done = node.propose(CompactRequest { revision, physical: false }).await;
            if matches!(done, Ok(Ok(_))) {
                tracing::info!(revision, "completed auto-compaction");
                history.compacted = revision;
            }
        }
    }
}

/// Samples of past revisions, from which the compaction revision is chosen.
struct History {
    retention: Retention,
    pause: Duration,
    /// The sampled revisions, oldest first.
    seen: VecDeque<i64>,
    /// Samples since the last periodic compaction. The next is due after ten.
    samples: usize,
    compacted: i64,
}

impl History {
    fn new(retention: Retention) -> History {
        let pause = match retention {
            Retention::Time(kept) => kept.min(PERIODIC_INTERVAL_MAX) / 10,
            Retention::Revisions(_) => REVISION_MODE_INTERVAL,
        };
        History { retention, pause, seen: VecDeque::new(), samples: 0, compacted: 0 }
    }

    /// Samples `revision`, and returns the revision to compact to if a compaction is due.
    fn due(&mut self, revision: i64, leads: bool) -> Option<i64> {
        let due = match self.retention {
            Retention::Revisions(kept) => revision - kept,
            Retention::Time(kept) => {
                let kept_samples = (kept.as_nanos() / self.pause.as_nanos().max(1)) as usize;
                self.seen.push_back(revision);
                self.samples += 1;
                if self.seen.len() <= kept_samples || self.samples < 10 {
                    return None;
                }
                while self.seen.len() > kept_samples + 1 {
                    self.seen.pop_front();
                }
                self.samples = 0;
                *self.seen.front()?
            }
        };
        (leads && due > self.compacted.max(0)).then_some(due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revision_mode_keeps_the_configured_count() {
        let mut history = History::new(Retention::Revisions(100));
        assert_eq!(history.due(90, true), None);
        assert_eq!(history.due(350, false), None, "another member leads");
        assert_eq!(history.due(350, true), Some(250));
        history.compacted = 250;
        assert_eq!(history.due(350, true), None);
    }

    #[test]
    fn periodic_mode_keeps_the_configured_duration() {
        let mut history = History::new(Retention::Time(Duration::from_hours(2)));
        assert_eq!(history.pause, Duration::from_mins(6));
        // One new revision per sample. Every hour, compact to the revision of two hours earlier.
        let due: Vec<(i64, i64)> =
            (1..=45).filter_map(|look| Some((look, history.due(look, true)?))).collect();
        assert_eq!(due, [(21, 1), (31, 11), (41, 21)]);
    }
}
