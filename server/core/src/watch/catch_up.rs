//! Catches up unsynced watchers, from the hub's cache of recent revisions or from the store.
//!
//! The store is read without holding the hub's lock: [`Hub::turn`] plans the reads, [`PendingReads::read`] performs them,
//! and [`Hub::found`] delivers the events to the watchers that still exist.

use super::hub::Hub;
use super::message::WatchBody;
use super::shared::{SharedChanges, SharedEvent};
use super::synced::WatcherKey;
use super::watcher::Watcher;
use crate::command::KeyRange;
use crate::limits::WatchLimits;
use crate::mvcc::{Event, History, HistorySink, Store, StoreError};
use crate::{planted, probe};

/// The byte limit for one batch of store reads is the limit for all outboxes together, divided by this number.
const READ_PARTS: usize = 8;

/// The history that must be read from the store to catch up some unsynced watchers.
#[derive(Debug)]
pub struct PendingReads {
    watchers: Vec<LaggingWatcher>,
    upto: i64,
    scan_changes: usize,
    /// Byte limit of one batch of reads.
    read_bytes: usize,
}

/// An unsynced watcher that needs history from the store.
#[derive(Debug)]
struct LaggingWatcher {
    name: WatcherKey,
    /// The watcher's serial number, to detect that its watch id was reused.
    number: u64,
    range: KeyRange,
    wants_previous: bool,
    next: i64,
    /// Bytes of events that its stream can accept.
    free_bytes: usize,
}

/// Watchers served by one history scan, sorted by their next revision.
struct ScanGroup<'b> {
    watchers: &'b [LaggingWatcher],
    /// Remaining byte capacity of each active watcher. A watcher becomes active when the scan reaches its revision.
    free_bytes: Vec<usize>,
    /// Number of active watchers with capacity left.
    not_full: usize,
}

impl<'b> ScanGroup<'b> {
    /// Creates the group with the first watcher already active.
    fn new(watchers: &'b [LaggingWatcher]) -> ScanGroup<'b> {
        let mut group = ScanGroup { watchers, free_bytes: Vec::new(), not_full: 0 };
        group.begin(watchers.first().map_or(0, |first| first.next));
        group
    }

    fn begin(&mut self, revision: i64) {
        let begun = self.free_bytes.len();
        let begin = self.watchers[begun..].iter().take_while(|behind| behind.next <= revision);
        self.free_bytes.extend(begin.map(|behind| behind.free_bytes.max(1)));
        self.not_full += self.free_bytes.len() - begun;
    }
}

impl HistorySink for ScanGroup<'_> {
    fn take(&mut self, revision: i64, key: &[u8], bytes: usize) -> bool {
        self.begin(revision);
        let mut is_taken = false;
        for (behind, free_bytes) in self.watchers.iter().zip(&mut self.free_bytes) {
            if !behind.range.contains(key) {
                continue;
            }
            is_taken = true;
            if *free_bytes > 0 {
                *free_bytes = free_bytes.saturating_sub(bytes);
                self.not_full -= usize::from(*free_bytes == 0);
            }
        }
        is_taken
    }

    fn wants_previous(&self, key: &[u8]) -> bool {
        let active = &self.watchers[..self.free_bytes.len()];
        active.iter().any(|behind| behind.wants_previous && behind.range.contains(key))
    }

    fn are_full(&self) -> bool {
        if planted!("watch_reads_ignore_capacity") {
            return false;
        }
        self.not_full == 0
    }
}

/// Spans of history read from the store, each with the watchers that need it.
#[derive(Debug)]
pub struct LoadedHistory(Vec<(History, Vec<LaggingWatcher>)>);

impl PendingReads {
    /// Returns whether no watcher needs a store read.
    pub fn is_empty(&self) -> bool {
        self.watchers.is_empty()
    }

    /// Reads a span of history for each watcher until the batch's byte limit is reached. The remaining watchers stay in
    /// `self` for the next call. One scan serves all range watchers whose next revision falls within it.
    pub fn read(&mut self, store: &Store) -> Result<LoadedHistory, StoreError> {
        let PendingReads { watchers, upto, scan_changes, read_bytes } = self;
        let (upto, scan_changes) = (*upto, *scan_changes);
        let (mut found, mut bytes) = (Vec::new(), 0);
        let (mut keys, mut ranges): (Vec<_>, Vec<_>) =
            watchers.drain(..).partition(|behind| behind.range.is_single());
        while bytes < *read_bytes
            && let Some(behind) = keys.pop()
        {
            let (key, next) = (&behind.range.key, behind.next);
            let readers = &mut ScanGroup::new(std::slice::from_ref(&behind));
            let history = store.events_of_key(key, readers, next, upto, scan_changes)?;
            // The revision was compacted in the meantime. The watcher is cancelled on its next turn.
            let Ok(history) = history else { continue };
            bytes += history_bytes(&history);
            found.push((history, vec![behind]));
        }
        ranges.sort_by_key(|behind| behind.next);
        while bytes < *read_bytes
            && let Some(first) = ranges.first()
        {
            let from = first.next;
            let scan = |group| store.events(&mut ScanGroup::new(group), from, upto, scan_changes);
            let (mut scanned, mut group) = (scan(&ranges)?, ranges.len());
            if group > 1 && scanned.as_ref().is_ok_and(|history| history.is_blocked) {
                // The revision may be too large only for some of them.
                (scanned, group) = (scan(&ranges[..1])?, 1);
            }
            let Ok(history) = scanned else {
                probe!("compaction overtook a scan for watchers");
                ranges.remove(0);
                continue;
            };
            crate::at_limit!("bound-watch-scan-changes", history.next <= upto);
            let served =
                ranges.partition_point(|behind| behind.next < history.next).clamp(1, group);
            bytes += history_bytes(&history);
            found.push((history, ranges.drain(..served).collect()));
        }
        watchers.extend(keys.into_iter().chain(ranges));
        if !watchers.is_empty() {
            probe!("watchers wait for the next read of history");
        }
        Ok(LoadedHistory(found))
    }
}

