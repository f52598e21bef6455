//! Checks a watcher's responses and events for consistency with each other.

use super::context::{Found, WatcherCheck};
use super::guarantee::{Group, ReceivedEvent};
use super::hooks::{AT_EVENT, AT_RESPONSE};
use crate::history::{Blob, Event, EventType, Record};
use crate::streams::is_progress;

/// Event counts for the highest revision delivered so far.
struct LastRevision<'a> {
    revision: i64,
    /// The record that delivered the first event of this revision.
    record: Option<&'a Record>,
    /// Counts by key and event type, sorted. Most revisions change one key, so a reused `Vec` is cheaper than a map.
    told: Vec<((&'a Blob, EventType), usize)>,
}

impl WatcherCheck<'_, '_> {
    /// Checks each of the watcher's responses against the earlier ones, without the replayed store.
    pub(super) fn alone(&self) -> Found {
        let mut last = LastRevision { revision: i64::MIN, record: None, told: Vec::new() };
        let mut noticed: (i64, Option<&Record>) = (0, None);
        let mut groups = self.watcher.groups().peekable();
        while let Some(parts) = groups.next() {
            let first = parts[0];
            if is_progress(first.response) {
                if first.response.header.revision > noticed.0 {
                    noticed = (first.response.header.revision, Some(first.record));
                }
                continue;
            }
            let group = Group { parts, last: groups.peek().is_none() };
            for ask in AT_RESPONSE {
                self.unless_accepted(ask(self, &group))?;
            }
            let mut place = 0;
            for arrival in parts {
                for event in &arrival.response.events {
                    let heard = ReceivedEvent {
                        event,
                        record: arrival.record,
                        place,
                        store: arrival.response.header.revision,
                        last: last.revision,
                        last_record: last.record,
                        times: last.tell(event, arrival.record),
                        noticed: noticed.0,
                        notice: noticed.1,
                    };
                    // An event that is out of place breaks several guarantees, and the first names it.
                    self.unless_accepted(AT_EVENT.iter().try_for_each(|ask| ask(self, &heard)))?;
                    place += 1;
                }
            }
        }
        Ok(())
    }
}

impl<'a> LastRevision<'a> {
    /// Counts an event, and returns how many events with its key and type this revision has had so far.
    fn tell(&mut self, event: &'a Event, record: &'a Record) -> usize {
        let revision = event.kv.mod_revision;
        if revision > self.revision {
            (self.revision, self.record) = (revision, Some(record));
            self.told.clear();
        }
        let told = (&event.kv.key, event.kind);
        let place = match self.told.binary_search_by(|(earlier, _)| earlier.cmp(&told)) {
            Ok(place) => place,
            Err(place) => {
                self.told.insert(place, (told, 0));
                place
            }
        };
        self.told[place].1 += 1;
        self.told[place].1
    }
}
