//! Compares a watcher's events with the changes that acknowledged writes prove. Used if the store is not known.

use super::context::{Found, WatcherCheck, shown};
use super::event::EVENT;
use super::reliable::RELIABLE;
use crate::display;
use crate::history::EventType;
use crate::linearizability::KnownChanges;

impl WatcherCheck<'_, '_> {
    /// The events must already be known to be in revision order.
    pub(super) fn against_acknowledged(&self, known: &KnownChanges<'_>) -> Found {
        let (watcher, delivered) = (self.watcher, self.watcher.heard());
        let Some(last) = watcher.arrivals.last() else { return Ok(()) };
        let events: Vec<_> = watcher.events().collect();
        let due = known.range(watcher.start..).take_while(|(revision, _)| **revision <= delivered);
        for (&revision, changes) in due {
            let later = &events[events.partition_point(|it| it.1.kv.mod_revision < revision)..];
            let own = &later[..later.partition_point(|it| it.1.kv.mod_revision == revision)];
            for (record, event) in own.iter().filter(|it| it.1.kind == EventType::Put) {
                if !changes.iter().any(|it| it.puts(&event.kv.key, Some(&event.kv.value))) {
                    let what = format!(
                        "received {} at revision {revision}, but that revision made no such put",
                        shown(event)
                    );
                    return self.wrong(EVENT, revision, what, record);
                }
            }
            for change in changes.iter().filter(|it| watcher.wants(it.key, it.kind)) {
                if !own.iter().any(|it| it.1.kind == change.kind && it.1.kv.key == *change.key) {
                    let what = format!(
                        "the change of {} at revision {revision} was not delivered, although the \
                         watcher reached revision {delivered}",
                        display::short(change.key)
                    );
                    let record = later.first().map_or(last.record, |it| it.0);
                    return self.wrong(RELIABLE, revision, what, record);
                }
            }
        }
        Ok(())
    }
}
