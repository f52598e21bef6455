//! **Atomic**: all events of one revision arrive in one response, or in the fragments of one response.

use super::context::{Found, WatcherCheck, shown, since};
use super::guarantee::{ReceivedEvent, WatchGuarantee};
use crate::display;
use crate::history::Record;
use crate::linearizability::kind_of;
use crate::model::Change;
use crate::verdict::Guarantee;

const ATOMIC: &str = "watch.atomic";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    event: Some(atomic),
    ..WatchGuarantee::of(Guarantee {
        name: ATOMIC,
        question: "all events of one revision arrive in the same response",
        needs_order: true,
        survives_inferred_start: false,
    })
};

/// Checks that a response does not start in the middle of a revision.
fn atomic(walk: &WatcherCheck<'_, '_>, heard: &ReceivedEvent<'_, '_>) -> Found {
    let revision = heard.event.kv.mod_revision;
    if revision != heard.last || heard.place > 0 {
        return Ok(());
    }
    let at: Vec<&Record> = [Some(heard.record), heard.last_record].into_iter().flatten().collect();
    let what = format!(
        "received {} at revision {revision} in a separate response, {} another event of that \
         revision: the events of one revision must arrive together",
        shown(heard.event),
        since(&at)
    );
    walk.wrong_with(ATOMIC, revision, what, &at)
}

/// Reports a split revision if a change missing from its revision's response arrived in another response.
pub(super) fn nowhere_else(
    walk: &WatcherCheck<'_, '_>,
    change: &Change<'_>,
    revision: i64,
    record: &Record,
) -> Found {
    let elsewhere = walk.watcher.events().any(|(_, event)| {
        event.kv.mod_revision == revision
            && event.kv.key == *change.key
            && event.kind == kind_of(change)
    });
    if elsewhere {
        return walk.wrong(ATOMIC, revision, apart(change, revision), record);
    }
    Ok(())
}

/// Formats the message for a change that is missing from its revision's response.
pub(super) fn apart(change: &Change<'_>, revision: i64) -> String {
    format!(
        "the change of {} at revision {revision} was not delivered with the other events of that revision",
        display::short(change.key)
    )
}
