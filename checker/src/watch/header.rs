//! **Header**: a watch response's header revision is at least that of its events, and no higher than the store can
//! have reached.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::{ReceivedEvent, WatchGuarantee};
use super::revision_times::RevisionTimes;
use crate::display;
use crate::history::Record;
use crate::linearizability::ops::Ops;
use crate::skipped::Skip;
use crate::streams::{Arrival, Refused};
use crate::verdict::{Guarantee, Violation};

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
    match too_new(walk.ops, walk.reach, arrival) {
        None => Ok(()),
        Some((what, None)) => walk.wrong(HEADER, revision, what, arrival.record),
        Some((what, Some(writer))) => {
            let evidence = vec![arrival.record.id, walk.watcher.create.id, writer];
            walk.broken(HEADER, revision, what, evidence, arrival.record)
        }
    }
}

/// Like [`reached`], for the rejection of a create request.
pub(super) fn of_refusal(
    ops: &Ops<'_>,
    reach: &RevisionTimes,
    refused: &Refused<'_>,
) -> Option<Violation> {
    let (what, writer) = too_new(ops, reach, refused.answer)?;
    let reason = format!("{} {what}", display::describe(refused.create));
    let evidence =
        [refused.answer.record.id, refused.create.id].into_iter().chain(writer).collect();
    Some(Violation { checker: HEADER, anomaly: None, reason, evidence, revision: None })
}

/// Returns why the store cannot have reached a header's revision, and the id of the write that shows it.
#[inline]
fn too_new(
    ops: &Ops<'_>,
    reach: &RevisionTimes,
    arrival: Arrival<'_>,
) -> Option<(String, Option<u64>)> {
    let (revision, top) = (arrival.response.header.revision, reach.top);
    let at = arrival.record.call_ns;
    let place = revision.min(top).saturating_sub(reach.first);
    let called = usize::try_from(place).ok().and_then(|place| reach.called.get(place));
    if let Some((_, writer)) = called.filter(|(called, _)| *called > at) {
        let writer: &Record = ops.record(*writer);
        let what = format!(
            "received header revision {revision} {} before {} was called, although that write \
             produced revision {} and must have come first",
            display::duration(writer.call_ns - at),
            display::describe(writer),
            display::revision(writer).unwrap_or(revision)
        );
        return Some((what, Some(writer.id)));
    }
    if revision > top {
        ops.skip(Skip::UnseenRevision, arrival.record);
    }
    let spare = reach.spare.partition_point(|called| *called <= at) as i64;
    if revision.saturating_sub(top) > spare {
        let what = format!(
            "received header revision {revision}, but the writes called by then can only have \
             reached revision {}",
            top + spare
        );
        return Some((what, None));
    }
    None
}
