//! **Event**: each event matches the write that produced its revision.

use super::context::{Found, WatcherCheck, difference, shown};
use super::guarantee::{EventWithChange, WatchGuarantee};
use super::ordered;
use crate::history::{Event, Record};
use crate::linearizability::place_of;
use crate::model::Change;
use crate::verdict::Guarantee;

pub(crate) const EVENT: &str = "watch.event";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    change: Some(same),
    ..WatchGuarantee::of(Guarantee {
        name: EVENT,
        question: "each event matches the write that produced its revision",
        needs_order: true,
        survives_inferred_start: false,
    })
};

/// Checks that an event's key-value pair equals the one that the write stored.
#[inline]
fn same(walk: &WatcherCheck<'_, '_>, told: &EventWithChange<'_>) -> Found {
    let revision = told.event.kv.mod_revision;
    let mut expected = told.change.kv();
    walk.recorded.fade_event_kv(&mut expected);
    let Some(difference) = difference(&expected, &told.event.kv) else { return Ok(()) };
    let what = format!("received {} at revision {revision} with {difference}", shown(told.event));
    walk.wrong(EVENT, revision, what, told.record)
}

/// Checks that some write produced the event's revision.
#[inline]
pub(super) fn of_a_write(walk: &WatcherCheck<'_, '_>, event: &Event, record: &Record) -> Found {
    let (revision, top) = (event.kv.mod_revision, walk.store.revision());
    if (2..=top).contains(&revision) {
        return Ok(());
    }
    let what = format!(
        "received {} at revision {revision}, but no write produced that revision: the latest is {top}",
        shown(event)
    );
    walk.wrong(EVENT, revision, what, record)
}

/// Reports an event that matches none of the remaining changes of its revision.
pub(super) fn not_next(
    walk: &WatcherCheck<'_, '_>,
    event: &Event,
    changes: &[Change<'_>],
    record: &Record,
) -> Found {
    if place_of(changes, 0, event).is_some() {
        return ordered::too_late(walk, event, record);
    }
    let revision = event.kv.mod_revision;
    let known = changes.iter().any(|change| *change.key == event.kv.key);
    let what = if known {
        "but that revision changed the key differently"
    } else {
        "but that revision did not change the key"
    };
    let what = format!("received {} at revision {revision}, {what}", shown(event));
    walk.wrong(EVENT, revision, what, record)
}
