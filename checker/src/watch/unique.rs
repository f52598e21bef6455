//! **Unique**: no event is delivered twice.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::{ReceivedEvent, WatchGuarantee};
use crate::display;
use crate::history::Event;
use crate::linearizability::kind_of;
use crate::verdict::Guarantee;

const UNIQUE: &str = "watch.unique";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    event: Some(unique),
    ..WatchGuarantee::of(Guarantee {
        name: UNIQUE,
        question: "no event is delivered twice",
        needs_order: true,
        survives_inferred_start: true,
    })
};

/// Checks that an event is not a duplicate. One transaction may change a key more than once, for example by
/// deleting it and putting it again.
fn unique(walk: &WatcherCheck<'_, '_>, heard: &ReceivedEvent<'_, '_>) -> Found {
    let went_back = heard.event.kv.mod_revision < heard.last;
    let twice = went_back && was_received(walk, heard.event);
    if !twice && (heard.times <= 1 || heard.times <= times(walk, heard.event)) {
        return Ok(());
    }
    let (event, record) = (heard.event, heard.record);
    let mut before = walk.watcher.events().filter(|(_, one)| is_same(one, event));
    let first = before.next().map_or(record, |(record, _)| record);
    let revision = event.kv.mod_revision;
    let what = format!(
        "received {} at revision {revision} a second time, {} the first",
        shown(event),
        display::since(record, first)
    );
    walk.wrong_with(UNIQUE, revision, what, &[record, first])
}

/// Returns whether the watcher received an event with the same revision, key and type earlier.
pub(super) fn was_received(walk: &WatcherCheck<'_, '_>, event: &Event) -> bool {
    let mut before = walk.watcher.events().take_while(|(_, one)| !std::ptr::eq(*one, event));
    before.any(|(_, one)| is_same(one, event))
}

fn is_same(one: &Event, other: &Event) -> bool {
    (one.kv.mod_revision, &one.kv.key, one.kind)
        == (other.kv.mod_revision, &other.kv.key, other.kind)
}

/// Counts the changes in the event's revision that have the event's key and type.
fn times(walk: &WatcherCheck<'_, '_>, event: &Event) -> usize {
    if event.kv.mod_revision <= walk.store.floor() {
        return usize::MAX; // This revision predates the recording, so its write is unknown.
    }
    let changes = walk.store.changes(event.kv.mod_revision);
    changes.filter(|change| *change.key == event.kv.key && kind_of(change) == event.kind).count()
}
