//! Lease deadlines, indexed so that finding the expired leases does not visit the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The deadline of one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Deadline {
    /// The log index of the grant, which distinguishes leases that reuse an id.
    pub(super) granted: u64,
    pub(super) at: Instant,
}

/// The deadlines of all leases.
///
/// Invariant: both indexes hold the same deadlines.
#[derive(Default)]
pub(super) struct Deadlines {
    by_id: BTreeMap<i64, Deadline>,
    by_time: BTreeSet<(Instant, i64)>,
}

impl Deadlines {
    pub(super) fn get(&self, id: i64) -> Option<Deadline> {
        self.by_id.get(&id).copied()
    }

    pub(super) fn set(&mut self, id: i64, end: Deadline) {
        if let Some(before) = self.by_id.insert(id, end) {
            self.by_time.remove(&(before.at, id));
        }
        self.by_time.insert((end.at, id));
        if cfg!(any(debug_assertions, madsim)) {
            assert_eq!(self.by_id.len(), self.by_time.len(), "the deadline indexes must agree");
        }
    }

    pub(super) fn remove(&mut self, id: i64) {
        if let Some(before) = self.by_id.remove(&id) {
            self.by_time.remove(&(before.at, id));
        }
    }

    /// Returns all deadlines, ordered by lease id.
    pub(super) fn all(&self) -> impl Iterator<Item = (i64, Deadline)> {
        self.by_id.iter().map(|(id, end)| (*id, *end))
    }

    /// Returns the leases that have expired by `now`, earliest first.
    pub(super) fn due(&self, now: Instant) -> impl Iterator<Item = (i64, Deadline)> {
        self.by_time.range(..=(now, i64::MAX)).map(|(_, id)| (*id, self.by_id[id]))
    }

    /// Extends every deadline by `by`.
    pub(super) fn extend_all(&mut self, by: Duration) {
        self.by_id.values_mut().for_each(|end| end.at += by);
        self.by_time = self.by_time.iter().map(|(at, id)| (*at + by, *id)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary start time")]
    fn a_lease_is_due_by_its_last_end() {
        let (mut deadlines, begin) = (Deadlines::default(), Instant::now());
        let after = |seconds| begin + Duration::from_secs(seconds);
        let due = |deadlines: &Deadlines, now| {
            deadlines.due(after(now)).map(|(id, _)| id).collect::<Vec<_>>()
        };
        for (id, seconds) in [(1, 2), (2, 5), (3, 4), (4, 1), (1, 9)] {
            deadlines.set(id, Deadline { granted: 1, at: after(seconds) });
        }
        deadlines.remove(4);
        assert_eq!(due(&deadlines, 5), [3, 2]);
        deadlines.extend_all(Duration::from_secs(1));
        assert_eq!(due(&deadlines, 5), [3]);
        deadlines.set(3, Deadline { granted: 2, at: after(11) });
        assert_eq!(due(&deadlines, 10), [2, 1]);
    }
}
