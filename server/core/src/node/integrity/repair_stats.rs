//! Repair metrics: how often this process found storage corruption, how it was repaired, and how long that took.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

/// A method of repairing the WAL or the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairMethod {
    /// The store is rebuilt by replaying the WAL from its first entry.
    StateFromLog,
    /// The store is replaced by a peer's snapshot.
    StateFromPeer,
    /// The store is kept, because a second check found it intact.
    StateKept,
    /// The corrupt part of the state file is rewritten from memory while the member runs.
    StateFromMemory,
    /// Individual records are fetched from peers.
    RecordsFromPeer,
    /// The member rejoins the cluster, and starts a new WAL after a peer's snapshot.
    LogFromPeer,
    /// The WAL is truncated up to the flushed index while the member runs.
    LogCut,
}

impl RepairMethod {
    /// All methods, in the order in which metrics list them.
    pub const ALL: [RepairMethod; 7] = [
        RepairMethod::StateFromLog,
        RepairMethod::StateFromPeer,
        RepairMethod::StateKept,
        RepairMethod::StateFromMemory,
        RepairMethod::RecordsFromPeer,
        RepairMethod::LogFromPeer,
        RepairMethod::LogCut,
    ];

    /// Returns the labels for the damaged component and for the repair method, as used in metrics and log lines.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            RepairMethod::StateFromLog => ("state", "log"),
            RepairMethod::StateFromPeer => ("state", "peer"),
            RepairMethod::StateKept => ("state", "second_look"),
            RepairMethod::StateFromMemory => ("state", "memory"),
            RepairMethod::RecordsFromPeer => ("records", "peer"),
            RepairMethod::LogFromPeer => ("log", "peer"),
            RepairMethod::LogCut => ("log", "cut"),
        }
    }
}

/// Statistics for one repair method.
#[derive(Clone, Copy, Debug, Default)]
pub struct RepairStats {
    /// Number of repairs started.
    pub found: u64,
    /// Number of repairs completed.
    pub mended: u64,
    /// Duration of the last completed repair.
    pub took: Duration,
    /// Completion time of the last repair, since the Unix epoch.
    pub whole_at: Duration,
    /// Start time of the repair in progress.
    since: Option<Instant>,
}

/// Repair statistics by method.
#[derive(Debug, Default)]
pub struct Repairs(Mutex<BTreeMap<RepairMethod, RepairStats>>);

impl Repairs {
    /// Records that a repair started at `since`. Corruption found before it completes counts as the same repair.
    pub fn found(&self, means: RepairMethod, since: Instant) {
        let mut tallies = self.0.lock().expect("lock poisoned");
        let tally = tallies.entry(means).or_default();
        if tally.since.is_none() {
            tally.since = Some(since);
            tally.found += 1;
        }
    }

    /// Returns the method of a repair in progress, if any.
    pub(crate) fn under_way(&self) -> Option<RepairMethod> {
        RepairMethod::ALL.into_iter().find(|means| self.tally(*means).since.is_some())
    }

    /// Completes the repair of kind `means`, if one is in progress, and returns its duration.
    pub(crate) fn whole(
        &self,
        means: RepairMethod,
        now: Instant,
        wall: SystemTime,
    ) -> Option<Duration> {
        let mut tallies = self.0.lock().expect("lock poisoned");
        let tally = tallies.get_mut(&means)?;
        tally.took = now.saturating_duration_since(tally.since.take()?);
        tally.whole_at = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        tally.mended += 1;
        Some(tally.took)
    }

    /// Returns the statistics for the repair method `means`.
    pub fn tally(&self, means: RepairMethod) -> RepairStats {
        self.0.lock().expect("lock poisoned").get(&means).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary start time")]
    fn a_repair_lasts_from_the_first_finding_and_ends_once() {
        let (repairs, start) = (Repairs::default(), Instant::now());
        let secs = Duration::from_secs;
        let wall = SystemTime::UNIX_EPOCH + secs(77);
        repairs.found(RepairMethod::LogCut, start);
        repairs.found(RepairMethod::LogCut, start + secs(1));
        assert_eq!(repairs.whole(RepairMethod::StateFromMemory, start + secs(2), wall), None);
        assert_eq!(repairs.under_way(), Some(RepairMethod::LogCut));
        assert_eq!(repairs.whole(RepairMethod::LogCut, start + secs(3), wall), Some(secs(3)));
        assert_eq!(repairs.whole(RepairMethod::LogCut, start + secs(4), wall + secs(1)), None);
        assert_eq!(repairs.under_way(), None);
        let RepairStats { found, mended, took, whole_at, .. } = repairs.tally(RepairMethod::LogCut);
        assert_eq!((found, mended, took, whole_at), (1, 1, secs(3), secs(77)));
    }
}
