//! The changes of the last revisions: who missed only these need not read the store.

use std::collections::VecDeque;

use super::shared::{SharedChanges, SharedEvent};

/// Whole revisions, one after the other, as many as fit.
#[derive(Debug, Default)]
pub(crate) struct Recent {
    changes: VecDeque<SharedChanges>,
    bytes: usize,
}

impl Recent {
    /// Adds the next revision; the oldest go when there are more than `bytes_max` bytes.
    pub(crate) fn push(&mut self, changes: SharedChanges, bytes_max: usize) {
        self.bytes += bytes(&changes);
        self.changes.push_back(changes);
        while self.bytes > bytes_max {
            let Some(oldest) = self.changes.pop_front() else { break };
            self.bytes -= bytes(&oldest);
        }
    }

    /// Everything from a revision on, if all of that is here.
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
    use crate::watch::Sharing;

    fn changes(revision: i64, value_bytes: usize) -> SharedChanges {
        let value = Bytes::from(vec![0; value_bytes]);
        let kv = KeyValue { value, mod_revision: revision, ..KeyValue::default() };
        let event = Event { kind: EventKind::Put, kv, prev_kv: None };
        (revision, vec![Sharing::default().share(event, 1)])
    }

    #[test]
    fn the_oldest_revisions_go_when_there_is_too_much() {
        let mut recent = Recent::default();
        assert!(recent.from(1).is_none());
        for revision in 5..9 {
            recent.push(changes(revision, 1000), 3000);
        }
        assert!(recent.from(6).is_none(), "gone");
        let from = |revision| recent.from(revision).unwrap().map(|(revision, _)| *revision);
        assert!(from(7).eq([7, 8]));
        assert_eq!(from(9).count(), 0, "nothing was missed");
        recent.push(changes(9, 10_000), 3000);
        assert!(recent.from(9).is_none(), "larger than all together");
        recent.push(changes(10, 10), 3000);
        assert!(recent.from(10).is_some());
    }
}
