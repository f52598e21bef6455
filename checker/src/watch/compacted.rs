//! **Compacted**: a watcher is canceled with the compaction revision if and only if it needs a compacted revision.

use super::context::{Found, Position, WatcherCheck};
use super::guarantee::WatchGuarantee;
use crate::display;
use crate::history::{Outcome, Record};
use crate::skipped::Skip;
use crate::streams::Arrival;
use crate::verdict::Guarantee;

const COMPACTED: &str = "watch.compacted";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: COMPACTED,
    question: "a watcher is canceled with the compaction revision if and only if it needs a compacted revision",
    needs_order: true,
    survives_inferred_start: false,
});

/// Checks that a watcher receives only a cancellation if its member had already compacted the start revision.
///
/// It is not enough that the same member acknowledged the compaction: it may have restarted and not yet reapplied
/// it. But a compaction with header revision R precedes the write of R + 1 in the log. So any member that confirms
/// the watch at a revision above R has applied the compaction, whichever member received that request.
pub(super) fn not_compacted(walk: &WatcherCheck<'_, '_>) -> Found {
    let watcher = walk.watcher;
    if watcher.request.start_revision == 0 {
        return Ok(());
    }
    let known = walk.compactions.iter().find(|compaction| {
        compaction.revision > watcher.start
            && compaction.record.outcome == Outcome::Ok
            && header_revision(compaction.record)
                .is_some_and(|at| at < watcher.created.response.header.revision)
    });
    let Some(compaction) = known else { return Ok(()) };
    let heard = watcher.arrivals.iter().find(|arrival| !arrival.response.canceled);
    let Some(arrival) = heard else { return Ok(()) };
    let what = format!(
        "the watcher received a response instead of being canceled, although its start revision \
         {} was compacted by {}; its member had applied that compaction, because it created the \
         watcher at the later revision {}",
        watcher.start,
        display::describe(compaction.record),
        watcher.created.response.header.revision
    );
    let mut found = walk.wrong(COMPACTED, watcher.start, what, arrival.record);
    if let Err(violation) = &mut found {
        violation.evidence.push(compaction.record.id);
    }
    found
}

/// Checks a cancellation due to compaction: the compaction must exist and have removed a revision still needed.
pub(super) fn canceled(
    walk: &WatcherCheck<'_, '_>,
    arrival: Arrival<'_>,
    position: &Position,
) -> Found {
    let Arrival { record, response } = arrival;
    let compacted = response.compact_revision;
    let next = position.done.saturating_add(1);
    if next >= compacted {
        let what = format!(
            "the watcher was canceled by the compaction at revision {compacted}, but it only needed \
             revisions from {next} on"
        );
        return walk.wrong(COMPACTED, compacted, what, record);
    }
    let known = walk.compactions.iter().any(|compaction| {
        compaction.revision == compacted && compaction.record.call_ns <= record.call_ns
    });
    let past = walk.store.floor() > 1 && compacted <= walk.store.floor();
    if past && !known {
        walk.ops.skip(Skip::OldRevision, record);
    }
    if known || past {
        return Ok(());
    }
    let what = format!(
        "the watcher was canceled by a compaction at revision {compacted} that no client had requested"
    );
    walk.wrong(COMPACTED, compacted, what, record)
}

/// Returns the header revision of a compaction's response. The compaction was applied at or before it.
fn header_revision(record: &Record) -> Option<i64> {
    Some(record.response.as_ref()?.header()?.revision)
}