impl Hub {
    /// Returns whether any unsynced watcher's stream can accept more events.
    pub(crate) fn needs_sync(&self) -> bool {
        self.unsynced.iter().any(|name| self.streams[&name.0].has_capacity(&self.limits))
    }

    /// Serves a batch of unsynced watchers from the cache, and returns the store reads that the others in it need.
    ///
    /// History below `compacted` is gone, and so is the `prev_kv` of events at that revision. The cached `prev_kv` must
    /// not be sent: Kubernetes would conclude from it that the watch has missed nothing.
    ///
    /// A watcher that is inside the `gap` of skipped revisions has seen events that were discarded.
    pub fn turn(&mut self, compacted: i64, gap: std::ops::Range<i64>) -> PendingReads {
        let WatchLimits { scan_changes, waiting_bytes, .. } = self.limits;
        let read_bytes = (waiting_bytes / READ_PARTS).max(1);
        let mut missing =
            PendingReads { watchers: Vec::new(), upto: self.revision, scan_changes, read_bytes };
        let turn = self.next_in_turn();
        let share = waiting_bytes.saturating_sub(self.waiting_bytes()) / turn.len().max(1);
        if share == 0 && !turn.is_empty() {
            probe!("watchers are given one response at a time");
        }
        let recent = std::mem::take(&mut self.recent);
        for name in turn {
            let watcher = &self.streams[&name.0].watchers[&name.1];
            let next = watcher.next;
            let compacted =
                if gap.start < next && next < gap.end { compacted.max(gap.end) } else { compacted };
            let has_all = next > compacted && (next > self.lacking || !watcher.request.prev_kv);
            if next < compacted {
                if planted!("compacted_watcher_continues") && next > watcher.request.start_revision
                {
                    self.advance(name, compacted);
                    continue;
                }
                if planted!("compacted_watcher_not_cancelled")
                    && self.unsynced.len() > self.limits.sync_watchers
                {
                    let stream =
                        self.streams.get_mut(&name.0).expect("the watcher's stream is open");
                    stream.push(name.1, self.revision, WatchBody::Compacted(compacted));
                    continue;
                }
                probe!("compaction overtook a watcher");
                let compacted =
                    if planted!("cancel_omits_compact_revision") { 0 } else { compacted };
                self.end(name.0, name.1, WatchBody::Compacted(compacted));
            } else if let Some(changes) = recent.from(next).filter(|_| has_all) {
                probe!("watcher fed from recent changes");
                let end = (self.revision + 1).min(next + scan_changes as i64);
                self.feed(name, changes.take_while(|(revision, _)| *revision < end), end);
            } else {
                probe!("watcher is behind the recent changes");
                let (number, range) = (watcher.number, watcher.request.range.clone());
                let free_bytes = self.streams[&name.0].free_bytes(&self.limits, share);
                let wants_previous = watcher.request.prev_kv;
                let lagging =
                    LaggingWatcher { name, number, range, wants_previous, next, free_bytes };
                missing.watchers.push(lagging);
            }
        }
        self.recent = recent;
        self.check_after_call();
        missing
    }

    /// Delivers history read from the store to the watchers that need it.
    pub fn found(&mut self, found: LoadedHistory) {
        for (history, watchers) in found.0 {
            let mut changes = Vec::with_capacity(history.changes.len());
            for (revision, events) in history.changes {
                let mut shared = Vec::with_capacity(events.len());
                shared.extend(events.into_iter().map(|e| self.sharing.share(e, watchers.len())));
                changes.push((revision, shared));
            }
            self.hand_out(&changes, (history.next, history.is_blocked), &watchers);
        }
        self.check_after_call();
    }

