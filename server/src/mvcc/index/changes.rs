//! All changes of one key, in order. A clone shares what is old.
//!
//! Most keys have one change, which needs no memory of its own. What is older lies in *runs* that never
//! change: a run that is as long as the one before it is joined with that, so there are few, and a change is
//! copied few times however many follow it.

use std::sync::Arc;

use super::entry::IndexEntry;
use crate::planted;

/// See the head of the file.
#[derive(Clone, Debug)]
pub(super) struct KeyChanges {
    last: IndexEntry,
    /// Each run is longer than the next.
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

    /// The same changes as a list, which must not be empty.
    pub(super) fn of(mut entries: Vec<IndexEntry>) -> KeyChanges {
        let mut changes = KeyChanges::new(*entries.first().expect("a key has a change"));
        if entries.len() > 1 {
            changes.last = entries.pop().expect("there are two");
            changes.older = Some(Arc::new(vec![entries.into()]));
        }
        changes
    }

    /// Adds a change, newer than all others.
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

    /// All changes in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &IndexEntry> {
        self.from(0)
    }

    /// All changes from the request `main` on, in order.
    pub(super) fn from(&self, main: i64) -> impl Iterator<Item = &IndexEntry> {
        let is_older = move |entry: &IndexEntry| entry.revision.main < main;
        let first = self.runs().partition_point(|run| run.last().is_some_and(is_older));
        let runs = self.runs()[first..].iter();
        runs.flat_map(move |run| &run[run.partition_point(is_older)..])
            .chain((!is_older(&self.last)).then_some(&self.last))
    }

    /// The newest change up to the request `main`.
    fn newest_until(&self, main: i64) -> Option<&IndexEntry> {
        // Nearly always the newest of all is wanted.
        if self.last.revision.main <= main {
            return Some(&self.last);
        }
        let is_in = |entry: &IndexEntry| entry.revision.main <= main;
        let run = self.runs().iter().rfind(|run| run.first().is_some_and(is_in))?;
        run[..run.partition_point(is_in)].last()
    }

    /// The key as of the request `main`, when it exists then.
    pub(super) fn alive_at(&self, main: i64) -> Option<IndexEntry> {
        self.newest_until(main).copied().filter(|entry| !entry.is_tombstone())
    }

    /// The newest revision at which the key appeared or went.
    pub(super) fn turned(&self) -> i64 {
        let last = &self.last;
        if last.is_tombstone() { last.revision.main } else { last.create_revision }
    }

    /// The lowest revision at which a compaction may find something to drop.
    pub(super) fn due(&self) -> i64 {
        let mut changes = self.runs().iter().flat_map(|run| run.iter()).chain([&self.last]);
        let first = changes.next().expect("a key has a change");
        let own = if first.is_tombstone() { first.revision.main + 1 } else { i64::MAX };
        changes.next().map_or(own, |second| own.min(second.revision.main))
    }

    /// Drops what compaction at `revision` makes unreachable, and hands it over. False when nothing is left.
    ///
    /// Of each key stays everything from `revision` on and, when nothing stands at `revision` itself, the
    /// newest change below it unless that is a tombstone.
    ///
    /// # Source
    /// etcd since #18274: a tombstone at exactly the compact revision stays, a watcher may start there.
    pub(super) fn compact(&mut self, revision: i64, gone: &mut Vec<IndexEntry>) -> bool {
        let (drop_tombstone_at, drop_changed) = (planted!("R10"), planted!("M17"));
        let mut entries: Vec<IndexEntry> = self.iter().copied().collect();
        let mut first = entries.partition_point(|entry| entry.revision.main < revision);
        let at = entries.get(first).is_some_and(|entry| entry.revision.main == revision);
        if at && drop_tombstone_at && entries[first].is_tombstone() {
            first += 1;
        } else if !at
            && first > 0
            && !entries[first - 1].is_tombstone()
            && (!drop_changed || first == entries.len())
        {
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
