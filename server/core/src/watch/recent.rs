//! A cache of the most recent revisions, so that slightly lagging watchers need not read the store.

use std::collections::VecDeque;

use super::shared::{SharedChanges, SharedEvent};

/// Consecutive, complete revisions, up to a byte limit.
#[derive(Debug, Default)]
pub(crate) struct RecentChanges {
    changes: VecDeque<SharedChanges>,
    bytes: usize,
}

impl RecentChanges {
    /// Appends the next revision, then evicts the oldest ones until at most `bytes_max` bytes remain.
    pub(crate) fn push(&mut self, changes: SharedChanges, bytes_max: usize) {
        self.bytes += bytes(&changes);
        self.changes.push_back(changes);
        crate::at_limit!("bound-watch-recent-bytes", self.bytes > bytes_max);
        while self.bytes > bytes_max {
            let Some(oldest) = self.changes.pop_front() else { break };
            self.bytes -= bytes(&oldest);
        }
    }

    /// Returns all changes from `revision` on, or `None` if some of them are not cached.
    pub(crate) fn from(&self, revision: i64) -> Option<impl Iterator<Item = &SharedChanges>> {
        let (first, _) = self.changes.front()?;
        let missed = usize::try_from(revision - first).ok()?;
        Some(self.changes.range(missed.min(self.changes.len())..))
    }
}

fn bytes((_, events): &SharedChanges) -> usize {
    events.iter().map(SharedEvent::held_bytes).sum()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::command::KeyValue;
    use crate::mvcc::{Event, EventKind};
    use crate::watch::EventIds;

    fn changes(revision: i64, value_bytes: usize) -> SharedChanges {
        let value = Bytes::from(vec![0; value_bytes]);
        let kv = KeyValue { value, mod_revision: revision, ..KeyValue::default() };
        let event = Event { kind: EventKind::Put, kv, prev_kv: None };
        (revision, vec![EventIds::default().share(event, 1)])
    }

    #[test]
    fn oldest_revisions_are_evicted_above_the_limit() {
        let mut recent = RecentChanges::default();
        assert!(recent.from(1).is_none());
        for revision in 5..9 {
            recent.push(changes(revision, 1000), 3000);
        }
        assert!(recent.from(6).is_none(), "revision 6 was evicted");
        let from = |revision| recent.from(revision).unwrap().map(|(revision, _)| *revision);
        assert!(from(7).eq([7, 8]));
        assert_eq!(from(9).count(), 0, "a caught-up watcher has no changes to read");
        recent.push(changes(9, 10_000), 3000);
        assert!(recent.from(9).is_none(), "a revision larger than the cache is not kept");
        recent.push(changes(10, 10), 3000);
        assert!(recent.from(10).is_some());
    }
}
