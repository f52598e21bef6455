//! Reads past events from the store, for watchers that have fallen behind.

use std::ops::Bound;

use super::event::{Changes, Event, EventKind};
use super::index::IndexEntry;
use super::range::View;
use super::record::{Record, Revision};
use super::scan_check::GapCheck;
use super::{ApplyResult, Store, StoreError};
use crate::command::{KeyValue, Rejected};
use crate::limits::SCAN_BYTES_MAX;

/// The result of one history scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The matching events, grouped by revision.
    pub changes: Vec<Changes>,
    /// The revision to resume from. All earlier revisions have been scanned.
    pub next: i64,
}

/// The watchers served by a history scan. They filter its events and limit its size.
pub trait HistorySink {
    /// Offers a change with `bytes` of key and value. Returns whether any watcher accepts it.
    fn take(&mut self, revision: i64, key: &[u8], bytes: usize) -> bool;

    /// Returns whether every watcher's buffer is full.
    fn are_full(&self) -> bool;
}

impl Store {
    /// Returns the events in revisions `from..=upto` that `readers` accept. Rejected if `from` is compacted.
    ///
    /// The scan stops early when the readers are full or after about `scan_max` changes of any key, but never within a
    /// revision. Resume from [`History::next`].
    pub fn events(
        &self,
        readers: &mut dyn HistorySink,
        from: i64,
        upto: i64,
        scan_max: usize,
    ) -> ApplyResult<History> {
        self.history(from, upto, |view, upto| view.events(readers, from, upto, scan_max))
    }

    /// Like [`Store::events`] for a single key, but visits only that key's changes.
    pub fn events_of_key(
        &self,
        key: &[u8],
        readers: &mut dyn HistorySink,
        from: i64,
        upto: i64,
        scan_max: usize,
    ) -> ApplyResult<History> {
        self.history(from, upto, |view, upto| {
            view.events_of_key(key, readers, from, upto, scan_max)
        })
    }

    /// Rejects a compacted `from`, clamps `upto` to the current revision, and calls `read`.
    fn history(
        &self,
        from: i64,
        upto: i64,
        read: impl FnOnce(&View<'_>, i64) -> Result<History, StoreError>,
    ) -> ApplyResult<History> {
        self.read(|view| {
            if from < view.state.compact_revision {
                return Ok(Err(Rejected::Compacted));
            }
            read(view, upto.min(view.revision)).map(Ok)
        })
    }
}

impl View<'_> {
    fn events_of_key(
        &self,
        key: &[u8],
        readers: &mut dyn HistorySink,
        from: i64,
        upto: i64,
        scan_max: usize,
    ) -> Result<History, StoreError> {
        let mut gathered = EventBuffer::default();
        for (seen, entry) in self.index.changes(key, from).enumerate() {
            let main = entry.revision.main;
            if main > upto {
                break;
            }
            let is_enough = seen >= scan_max || gathered.is_full() || readers.are_full();
            if is_enough && gathered.starts(main) {
                return Ok(gathered.until(main));
            }
            let record = self.record(entry)?;
            readers.take(main, key, key.len() + record.value.len());
            gathered.add(main, self.event(entry.revision, record)?);
        }
        Ok(gathered.until(from.max(upto + 1)))
    }

    fn events(
        &self,
        readers: &mut dyn HistorySink,
        from: i64,
        upto: i64,
        scan_max: usize,
    ) -> Result<History, StoreError> {
        let mut gathered = EventBuffer::default();
        if upto < from {
            return Ok(gathered.until(from));
        }
        let first = Revision { main: from, sub: 0 };
        let last = Revision { main: upto, sub: u32::MAX };
        let (mut previous, mut seen, mut next) = (None, 0, None);
        let mut unbroken = GapCheck::begin(self.index, from.max(self.state.compact_revision + 1));
        let range = (Bound::Included(first), Bound::Included(last));
        self.records.scan(range, &mut |revision, sealed| {
            let is_enough = seen >= scan_max || gathered.is_full() || readers.are_full();
            if is_enough && previous != Some(revision.main) {
                next = Some(revision.main);
                return Ok(false);
            }
            seen += 1;
            previous = Some(revision.main);
            unbroken.meet(revision)?;
            let record = Record::open(revision, sealed)?;
            // The file may still contain compacted records at the compact revision, so check the index.
            let bytes = record.key.len() + record.value.len();
            if readers.take(revision.main, &record.key, bytes)
                && self.index.holds(&record.key, revision)
            {
                gathered.add(revision.main, self.event(revision, record)?);
            }
            Ok(true)
        })?;
        if let Some(next) = next {
            return Ok(gathered.until(next));
        }
        unbroken.end(upto)?;
        Ok(gathered.until(upto + 1))
    }

    /// Returns the `prev_kv` of the event at revision `main` that gave `key` this `version`.
    ///
    /// # Source
    /// etcd `v3rpc/watch.go`: a newly created key has no previous value. Otherwise it is the value at the previous
    /// revision, even if the request changed the key twice.
    pub(crate) fn kv_before(
        &self,
        key: &[u8],
        version: i64,
        main: i64,
    ) -> Result<Option<KeyValue>, StoreError> {
        // The index may still hold compacted changes, which must not be returned.
        let has_none = version == 1 || main <= self.state.compact_revision;
        let before: Option<IndexEntry> = if has_none { None } else { self.index.before(key, main) };
        before.map(|entry| self.kv(&entry)).transpose()
    }

    fn event(&self, revision: Revision, record: Record) -> Result<Event, StoreError> {
        let prev_kv = self.kv_before(&record.key, record.version, revision.main)?;
        let kind = if record.is_tombstone() { EventKind::Delete } else { EventKind::Put };
        Ok(Event { kind, kv: record.into_kv(revision.main), prev_kv })
    }
}

#[derive(Default)]
struct EventBuffer {
    changes: Vec<Changes>,
    bytes: usize,
}

impl EventBuffer {
    fn starts(&self, revision: i64) -> bool {
        self.changes.last().is_none_or(|(last, _)| *last != revision)
    }

    fn is_full(&self) -> bool {
        let is_full = self.bytes >= crate::threshold!(SCAN_BYTES_MAX, 256);
        crate::at_limit!("SCAN_BYTES_MAX", is_full);
        is_full
    }

    fn add(&mut self, revision: i64, event: Event) {
        self.bytes += event.kv.value.len();
        if self.starts(revision) {
            self.changes.push((revision, Vec::new()));
        }
        let (_, events) = self.changes.last_mut().expect("the list has an entry for this revision");
        events.push(event);
    }

    fn until(self, next: i64) -> History {
        History { changes: self.changes, next }
    }
}
