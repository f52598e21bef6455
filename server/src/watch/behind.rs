//! Watchers that are behind catch up: from what the hub still has, or from the store.
//!
//! The store is read without the hub, which others need meanwhile: [`Hub::turn`] says what is missing,
//! [`Missing::read`] reads it, and [`Hub::found`] hands it out to those who still want it.

use super::hub::Hub;
use super::message::WatchBody;
use super::shared::{SharedChanges, SharedEvent, held_bytes};
use super::synced::Name;
use super::watcher::Watcher;
use crate::command::KeyRange;
use crate::limits::WatchLimits;
use crate::mvcc::{History, Readers, Store, StoreError};
use crate::{planted, probe};

/// What is read before it is handed out is such a part of what may wait for all streams.
const READ_PARTS: usize = 8;

/// What some watchers missed and only the store has.
#[derive(Debug)]
pub struct Missing {
    watchers: Vec<Behind>,
    upto: i64,
    scan_changes: usize,
    /// Bytes after which no more is read at a time.
    read_bytes: usize,
}

/// A watcher that is behind.
#[derive(Debug)]
struct Behind {
    name: Name,
    /// Another watcher of the same name has another number.
    number: u64,
    range: KeyRange,
    next: i64,
    /// The stream has room for so much.
    room_bytes: usize,
}

/// Watchers that are read for together, by the revision that is next for each.
struct Together<'b> {
    watchers: &'b [Behind],
    /// What those that have begun can still take. The others begin when the scan comes to them.
    room_bytes: Vec<usize>,
    /// How many of these can take more.
    hungry: usize,
}

impl<'b> Together<'b> {
    /// The first one begins at once.
    fn new(watchers: &'b [Behind]) -> Together<'b> {
        let mut together = Together { watchers, room_bytes: Vec::new(), hungry: 0 };
        together.begin(watchers.first().map_or(0, |first| first.next));
        together
    }

    fn begin(&mut self, revision: i64) {
        let begun = self.room_bytes.len();
        let begin = self.watchers[begun..].iter().take_while(|behind| behind.next <= revision);
        self.room_bytes.extend(begin.map(|behind| behind.room_bytes.max(1)));
        self.hungry += self.room_bytes.len() - begun;
    }
}

impl Readers for Together<'_> {
    fn take(&mut self, revision: i64, key: &[u8], bytes: usize) -> bool {
        self.begin(revision);
        let mut is_taken = false;
        for (behind, room_bytes) in self.watchers.iter().zip(&mut self.room_bytes) {
            if !behind.range.contains(key) {
                continue;
            }
            is_taken = true;
            if *room_bytes > 0 {
                *room_bytes = room_bytes.saturating_sub(bytes);
                self.hungry -= usize::from(*room_bytes == 0);
            }
        }
        is_taken
    }

    fn are_full(&self) -> bool {
        self.hungry == 0 && !planted!("S24")
    }
}

/// Stretches of history, each with the watchers that miss something of it.
#[derive(Debug)]
pub struct Found(Vec<(History, Vec<Behind>)>);

impl Missing {
    /// Whether nobody misses anything that the hub does not have.
    pub fn is_empty(&self) -> bool {
        self.watchers.is_empty()
    }

