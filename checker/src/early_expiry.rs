//! Detects histories that are linearizable only if a lease expired early.

use crate::case::Case;
use crate::display;
use crate::history::{EXPIRY_PROCESS, Record, Request};
use crate::lease::{Expiry, LEASE, at};
use crate::linearizability::Ordered;
use crate::linearizability::ops::Ops;
use crate::model::Store;
use crate::streams::{Streams, Watcher};
use crate::verdict::Verdict;

/// The verdict that a lease expired early, and the number of search steps used.
pub(crate) struct Early<T> {
    pub(crate) verdict: Verdict,
    pub(crate) steps: u64,
    /// What the caller derived from the order with the early expiry.
    pub(crate) derived: T,
}

/// Retries a failed linearization with leases allowed to expire at any time. Returns `None` unless the retry
/// succeeds and proves an early expiry.
pub(crate) fn expired_early<T>(
    case: &Case<'_>,
    store: Store,
    tolerance_ns: u64,
    derive: impl FnOnce(&Ops<'_>, &Ordered) -> T,
) -> Option<Early<T>> {
    // The history is illegal either way.
    let case = &Case { budget: case.budget.brief(), ..*case };
    let leases = case.leases?;
    let ends = case.ends(&store, None);
    if ends.is_empty() {
        return None;
    }
    let ops = case.ops(&ends).ok()?;
    let ordered = case.order(&ops, store);
    if ordered.verdict != Verdict::Legal
        || ordered.contradicted.is_some()
        || ordered.inconclusive.is_some()
    {
        return None;
    }
    let placed = ordered.placement.as_ref()?.placed.iter();
    let mut soonest: Option<(u64, i64, i64, &Record)> = None;
    for (revision, place) in placed {
        let record = ops.record(*place);
        let (EXPIRY_PROCESS, Request::LeaseRevoke(lease)) = (record.process, &record.request)
        else {
            continue;
        };
        let known = &leases.all[&lease.id];
        let (Some(Expiry { at_ns: end, since: Some(_) }), Some(seen)) =
            (known.expires(tolerance_ns), first_observation(&ops, case.streams, *revision))
        else {
            continue;
        };
        let left = end.saturating_sub(seen.return_ns.unwrap_or(seen.call_ns));
        if left > 0 && soonest.is_none_or(|soonest| soonest.0 < left) {
            soonest = Some((left, lease.id, *revision, seen));
        }
    }
    let (left, id, revision, seen) = soonest?;
    let (life, told) = leases.all[&id].life(tolerance_ns);
    let reason = format!(
        "lease {id} expired early: {}, {}, observed revision {revision}, which deleted the lease's \
         keys without a revoke request, {} too early: {life}",
        display::describe(seen),
        at(seen),
        display::duration(left),
    );
    let evidence = std::iter::once(seen).chain(told).map(|record| record.id).collect();
    let mut verdict = Verdict::broken(LEASE, reason, evidence);
    if let Verdict::Broken(violation) = &mut verdict {
        violation.revision = Some(revision);
    }
    Some(Early { verdict, steps: ordered.steps, derived: derive(&ops, &ordered) })
}

/// Returns the earliest response that proves the store had reached `revision`.
fn first_observation<'a>(
    ops: &Ops<'a>,
    streams: &Streams<'a>,
    revision: i64,
) -> Option<&'a Record> {
    let mut first: Option<&Record> = None;
    let mut sees = |record: &'a Record| {
        if first.is_none_or(|first| record.return_ns < first.return_ns) {
            first = Some(record);
        }
    };
    ops.each_slot(|slot, place| {
        if slot / 2 >= revision {
            sees(ops.record(place));
        }
    });
    for (record, event) in streams.watchers.iter().flat_map(Watcher::events) {
        if event.kv.mod_revision >= revision {
            sees(record);
        }
    }
    first
}
