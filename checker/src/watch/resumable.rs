//! **Resumable**: a watcher's first event is the first watched change at or after its start revision.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::{MissingChange, WatchGuarantee};
use crate::history::{Event, Record};
use crate::verdict::Guarantee;

const RESUMABLE: &str = "watch.resumable";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: RESUMABLE,
    question: "a watcher's first event is the first watched change at or after its start revision",
    needs_order: true,
    survives_inferred_start: false,
});

/// Checks that an event is not older than the watcher's start revision.
pub(super) fn not_before_start(
    walk: &WatcherCheck<'_, '_>,
    event: &Event,
    record: &Record,
) -> Found {
    let revision = event.kv.mod_revision;
    if revision >= walk.watcher.start {
        return Ok(());
    }
    let what = format!(
        "received {} at revision {revision}, which is before the watcher's start revision {}",
        shown(event),
        walk.watcher.start
    );
    walk.wrong(RESUMABLE, revision, what, record)
}

/// Reports a change that was skipped between an explicit start revision and the first event.
pub(super) fn all_from_start(walk: &WatcherCheck<'_, '_>, missing: &MissingChange<'_>) -> Found {
    if missing.done >= walk.watcher.start || walk.watcher.request.start_revision <= 0 {
        return Ok(());
    }
    let came = format!("the first event had revision {}", missing.up_to.saturating_add(1));
    walk.wrong(RESUMABLE, missing.revision, missing.after(&came), missing.record)
}
