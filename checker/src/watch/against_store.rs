//! Checks a watcher's responses against the replayed store.

use super::context::{Found, Position, WatcherCheck};
use super::guarantee::{EventWithChange, MissingChange};
use super::hooks::AT_CHANGE;
use super::{
    atomic, bookmarkable, canceled, compacted, event, header, ordered, range, reliable, resumable,
};
use crate::history::{Event, Record};
use crate::linearizability::place_of;
use crate::model::Change;
use crate::streams::{Arrival, is_progress};

impl WatcherCheck<'_, '_> {
    /// Checks that the watcher received every watched change, no others, and that each event matches its write.
    pub(super) fn along(&self) -> Found<Position> {
        let mut position = Position { done: self.watcher.start.saturating_sub(1), open: false };
        self.unless_accepted(header::reached(self, self.watcher.created))?;
        self.unless_accepted(compacted::not_compacted(self))?;
        for group in self.watcher.groups() {
            let arrival = group[0];
            let response = arrival.response;
            for part in group {
                self.unless_accepted(header::reached(self, *part))?;
            }
            if response.canceled && response.compact_revision == 0 {
                self.unless_accepted(canceled::was_requested(self, arrival))?;
            } else if response.canceled {
                self.unless_accepted(compacted::canceled(self, arrival, &position))?;
            } else if is_progress(response) {
                // After a wrong notification, the changes that it covers are still due.
                let notice = response.header.revision;
                let found = self.nothing_missing(&mut position, notice, arrival.record, true);
                self.unless_accepted(found)?;
            } else {
                self.events(group, &mut position)?;
            }
        }
        // Check progress notifications last: a violation that involves an event is more informative.
        for arrival in self.watcher.arrivals.iter().filter(|one| is_progress(one.response)) {
            self.unless_accepted(bookmarkable::not_before_start(self, *arrival))?;
            self.unless_accepted(bookmarkable::was_enabled(self, *arrival))?;
        }
        Ok(position)
    }

    fn events(&self, group: &[Arrival<'_>], position: &mut Position) -> Found {
        let all = group.iter().flat_map(|arrival| {
            arrival.response.events.iter().map(|event| (arrival.record, event))
        });
        let all: Vec<(&Record, &Event)> = all.collect();
        position.open = group.last().is_some_and(|arrival| arrival.response.fragment);
        let mut left = all.len();
        for events in all.chunk_by(|a, b| a.1.kv.mod_revision == b.1.kv.mod_revision) {
            left -= events.len();
            let (record, first) = events[0];
            let revision = first.kv.mod_revision;
            self.unless_accepted(range::wanted(self, events))?;
            self.unless_accepted(resumable::not_before_start(self, first, record))?;
            if let found @ Err(_) = event::of_a_write(self, first, record) {
                self.unless_accepted(found)?;
                continue;
            }
            if revision <= self.store.floor() {
                position.done = position.done.max(revision);
                continue; // This revision predates the recording, so its write is unknown.
            }
            self.unless_accepted(self.nothing_missing(position, revision - 1, record, false))?;
            let partial = left == 0 && position.open;
            self.unless_accepted(self.one_revision(events, revision, partial))?;
            position.done = position.done.max(revision - i64::from(partial));
        }
        Ok(())
    }

    /// Checks that every watched change up to revision `up_to` has been delivered, and advances `position`.
    fn nothing_missing(
        &self,
        position: &mut Position,
        up_to: i64,
        record: &Record,
        notice: bool,
    ) -> Found {
        if let Some((revision, change)) = self.first_missing(position.done, up_to) {
            let missing =
                MissingChange { revision, change, done: position.done, up_to, record, notice };
            bookmarkable::all_before(self, &missing)?;
            resumable::all_from_start(self, &missing)?;
            return reliable::before_next(self, &missing);
        }
        position.done = position.done.max(up_to);
        Ok(())
    }

    /// Checks that the events of one revision match the changes of its write, in order. `partial` means that more
    /// fragments may still be in flight.
    fn one_revision(&self, events: &[(&Record, &Event)], revision: i64, partial: bool) -> Found {
        let changes: Vec<Change<'_>> = self.store.changes(revision).collect();
        let mut place = 0;
        for &(record, event) in events {
            let Some(at) = place_of(&changes, place, event) else {
                return event::not_next(self, event, &changes, record);
            };
            ordered::none_skipped(self, events, &changes[place..at], record, event)?;
            self.none_wanted(&changes[place..at], revision, record)?;
            let told = EventWithChange { event, record, change: &changes[at] };
            for ask in AT_CHANGE {
                self.unless_accepted(ask(self, &told))?;
            }
            place = at + 1;
        }
        match events.last() {
            Some((record, _)) if !partial => self.none_wanted(&changes[place..], revision, record),
            _ => Ok(()),
        }
    }

    /// Checks that the watcher's range and filters exclude all of `changes`, since it received no event for them.
    #[inline]
    fn none_wanted(&self, changes: &[Change<'_>], revision: i64, record: &Record) -> Found {
        let Some(change) = changes.iter().find(|change| self.wants(change)) else { return Ok(()) };
        atomic::nowhere_else(self, change, revision, record)?;
        reliable::within_revision(self, change, revision, record)
    }
}
