//! **Reliable**: no event is skipped between two delivered events.

use super::atomic::apart;
use super::context::{Found, WatcherCheck};
use super::guarantee::{MissingChange, WatchGuarantee};
use crate::history::Record;
use crate::model::Change;
use crate::verdict::Guarantee;

pub(super) const RELIABLE: &str = "watch.reliable";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: RELIABLE,
    question: "no event is skipped between two delivered events",
    needs_order: true,
    survives_inferred_start: false,
});

/// Reports an event that was skipped before a later event.
pub(super) fn before_next(walk: &WatcherCheck<'_, '_>, missing: &MissingChange<'_>) -> Found {
    let came = format!("the next event had revision {}", missing.up_to.saturating_add(1));
    walk.wrong(RELIABLE, missing.revision, missing.after(&came), missing.record)
}

/// Reports a change that is missing from the events of its revision.
pub(super) fn within_revision(
    walk: &WatcherCheck<'_, '_>,
    change: &Change<'_>,
    revision: i64,
    record: &Record,
) -> Found {
    walk.wrong(RELIABLE, revision, apart(change, revision), record)
}
