//! When each lease runs out. Finding the leases that are due costs nothing for the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// When a lease runs out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    /// The entry that granted the lease: an id may come again.
    pub(super) granted: u64,
    pub(super) at: Instant,
}

/// See the head of the file.
///
/// Invariant: both fields say the same.
#[derive(Default)]
pub(super) struct Ends {
    by_id: BTreeMap<i64, End>,
    by_time: BTreeSet<(Instant, i64)>,
}

impl Ends {
    pub(super) fn get(&self, id: i64) -> Option<End> {
        self.by_id.get(&id).copied()
    }

    pub(super) fn set(&mut self, id: i64, end: End) {
        if let Some(before) = self.by_id.insert(id, end) {
            self.by_time.remove(&(before.at, id));
        }
        self.by_time.insert((end.at, id));
        if cfg!(any(debug_assertions, madsim)) {
            assert_eq!(self.by_id.len(), self.by_time.len(), "ends by id and by time");
        }
    }

    pub(super) fn remove(&mut self, id: i64) {
        if let Some(before) = self.by_id.remove(&id) {
            self.by_time.remove(&(before.at, id));
        }
    }

    /// All leases, by their ids.
    pub(super) fn all(&self) -> impl Iterator<Item = (i64, End)> {
        self.by_id.iter().map(|(id, end)| (*id, *end))
    }

    /// The leases that have run out by `now`, the earliest first.
    pub(super) fn due(&self, now: Instant) -> impl Iterator<Item = (i64, End)> {
        self.by_time.range(..=(now, i64::MAX)).map(|(_, id)| (*id, self.by_id[id]))
    }

    /// Every lease ends so much later.
    pub(super) fn put_off(&mut self, by: Duration) {
        self.by_id.values_mut().for_each(|end| end.at += by);
        self.by_time = self.by_time.iter().map(|(at, id)| (*at + by, *id)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any instant does as a beginning")]
    fn a_lease_is_due_by_its_last_end() {
        let (mut ends, begin) = (Ends::default(), Instant::now());
        let after = |seconds| begin + Duration::from_secs(seconds);
        let due = |ends: &Ends, now| ends.due(after(now)).map(|(id, _)| id).collect::<Vec<_>>();
        for (id, seconds) in [(1, 2), (2, 5), (3, 4), (4, 1), (1, 9)] {
            ends.set(id, End { granted: 1, at: after(seconds) });
        }
        ends.remove(4);
        assert_eq!(due(&ends, 5), [3, 2]);
        ends.put_off(Duration::from_secs(1));
        assert_eq!(due(&ends, 5), [3]);
        ends.set(3, End { granted: 2, at: after(11) });
        assert_eq!(due(&ends, 10), [2, 1]);
    }
}
