//! **Bookmarkable**: a progress notification for revision R guarantees that all events up to R were delivered before
//! it, so no later event has revision R or lower. R is never below the watcher's start revision.

use super::context::{Found, WatcherCheck, shown, since};
use super::guarantee::{MissingChange, ReceivedEvent, WatchGuarantee};
use crate::history::{EVERY_WATCHER, Record};
use crate::streams::Arrival;
use crate::verdict::Guarantee;

const BOOKMARKABLE: &str = "watch.bookmarkable";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    event: Some(none_after),
    ..WatchGuarantee::of(Guarantee {
        name: BOOKMARKABLE,
        question: "a progress notification for revision R follows all events up to R, and R is not below the \
                   watcher's start revision",
        needs_order: true,
        survives_inferred_start: false,
    })
};

/// Checks that an event's revision is above that of every earlier progress notification.
fn none_after(walk: &WatcherCheck<'_, '_>, heard: &ReceivedEvent<'_, '_>) -> Found {
    let revision = heard.event.kv.mod_revision;
    if revision > heard.noticed {
        return Ok(());
    }
    let at: Vec<&Record> = [Some(heard.record), heard.notice].into_iter().flatten().collect();
    let what = format!(
        "received {} at revision {revision} {} a progress notification for revision {}, which \
         guarantees that all events up to that revision were already delivered",
        shown(heard.event),
        since(&at),
        heard.noticed
    );
    walk.wrong_with(BOOKMARKABLE, revision, what, &at)
}

/// Checks that only watchers with `progress_notify` get individual progress notifications. The response to a manual
/// progress request is exempt, because it addresses all watchers of the stream.
///
/// # Source
/// etcd `v3rpc/watch.go`, `sws.progress` and `WatchRequest_ProgressRequest`.
pub(super) fn was_enabled(walk: &WatcherCheck<'_, '_>, arrival: Arrival<'_>) -> Found {
    let response = arrival.response;
    if response.watch_id == EVERY_WATCHER || walk.watcher.request.progress_notify {
        return Ok(());
    }
    let notice = response.header.revision;
    let what =
        format!("received a progress notification for revision {notice} without progress_notify");
    let evidence = vec![arrival.record.id, walk.watcher.create.id];
    walk.broken(BOOKMARKABLE, notice, what, evidence, arrival.record)
}

/// Checks that a progress notification is not below the watcher's start revision. A client that resumed from such a
/// notification would receive events that it did not request.
///
/// # Source
/// etcd `mvcc/watchable_store.go`, `progressIfSync`.
pub(super) fn not_before_start(walk: &WatcherCheck<'_, '_>, arrival: Arrival<'_>) -> Found {
    let (notice, start) = (arrival.response.header.revision, walk.watcher.request.start_revision);
    if notice >= start {
        return Ok(());
    }
    let what = format!(
        "received a progress notification for revision {notice}, which is before the watcher's \
         start revision {start}"
    );
    walk.broken(
        BOOKMARKABLE,
        notice,
        what,
        vec![arrival.record.id, walk.watcher.create.id],
        arrival.record,
    )
}

/// Reports a change that had not been delivered before a progress notification that covers it. If later events arrive
/// but the change never does, another check reports it as a lost event instead.
pub(super) fn all_before(walk: &WatcherCheck<'_, '_>, missing: &MissingChange<'_>) -> Found {
    let revision = missing.revision;
    let later = walk.watcher.events().any(|(_, event)| event.kv.mod_revision == revision);
    let beyond = walk.watcher.events().any(|(_, event)| event.kv.mod_revision > revision);
    if !missing.notice || !later && beyond {
        return Ok(());
    }
    let came = format!("received a progress notification for revision {}", missing.up_to);
    walk.wrong(BOOKMARKABLE, revision, missing.after(&came), missing.record)
}