    /// Reads a stretch of history for each watcher, until that is enough to be handed out: then some watchers are
    /// left. One scan serves all ranges that begin within it.
    pub fn read(&mut self, store: &Store) -> Result<Found, StoreError> {
        let Missing { watchers, upto, scan_changes, read_bytes } = self;
        let (upto, scan_changes) = (*upto, *scan_changes);
        let (mut found, mut bytes) = (Vec::new(), 0);
        let (mut keys, mut ranges): (Vec<_>, Vec<_>) =
            watchers.drain(..).partition(|behind| behind.range.is_single());
        while bytes < *read_bytes
            && let Some(behind) = keys.pop()
        {
            let (key, next) = (&behind.range.key, behind.next);
            let readers = &mut Together::new(std::slice::from_ref(&behind));
            let history = store.events_of_key(key, readers, next, upto, scan_changes)?;
            // Whoever is refused, since that was compacted meanwhile, is told when it is its turn again.
            let Ok(history) = history else { continue };
            bytes += history_bytes(&history);
            found.push((history, vec![behind]));
        }
        ranges.sort_by_key(|behind| behind.next);
        while bytes < *read_bytes
            && let Some(first) = ranges.first()
        {
            let from = first.next;
            let readers = &mut Together::new(&ranges);
            let Ok(history) = store.events(readers, from, upto, scan_changes)? else {
                probe!("compaction overtook a scan for watchers");
                ranges.remove(0);
                continue;
            };
            let served = ranges.partition_point(|behind| behind.next < history.next).max(1);
            bytes += history_bytes(&history);
            found.push((history, ranges.drain(..served).collect()));
        }
        watchers.extend(keys.into_iter().chain(ranges));
        if !watchers.is_empty() {
            probe!("watchers wait for the next read of history");
        }
        Ok(Found(found))
    }
}

impl Hub {
    /// Whether somebody is behind and has room for more.
    pub fn needs_sync(&self) -> bool {
        self.unsynced.iter().any(|name| self.streams[&name.0].has_room(&self.limits))
    }

    /// Gives some of the watchers that are behind what the hub still has, and says what else they miss.
    /// History below `compacted` is gone. So is the value before a change of that revision, which the hub still
    /// has: Kubernetes takes a watch that shows it for one that has missed nothing.
    pub fn turn(&mut self, compacted: i64) -> Missing {
        let WatchLimits { scan_changes, waiting_bytes, .. } = self.limits;
        let read_bytes = (waiting_bytes / READ_PARTS).max(1);
        let mut missing =
            Missing { watchers: Vec::new(), upto: self.revision, scan_changes, read_bytes };
        let turn = self.next_in_turn();
        let share = waiting_bytes.saturating_sub(self.waiting_bytes()) / turn.len().max(1);
        if share == 0 && !turn.is_empty() {
            probe!("watchers are given one response at a time");
        }
        let recent = std::mem::take(&mut self.recent);
        for name in turn {
            let watcher = &self.streams[&name.0].watchers[&name.1];
            let next = watcher.next;
            let has_all = next > compacted && (next > self.lacking || !watcher.request.prev_kv);
            if next < compacted {
                if planted!("R8") && next > watcher.request.start_revision {
                    self.advance(name, compacted);
                    continue;
                }
                if planted!("X35") && self.unsynced.len() > self.limits.sync_watchers {
                    let stream = self.streams.get_mut(&name.0).expect("watchers belong to streams");
                    stream.push(name.1, self.revision, WatchBody::Compacted(compacted));
                    continue;
                }
                probe!("compaction overtook a watcher");
                let compacted = if planted!("M38") { 0 } else { compacted };
                self.end(name.0, name.1, WatchBody::Compacted(compacted));
            } else if let Some(changes) = recent.from(next).filter(|_| has_all) {
                probe!("watcher fed from recent changes");
                let end = (self.revision + 1).min(next + scan_changes as i64);
                self.feed(name, changes.take_while(|(revision, _)| *revision < end), end);
            } else {
                probe!("watcher is behind the recent changes");
                let (number, range) = (watcher.number, watcher.request.range.clone());
                let room_bytes = self.streams[&name.0].room_bytes(&self.limits, share);
                missing.watchers.push(Behind { name, number, range, next, room_bytes });
            }
        }
        self.recent = recent;
        self.check_after_call();
        missing
    }

    /// Hands out what the store had.
    pub fn found(&mut self, found: Found) {
        for (history, watchers) in found.0 {
            let mut changes = Vec::with_capacity(history.changes.len());
            for (revision, events) in history.changes {
                let mut shared = Vec::with_capacity(events.len());
                shared.extend(events.into_iter().map(|e| self.sharing.share(e, watchers.len())));
                changes.push((revision, shared));
            }
            self.hand_out(&changes, history.next, &watchers);
        }
        self.check_after_call();
    }

