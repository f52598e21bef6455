//! **Range**: a watcher receives only events that match its key range and filters.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::WatchGuarantee;
use crate::history::{Event, Record};
use crate::verdict::Guarantee;

const RANGE: &str = "watch.range";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: RANGE,
    question: "a watcher receives only events that match its key range and filters",
    needs_order: true,
    survives_inferred_start: true,
});

/// Checks that every event matches the watcher's key range and filters.
#[inline]
pub(super) fn wanted(walk: &WatcherCheck<'_, '_>, events: &[(&Record, &Event)]) -> Found {
    let strange = |(_, event): &&(&Record, &Event)| !walk.watcher.wants(&event.kv.key, event.kind);
    let Some((record, event)) = events.iter().find(strange) else { return Ok(()) };
    let what = format!(
        "received {} at revision {}, which {}",
        shown(event),
        event.kv.mod_revision,
        if walk.watcher.span.contains(&event.kv.key) {
            "the watcher's filters exclude"
        } else {
            "is outside the watched range"
        }
    );
    walk.wrong(RANGE, event.kv.mod_revision, what, record)
}
