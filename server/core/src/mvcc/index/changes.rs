//! The revision history of one key, with structural sharing between clones.
//!
//! Most keys have one change, which is stored inline. Older changes are kept in immutable *runs*. A run is merged with
//! the previous one when it reaches that one's length, so the number of runs and of copies per change is logarithmic.

use std::sync::Arc;

use super::entry::IndexEntry;
use crate::planted;

/// The changes of one key, in revision order.
#[derive(Clone, Debug)]
pub(super) struct KeyChanges {
    last: IndexEntry,
    /// All changes before `last`. Each run is longer than the next.
    older: Option<Arc<Vec<Run>>>,
}

type Run = Arc<[IndexEntry]>;

impl KeyChanges {
    pub(super) fn new(first: IndexEntry) -> KeyChanges {
        if cfg!(any(debug_assertions, madsim)) {
            first.check_follows(None);
        }
        KeyChanges { last: first, older: None }
    }

    /// Builds the history from a non-empty list in revision order.
    pub(super) fn of(mut entries: Vec<IndexEntry>) -> KeyChanges {
        let mut changes = KeyChanges::new(*entries.first().expect("a key has at least one change"));
        if entries.len() > 1 {
            changes.last = entries.pop().expect("the list has at least two entries");
            changes.older = Some(Arc::new(vec![entries.into()]));
        }
        changes
    }

    /// Appends a change, which must be newer than all others.
    pub(super) fn push(&mut self, entry: IndexEntry) {
        if cfg!(any(debug_assertions, madsim)) {
            entry.check_follows(Some(&self.last));
        }
        let runs = self.older.get_or_insert_with(|| Arc::new(Vec::with_capacity(1)));
        let runs = Arc::make_mut(runs);
        let mut run: Run = Arc::new([std::mem::replace(&mut self.last, entry)]);
        while let Some(before) = runs.pop_if(|before| before.len() <= run.len()) {
            run = before.iter().chain(&*run).copied().collect();
        }
        runs.push(run);
    }

    pub(super) fn last(&self) -> &IndexEntry {
        &self.last
    }

    fn runs(&self) -> &[Run] {
        self.older.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Returns all changes, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &IndexEntry> {
        self.from(0)
    }

    /// Returns the changes from revision `main` on, oldest first.
    pub(super) fn from(&self, main: i64) -> impl Iterator<Item = &IndexEntry> {
        let is_older = move |entry: &IndexEntry| entry.revision.main < main;
        let first = self.runs().partition_point(|run| run.last().is_some_and(is_older));
        let runs = self.runs()[first..].iter();
        runs.flat_map(move |run| &run[run.partition_point(is_older)..])
            .chain((!is_older(&self.last)).then_some(&self.last))
    }

    /// Returns the newest change at or below revision `main`.
    fn newest_until(&self, main: i64) -> Option<&IndexEntry> {
        // Fast path: almost all reads want the latest change.
        if self.last.revision.main <= main {
            return Some(&self.last);
        }
        let is_in = |entry: &IndexEntry| entry.revision.main <= main;
        let run = self.runs().iter().rfind(|run| run.first().is_some_and(is_in))?;
        run[..run.partition_point(is_in)].last()
    }

    /// Returns the key's entry as of revision `main`, if the key exists at that revision.
    pub(super) fn alive_at(&self, main: i64) -> Option<IndexEntry> {
        self.newest_until(main).copied().filter(|entry| !entry.is_tombstone())
    }

    /// Returns the last revision at which the key was created or deleted.
    pub(super) fn last_create_or_delete(&self) -> i64 {
        let last = &self.last;
        if last.is_tombstone() { last.revision.main } else { last.create_revision }
    }

    /// Returns the lowest revision at which a compaction may prune one of these changes.
    pub(super) fn compactable_at(&self) -> i64 {
        let mut changes = self.runs().iter().flat_map(|run| run.iter()).chain([&self.last]);
        let first = changes.next().expect("a key has at least one change");
        let own = if first.is_tombstone() { first.revision.main + 1 } else { i64::MAX };
        changes.next().map_or(own, |second| own.min(second.revision.main))
    }

    /// Moves the changes that compaction at `revision` makes unreachable to `gone`. Returns false if none remain.
    ///
    /// All changes from `revision` on are kept. If there is none exactly at `revision`, the newest change below it is
    /// kept too, unless it is a tombstone.
    ///
    /// # Source
    /// etcd since #18274: a tombstone exactly at the compact revision is kept, because a watch may start there.
    pub(super) fn compact(&mut self, revision: i64, gone: &mut Vec<IndexEntry>) -> bool {
        let mut entries: Vec<IndexEntry> = self.iter().copied().collect();
        let mut first = entries.partition_point(|entry| entry.revision.main < revision);
        let at = entries.get(first).is_some_and(|entry| entry.revision.main == revision);
        let keeps_older = !at && first > 0 && !entries[first - 1].is_tombstone();
        // Planted bug: the value at the compact revision is dropped if the key changed later.
        let keeps_older = if planted!("compaction_drops_visible_version") {
            keeps_older && first == entries.len()
        } else {
            keeps_older
        };
        // Planted bug: the tombstone at the compact revision is dropped.
        if planted!("compaction_drops_tombstone") && at && entries[first].is_tombstone() {
            first += 1;
        }
        if keeps_older {
            first -= 1;
        }
        gone.extend(entries.drain(..first));
        if entries.is_empty() {
            return false;
        }
        *self = KeyChanges::of(entries);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::record::Revision;

    #[test]
    fn a_clone_of_many_changes_shares_them_in_few_runs() {
        let entry = |main| IndexEntry {
            revision: Revision { main, sub: 0 },
            create_revision: 1,
            version: main,
            bytes: 1,
            crc: 0,
        };
        let mut changes = KeyChanges::new(entry(1));
        for main in 2..=10_000 {
            changes.push(entry(main));
        }
        assert!(changes.runs().len() <= 14, "{} runs", changes.runs().len());
        assert!(changes.iter().map(|entry| entry.revision.main).eq(1..=10_000));
        assert!(changes.from(9_990).map(|entry| entry.revision.main).eq(9_990..=10_000));
        assert_eq!(changes.alive_at(5_000), Some(entry(5_000)));
    }
}