    /// Feeds watchers from a stretch of history that ends before the revision `end`.
    fn hand_out(&mut self, changes: &[SharedChanges], end: i64, watchers: &[Behind]) {
        for &Behind { name, number, next, .. } in watchers {
            let stream = self.streams.get(&name.0);
            let watcher = stream.and_then(|stream| stream.watchers.get(&name.1));
            // The client may have left meanwhile, or cancelled the watcher.
            let Some(watcher) = watcher.filter(|watcher| watcher.number == number) else {
                probe!("watcher gone while its history was read");
                continue;
            };
            assert_eq!(watcher.next, next, "nobody else serves {name:?} meanwhile");
            let told = changes.partition_point(|(revision, _)| *revision < next);
            self.feed(name, changes[told..].iter(), end);
        }
    }

    /// Who is behind and has room, each in its turn.
    fn next_in_turn(&mut self) -> Vec<Name> {
        let last = self.stepped;
        let later = |name: &&Name| last.is_none_or(|last| **name > last);
        let turn: Vec<Name> = (self.unsynced.iter().filter(later))
            .chain(self.unsynced.iter().filter(|name| !later(name)))
            .copied()
            .filter(|name| self.streams[&name.0].has_room(&self.limits))
            .take(self.limits.sync_watchers)
            .collect();
        self.stepped = turn.last().copied();
        turn
    }

    /// Queues changes up to the revision `end`, several revisions to a response, as far as there is room.
    fn feed<'e>(&mut self, name: Name, changes: impl Iterator<Item = &'e SharedChanges>, end: i64) {
        let stream = self.streams.get_mut(&name.0).expect("watchers belong to streams");
        if !stream.may_be_fed(&self.limits) {
            probe!("watcher not fed for want of room");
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
                Some((revision, _)) if !stream.has_room(&self.limits) => {
                    probe!("watch stream full in the middle of history");
                    break *revision;
                }
                Some(_) => {}
            }
        };
        self.advance(name, next);
    }

    /// Everything before `next` is told; a watcher that has missed nothing more is synced.
    fn advance(&mut self, name: Name, next: i64) {
        let stream = self.streams.get_mut(&name.0).expect("watchers belong to streams");
        let watcher = stream.watchers.get_mut(&name.1).expect("only watchers are fed");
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
    history.changes.iter().flat_map(|(_, events)| events).map(held_bytes).sum()
}

/// What the watcher wants of the next revisions, until that is enough for one response.
fn take_response<'e>(
    pending: &mut std::iter::Peekable<impl Iterator<Item = &'e SharedChanges>>,
    watcher: &Watcher,
    response_bytes: usize,
) -> Vec<SharedEvent> {
    let mut events = Vec::new();
    let mut bytes = 0;
    while bytes < response_bytes {
        let Some((_, changes)) = pending.next() else { break };
        let all = planted!("M21");
        let inside = changes.iter().filter(|event| watcher.request.range.contains(&event.kv().key));
        let wanted =
            inside.filter_map(|event| watcher.filter(event).or_else(|| all.then(|| event.clone())));
        let before = events.len();
        events.extend(wanted);
        bytes += events[before..].iter().map(SharedEvent::wire_bytes).sum::<usize>();
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::StreamId;

    #[test]
    fn a_scan_ends_when_nobody_that_it_has_come_to_has_room() {
        let behind = |key: &'static str, next, room_bytes| Behind {
            name: (StreamId(1), next),
            number: 1,
            range: KeyRange::single(key),
            next,
            room_bytes,
        };
        let watchers = [behind("a", 2, 10), behind("b", 2, 5), behind("a", 7, 0)];
        let mut readers = Together::new(&watchers);
        assert!(!readers.take(2, b"x", 100), "nobody wants it");
        assert!(readers.take(3, b"b", 6) && !readers.are_full());
        assert!(readers.take(4, b"a", 9) && !readers.are_full());
        assert!(readers.take(5, b"a", 9) && readers.are_full());
        assert!(!readers.take(7, b"x", 1) && !readers.are_full(), "the third begins");
        assert!(readers.take(8, b"a", 1) && readers.are_full());
    }
}
