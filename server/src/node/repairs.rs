//! What a process has found damaged, by which means it mends the damage, and when the member was whole again.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

/// How a log or a state is mended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Means {
    /// The log is applied again from its first entry.
    StateFromLog,
    /// Another member has sent its state.
    StateFromPeer,
    /// The member's own state was whole at a second look.
    StateKept,
    /// The state's file is written anew while the member runs.
    StateFromMemory,
    /// Other members have sent single records.
    RecordsFromPeer,
    /// The cluster has taken the member in anew, and a new log begins behind the state of a peer.
    LogFromPeer,
    /// The log is cut behind the durable state while the member runs.
    LogCut,
}

impl Means {
    /// Every means, in the order of the metrics.
    pub const ALL: [Means; 7] = [
        Means::StateFromLog,
        Means::StateFromPeer,
        Means::StateKept,
        Means::StateFromMemory,
        Means::RecordsFromPeer,
        Means::LogFromPeer,
        Means::LogCut,
    ];

    /// The damaged part and the means, as metrics and log lines name them.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Means::StateFromLog => ("state", "log"),
            Means::StateFromPeer => ("state", "peer"),
            Means::StateKept => ("state", "second_look"),
            Means::StateFromMemory => ("state", "memory"),
            Means::RecordsFromPeer => ("records", "peer"),
            Means::LogFromPeer => ("log", "peer"),
            Means::LogCut => ("log", "cut"),
        }
    }
}

/// The repairs by one means.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// How many have begun.
    pub found: u64,
    /// How many have ended.
    pub mended: u64,
    /// How long the last repair took.
    pub took: Duration,
    /// When the last repair ended, since 1970.
    pub whole_at: Duration,
    /// When the repair began that is under way.
    since: Option<Instant>,
}

/// See the head of the file.
#[derive(Debug, Default)]
pub struct Repairs(Mutex<BTreeMap<Means, Tally>>);

impl Repairs {
    /// A repair began at `since`. Damage that is found again before the end belongs to the same repair.
    pub(crate) fn found(&self, means: Means, since: Instant) {
        let mut tallies = self.0.lock().expect("no holder panics");
        let tally = tallies.entry(means).or_default();
        if tally.since.is_none() {
            tally.since = Some(since);
            tally.found += 1;
        }
    }

    /// The means of a repair that has not ended.
    pub(super) fn under_way(&self) -> Option<Means> {
        Means::ALL.into_iter().find(|means| self.tally(*means).since.is_some())
    }

    /// Ends the repair by this means, if one is under way, and says how long the repair took.
    pub(super) fn whole(&self, means: Means, now: Instant, wall: SystemTime) -> Option<Duration> {
        let mut tallies = self.0.lock().expect("no holder panics");
        let tally = tallies.get_mut(&means)?;
        tally.took = now.saturating_duration_since(tally.since.take()?);
        tally.whole_at = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        tally.mended += 1;
        Some(tally.took)
    }

    /// The repairs by this means so far.
    pub fn tally(&self, means: Means) -> Tally {
        self.0.lock().expect("no holder panics").get(&means).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    fn a_repair_lasts_from_the_first_finding_and_ends_once() {
        let (repairs, start) = (Repairs::default(), Instant::now());
        let secs = Duration::from_secs;
        let wall = SystemTime::UNIX_EPOCH + secs(77);
        repairs.found(Means::LogCut, start);
        repairs.found(Means::LogCut, start + secs(1));
        assert_eq!(repairs.whole(Means::StateFromMemory, start + secs(2), wall), None);
        assert_eq!(repairs.under_way(), Some(Means::LogCut));
        assert_eq!(repairs.whole(Means::LogCut, start + secs(3), wall), Some(secs(3)));
        assert_eq!(repairs.whole(Means::LogCut, start + secs(4), wall + secs(1)), None);
        assert_eq!(repairs.under_way(), None);
        let Tally { found, mended, took, whole_at, .. } = repairs.tally(Means::LogCut);
        assert_eq!((found, mended, took, whole_at), (1, 1, secs(3), secs(77)));
    }
}
