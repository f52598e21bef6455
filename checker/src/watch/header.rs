//! **Header**: a watch response's header revision is at least that of its events, and no higher than the store can
//! have reached.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::{ReceivedEvent, WatchGuarantee};
use crate::display;
use crate::history::Record;
use crate::streams::Arrival;
use crate::verdict::Guarantee;

pub(crate) const HEADER: &str = "watch.header";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    event: Some(not_older),
    ..WatchGuarantee::of(Guarantee {
        name: HEADER,
        question: "the header revision of a watch response is at least that of its events, and no higher than the \
                   store can have reached",
        needs_order: true,
        survives_inferred_start: false,
    })
};

/// Checks that a response's header revision is not lower than the revision of any of its events.
#[inline]
fn not_older(walk: &WatcherCheck<'_, '_>, heard: &ReceivedEvent<'_, '_>) -> Found {
    let (revision, named) = (heard.event.kv.mod_revision, heard.store);
    if revision <= named {
        return Ok(());
    }
    let what = format!(
        "a response with header revision {named} contains {} at the later revision {revision}",
        shown(heard.event)
    );
    walk.wrong(HEADER, revision, what, heard.record)
}

/// Checks that the store can have reached a response's header revision by the time the response arrived.
#[inline]
pub(super) fn reached(walk: &WatcherCheck<'_, '_>, arrival: Arrival<'_>) -> Found {
    let revision = arrival.response.header.revision;
    let at = arrival.record.call_ns;
    let top = walk.store.revision();
    let place = revision.min(top).saturating_sub(walk.reach.first);
    let called = usize::try_from(place).ok().and_then(|place| walk.reach.called.get(place));
    if let Some((_, writer)) = called.filter(|(called, _)| *called > at) {
        let writer: &Record = walk.ops.record(*writer);
        let what = format!(
            "received header revision {revision} {} before {} was called, although that write \
             produced revision {} and must have come first",
            display::duration(writer.call_ns - at),
            display::describe(writer),
            display::revision(writer).unwrap_or(revision)
        );
        let evidence = vec![arrival.record.id, walk.watcher.create.id, writer.id];
        return walk.broken(HEADER, revision, what, evidence, arrival.record);
    }
    let spare = walk.reach.spare.partition_point(|called| *called <= at) as i64;
    if revision.saturating_sub(top) > spare {
        let what = format!(
            "received header revision {revision}, but the writes called by then can only have \
             reached revision {}",
            top + spare
        );
        return walk.wrong(HEADER, revision, what, arrival.record);
    }
    Ok(())
}
