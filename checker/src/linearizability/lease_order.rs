//! Checks the lease timelines against an order of writes, and searches for another order if one of them fails.

use std::collections::BTreeMap;

use super::follow_support::ambiguity::Writer;
use super::indeterminate::IndeterminateWrites;
use super::ops::Ops;
use super::order::needs_guide;
use super::replay::{Ending, Input, Placement, Replay};
use super::response_evidence::{EvidenceSource, ResponseEvidence};
use super::watch_evidence::WatchEvidence;
use crate::budget::Budget;
use crate::history::Record;
use crate::lease_timeline::{Clock, Filled, Scope};
use crate::skipped::{Skip, Skipped};
use crate::streams::Streams;
use crate::verdict::Violation;

/// The search for another order gets this many times the steps of the first, and at least [`STEPS_MIN`].
const EFFORT: u64 = 100;
const STEPS_MIN: u64 = 200_000;

/// The result of checking the lease timelines.
#[derive(Debug)]
pub(crate) struct LeaseOrder {
    pub(crate) result: Result<Skipped, Violation>,
    pub(crate) clock: Clock,
}

/// Checks the timelines. Replaces `placement` if only another order of writes fits them.
pub(super) fn check(
    ops: &Ops<'_>,
    indeterminate: &IndeterminateWrites<'_>,
    streams: &Streams<'_>,
    scope: Scope<'_>,
    placement: &mut Placement,
    budget: Budget,
) -> LeaseOrder {
    let clock = clock(ops, streams, placement.store.revision(), scope.timelines.floor_ns);
    let numbers: BTreeMap<u32, u32> = ops.unknown.iter().copied().zip(0..).collect();
    let check = |placement: &Placement| {
        let chosen = placement.placed.iter().map(|(revision, place)| (*revision, numbers[place]));
        scope.check(&placement.store, &clock, &filled(indeterminate, chosen), &mut 0)
    };
    let result = check(placement).or_else(|conflict| {
        let steps = placement.steps.saturating_mul(EFFORT).max(STEPS_MIN).min(budget.steps);
        let mut store = placement.store.clone();
        store.undo_to(ops.base);
        let watched = WatchEvidence::new(ops, streams);
        let is_watched = !streams.watchers.is_empty() || !ops.locals.all().is_empty();
        let answers = ResponseEvidence::new(ops, indeterminate, EvidenceSource::Linearizable);
        let watch_evidence = is_watched.then_some(&watched);
        let input = Input { ops, indeterminate, answer_evidence: &answers, watch_evidence };
        let guide = needs_guide(input)
            .then(|| ResponseEvidence::new(ops, indeterminate, EvidenceSource::All));
        let input = Input { answer_evidence: guide.as_ref().unwrap_or(&answers), ..input };
        let replay = Replay::new(input, store, Budget { steps, ..budget });
        match replay.with_leases(scope, &clock).run() {
            Ending::Placed(other) => {
                *placement = other;
                check(placement)
            }
            Ending::Refuted(..) => Err(conflict),
            Ending::Exhausted(..) => {
                let mut skipped = Skipped::default();
                skipped.add(Skip::LeaseSearch, 1);
                Ok(skipped)
            }
        }
    });
    for (revision, record) in ops.renewals() {
        if !ops.goes_on && revision > placement.store.revision() {
            ops.skip(Skip::UnseenRevision, record);
        }
    }
    let witness = |revision| {
        let later = sightings(ops, streams).filter(|(seen, _)| *seen >= revision);
        later.map(|(_, record)| record).min_by_key(|record| record.return_ns).map(|it| it.id)
    };
    LeaseOrder { result: result.map_err(|it| it.stuck.violation(it.id, witness)), clock }
}

/// Describes the `chosen` writes, given as (revision, number), in a way that holds for all identical requests.
pub(super) fn filled(
    indeterminate: &IndeterminateWrites<'_>,
    chosen: impl Iterator<Item = (i64, u32)>,
) -> BTreeMap<i64, Filled> {
    let describe = |(revision, number): (i64, u32)| {
        let first =
            indeterminate.writes[indeterminate.writes[number as usize].class as usize].record;
        (revision, Filled { ended: Writer::of(first).ended(), call_ns: first.call_ns })
    };
    chosen.map(describe).collect()
}

/// Returns each response with a revision that the store had reached when it arrived.
fn sightings<'a>(
    ops: &'a Ops<'_>,
    streams: &'a Streams<'_>,
) -> impl Iterator<Item = (i64, &'a Record)> {
    let reads = ops.observers.all().iter().chain(ops.locals.all()).copied();
    let operations = ops.made().chain(reads).map(|(revision, place)| (revision, ops.record(place)));
    let arrivals = streams.watchers.iter().flat_map(|it| it.arrivals.iter().chain([&it.created]));
    let arrivals = arrivals.chain(streams.refused.iter().map(|it| &it.answer));
    operations
        .chain(ops.renewals())
        .chain(arrivals.map(|it| (it.response.header.revision, it.record)))
}

/// Bounds the time of each revision up to `top`, and of the next one. The bounds hold for every order of writes.
fn clock(ops: &Ops<'_>, streams: &Streams<'_>, top: i64, floor_ns: u64) -> Clock {
    let (base, count) = (ops.base, (top - ops.base) as usize + 1);
    let (mut from_ns, mut by_ns) = (vec![floor_ns; count], vec![u64::MAX; count]);
    ops.each_slot(|slot, place| {
        let next = &mut from_ns[((slot - 1) / 2 - base) as usize];
        *next = ops.record(place).call_ns.max(*next);
    });
    let seen = sightings(ops, streams).filter_map(|(revision, it)| Some((revision, it.return_ns?)));
    for (revision, at_ns) in seen.chain([(ops.top, ops.seen_ns)]) {
        if revision.min(top) > base {
            let own = &mut by_ns[(revision.min(top) - base - 1) as usize];
            *own = at_ns.min(*own);
        }
    }
    for index in 1..count {
        from_ns[index] = from_ns[index].max(from_ns[index - 1]);
        by_ns[count - 1 - index] = by_ns[count - 1 - index].min(by_ns[count - index]);
    }
    Clock { base, from_ns, by_ns }
}