    /// Delivers a span of history that ends before revision `end` to `watchers`. If it `is_blocked` there, they are
    /// cancelled as by a compaction, on which clients read the keys again.
    fn hand_out(
        &mut self,
        changes: &[SharedChanges],
        (end, is_blocked): (i64, bool),
        watchers: &[LaggingWatcher],
    ) {
        for &LaggingWatcher { name, number, next, .. } in watchers {
            let stream = self.streams.get(&name.0);
            let watcher = stream.and_then(|stream| stream.watchers.get(&name.1));
            // The client may have disconnected or cancelled the watcher in the meantime.
            let Some(watcher) = watcher.filter(|watcher| watcher.number == number) else {
                probe!("watcher gone while its history was read");
                continue;
            };
            assert_eq!(watcher.next, next, "watcher {name:?} advanced during the store read");
            if is_blocked {
                self.end(name.0, name.1, WatchBody::Compacted(end + 1));
                continue;
            }
            let told = changes.partition_point(|(revision, _)| *revision < next);
            self.feed(name, changes[told..].iter(), end);
        }
    }

    /// Picks the next batch of unsynced watchers round-robin, skipping those whose stream is full.
    fn next_in_turn(&mut self) -> Vec<WatcherKey> {
        let last = self.last_served;
        let later = |name: &&WatcherKey| last.is_none_or(|last| **name > last);
        let turn: Vec<WatcherKey> = (self.unsynced.iter().filter(later))
            .chain(self.unsynced.iter().filter(|name| !later(name)))
            .copied()
            .filter(|name| self.streams[&name.0].has_capacity(&self.limits))
            .take(self.limits.sync_watchers)
            .collect();
        crate::at_limit!("bound-watch-sync-watchers", turn.len() == self.limits.sync_watchers);
        self.last_served = turn.last().copied();
        turn
    }

    /// Queues changes before revision `end` until the stream is full, batching several revisions per response.
    fn feed<'e>(
        &mut self,
        name: WatcherKey,
        changes: impl Iterator<Item = &'e SharedChanges>,
        end: i64,
    ) {
        let stream = self.streams.get_mut(&name.0).expect("the watcher's stream is open");
        if !stream.may_be_fed(&self.limits) {
            probe!("watch events deferred, stream is full");
            return;
        }
        let mut pending = changes.peekable();
        let next = loop {
            let watcher = &stream.watchers[&name.1];
            let events = take_response(&mut pending, watcher, stream.response_bytes(&self.limits));
            if !events.is_empty() {
                stream.push_events(name.1, self.revision, events, &self.limits);
            }
            match pending.peek() {
                None => break end,
                Some((revision, _)) if !stream.has_capacity(&self.limits) => {
                    probe!("watch stream full in the middle of history");
                    break *revision;
                }
                Some(_) => {}
            }
        };
        self.advance(name, next);
    }

    /// Records that everything before `next` is queued, and marks the watcher synced if it has caught up.
    fn advance(&mut self, name: WatcherKey, next: i64) {
        let stream = self.streams.get_mut(&name.0).expect("the watcher's stream is open");
        let watcher = stream.watchers.get_mut(&name.1).expect("the watcher exists");
        watcher.next = watcher.next.max(next);
        if watcher.next > self.revision {
            watcher.synced = true;
            self.synced.add(name, &watcher.request.range);
            self.unsynced.remove(&name);
            self.answer_progress(name.0);
        }
    }
}

fn history_bytes(history: &History) -> usize {
    history.changes.iter().flat_map(|(_, events)| events).map(Event::held_bytes).sum()
}

/// Collects the watcher's events from whole revisions until they reach `response_bytes`.
fn take_response<'e>(
    pending: &mut std::iter::Peekable<impl Iterator<Item = &'e SharedChanges>>,
    watcher: &Watcher,
    response_bytes: usize,
) -> Vec<SharedEvent> {
    let mut events: Vec<SharedEvent> = Vec::new();
    let mut bytes = 0;
    while bytes < response_bytes {
        let Some((_, changes)) = pending.next() else { break };
        let inside = changes.iter().filter(|event| watcher.request.range.contains(&event.kv().key));
        let before = events.len();
        for event in inside {
            let wanted = watcher.filter(event);
            let wanted = if planted!("catch_up_ignores_filters") {
                wanted.or_else(|| Some(event.clone()))
            } else {
                wanted
            };
            events.extend(wanted);
        }
        bytes += events[before..].iter().map(SharedEvent::wire_bytes).sum::<usize>();
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::StreamId;

    #[test]
    fn a_scan_ends_when_all_active_watchers_are_full() {
        let behind = |key: &'static str, next, free_bytes| LaggingWatcher {
            name: (StreamId(1), next),
            wants_previous: false,
            number: 1,
            range: KeyRange::single(key),
            next,
            free_bytes,
        };
        let watchers = [behind("a", 2, 10), behind("b", 2, 5), behind("a", 7, 0)];
        let mut readers = ScanGroup::new(&watchers);
        assert!(!readers.take(2, b"x", 100), "no watcher matches the key");
        assert!(readers.take(3, b"b", 6) && !readers.are_full());
        assert!(readers.take(4, b"a", 9) && !readers.are_full());
        assert!(readers.take(5, b"a", 9) && readers.are_full());
        assert!(
            !readers.take(7, b"x", 1) && !readers.are_full(),
            "the third watcher becomes active"
        );
        assert!(readers.take(8, b"a", 1) && readers.are_full());
    }
}
