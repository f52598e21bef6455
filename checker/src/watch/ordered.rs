//! **Ordered**: events arrive in revision order and, within a revision, in the order in which they were applied.

use super::context::{Found, WatcherCheck, shown, since};
use super::guarantee::{ReceivedEvent, WatchGuarantee};
use super::unique::was_received;
use crate::display;
use crate::history::{Event, Record};
use crate::linearizability::kind_of;
use crate::model::Change;
use crate::verdict::Guarantee;

const ORDERED: &str = "watch.ordered";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    event: Some(ordered),
    ..WatchGuarantee::of(Guarantee {
        name: ORDERED,
        question: "events arrive in revision order and, within a revision, in the order in which they were applied",
        needs_order: true,
        survives_inferred_start: true,
    })
};

/// Checks that an event's revision is not lower than that of an earlier event.
fn ordered(walk: &WatcherCheck<'_, '_>, heard: &ReceivedEvent<'_, '_>) -> Found {
    let revision = heard.event.kv.mod_revision;
    if revision >= heard.last || was_received(walk, heard.event) {
        return Ok(());
    }
    let at: Vec<&Record> = [Some(heard.record), heard.last_record].into_iter().flatten().collect();
    let what = format!(
        "received {} at revision {revision} {} an event of revision {}",
        shown(heard.event),
        since(&at),
        heard.last
    );
    walk.wrong_with(ORDERED, revision, what, &at)
}

/// Checks that none of the changes that `event` skipped (`passed`) is delivered later in the same revision.
pub(super) fn none_skipped(
    walk: &WatcherCheck<'_, '_>,
    events: &[(&Record, &Event)],
    passed: &[Change<'_>],
    record: &Record,
    event: &Event,
) -> Found {
    for change in passed {
        let told = |(_, event): &(&Record, &Event)| {
            event.kv.key == *change.key && event.kind == kind_of(change)
        };
        if events.iter().any(told) && walk.wants(change) {
            let revision = event.kv.mod_revision;
            let what = format!(
                "received {} at revision {revision} before the change of {}, which the \
                 transaction applied first",
                shown(event),
                display::short(change.key)
            );
            return walk.wrong(ORDERED, revision, what, record);
        }
    }
    Ok(())
}

/// Reports an event that arrived after a change that the same transaction applied later.
pub(super) fn too_late(walk: &WatcherCheck<'_, '_>, event: &Event, record: &Record) -> Found {
    let revision = event.kv.mod_revision;
    let what = format!(
        "received {} at revision {revision} after a change that the transaction applied later",
        shown(event)
    );
    walk.wrong(ORDERED, revision, what, record)
}
