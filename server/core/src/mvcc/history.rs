//! Reads past events from the store, for watchers that have fallen behind.

use std::ops::Bound;

use super::event::{Changes, Event, EventKind};
use super::index::IndexEntry;
use super::range::View;
use super::record::{Record, Revision};
use super::scan_check::GapCheck;
use super::{ApplyResult, Store, StoreError};
use crate::command::{KeyValue, Rejected};
use crate::limits::{RESPONSE_BYTES_MAX, SCAN_BYTES_MAX};

/// The result of one history scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The matching events, grouped by revision.
    pub changes: Vec<Changes>,
    /// The revision to resume from. All earlier revisions have been scanned.
    pub next: i64,
    /// Whether the scan found nothing because the events of revision `next` exceed [`RESPONSE_BYTES_MAX`].
    pub is_blocked: bool,
}

/// The watchers served by a history scan. They filter its events and limit its size.
pub trait HistorySink {
    /// Offers a change with `bytes` of key and value. Returns whether any watcher accepts it.
    fn take(&mut self, revision: i64, key: &[u8], bytes: usize) -> bool;

    /// Returns whether a watcher of `key` wants `prev_kv`.
    fn wants_previous(&self, _key: &[u8]) -> bool {
        true
    }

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
    pub(crate) fn events_of_key(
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
                return gathered.until(self, main);
            }
            let record = self.record(entry)?;
            readers.take(main, key, key.len() + record.value.len());
            if !gathered.add(self, main, record, readers.wants_previous(key)) {
                return gathered.until(self, main);
            }
        }
        gathered.until(self, from.max(upto + 1))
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
            return gathered.until(self, from);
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
                let wants_previous = readers.wants_previous(&record.key);
                if !gathered.add(self, revision.main, record, wants_previous) {
                    next = Some(revision.main);
                }
            }
            Ok(next.is_none())
        })?;
        if let Some(next) = next {
            return gathered.until(self, next);
        }
        unbroken.end(upto)?;
        gathered.until(self, upto + 1)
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
        self.entry_before(key, version, main).map(|entry| self.kv(&entry)).transpose()
    }

    fn entry_before(&self, key: &[u8], version: i64, main: i64) -> Option<IndexEntry> {
        // The index may still hold compacted changes, which must not be returned.
        let has_none = version == 1 || main <= self.state.compact_revision;
        if has_none { None } else { self.index.before(key, main) }
    }
}

/// An event, and where its previous value is.
type ScannedEvent = (Event, Option<IndexEntry>);

/// The events of a scan. Their previous values are read last, once it is known that they fit in memory.
#[derive(Default)]
struct EventBuffer {
    changes: Vec<(i64, Vec<ScannedEvent>)>,
    bytes: usize,
    /// The part of `bytes` that belongs to the last revision.
    last_bytes: usize,
    has_dropped: bool,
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

    /// Adds the event of a record. Returns `false`, and drops the whole revision, if that is too large for a response.
    fn add(&mut self, view: &View<'_>, main: i64, record: Record, wants_previous: bool) -> bool {
        if self.starts(main) {
            self.changes.push((main, Vec::new()));
            self.last_bytes = 0;
        }
        let before = wants_previous.then(|| view.entry_before(&record.key, record.version, main));
        let kind = if record.is_tombstone() { EventKind::Delete } else { EventKind::Put };
        let (event, before) =
            (Event { kind, kv: record.into_kv(main), prev_kv: None }, before.flatten());
        let bytes = event.held_bytes() + before.map_or(0, |entry| entry.bytes as usize);
        (self.bytes, self.last_bytes) = (self.bytes + bytes, self.last_bytes + bytes);
        let (_, events) = self.changes.last_mut().expect("the list has an entry for this revision");
        events.push((event, before));
        self.has_dropped = self.last_bytes > RESPONSE_BYTES_MAX;
        if self.has_dropped {
            self.changes.pop();
        }
        !self.has_dropped
    }

    fn until(self, view: &View<'_>, next: i64) -> Result<History, StoreError> {
        let complete = |(event, before): ScannedEvent| {
            Ok(Event { prev_kv: before.map(|entry| view.kv(&entry)).transpose()?, ..event })
        };
        let mut changes = Vec::with_capacity(self.changes.len());
        for (revision, events) in self.changes {
            changes.push((
                revision,
                events.into_iter().map(complete).collect::<Result<_, StoreError>>()?,
            ));
        }
        Ok(History { is_blocked: self.has_dropped && changes.is_empty(), changes, next })
    }
}
