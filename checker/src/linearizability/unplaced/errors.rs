//! Checks that each definite error is justified by the state of the store.

use std::fmt::Write as _;

use super::compactions::Compaction;
use super::past_revisions;
use super::slots::SlotBounds;
use crate::anomaly::WRONG_ERROR;
use crate::display;
use crate::history::{Blob, Record, Request, Response, RpcError, is_local};
use crate::linearizability::checked_range::Bounds;
use crate::linearizability::indeterminate::{IndeterminateWrites, reads};
use crate::linearizability::neighbours::{Sides, with_neighbours};
use crate::linearizability::ops::{Ops, broken};
use crate::model::{Refusal, Store};
use crate::skipped::Skip;
use crate::verdict::{LINEARIZABILITY, Verdict};

const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// Everything that may explain a definite error.
pub(super) struct ErrorContext<'a, 'b> {
    pub(super) ops: &'b Ops<'a>,
    pub(super) slots: SlotBounds<'b>,
    /// Sorted by revision, then by call time.
    pub(super) compactions: &'b [Compaction<'a>],
    pub(super) store: &'b Store,
    pub(super) indeterminate: &'b IndeterminateWrites<'a>,
}

/// Checks that the store could have returned the record's error at some point during the call.
pub(super) fn error(
    record: &Record,
    context: &ErrorContext<'_, '_>,
    steps: &mut u64,
) -> Result<(), Verdict> {
    let ErrorContext { slots, compactions: all, store, indeterminate, .. } = context;
    let Some(Response::Error(RpcError { message, .. })) = &record.response else {
        return Ok(()); // the request was never sent
    };
    let mut bounds = slots.bounds(record);
    if is_local(&record.request) {
        bounds.low = 2 * store.floor() + 1;
    }
    let asked = match &record.request {
        Request::Range(range) => vec![range.revision],
        Request::Txn(_) => past_revisions(&record.request).collect(),
        Request::Compact(compact) => vec![compact.revision],
        _ => Vec::new(),
    };
    let explained = if message == COMPACTED {
        let inclusive = matches!(record.request, Request::Compact(_));
        // The revision may have been compacted before the history began.
        let past = |asked: &i64| store.floor() > 1 && *asked <= store.floor();
        asked.iter().any(|asked| past(asked) || compacted(record, *asked, inclusive, bounds, all))
    } else if message == Refusal::FutureRevision.text() {
        // Assume the lowest store revision that real-time order allows.
        asked.iter().any(|asked| bounds.low / 2 < *asked) || is_local(&record.request)
    } else if message == Refusal::KeyNotFound.text() {
        let last = (bounds.high / 2).min(store.revision());
        // An indeterminate write may have deleted the key at any time.
        let spans = reads(&record.request);
        let mut unknown = 0..indeterminate.len() as u32;
        let mut found =
            unknown.any(|number| spans.iter().any(|span| indeterminate.touches(number, span)));
        found |= bounds.low / 2 < store.floor(); // a compaction may have removed the key
        for revision in bounds.low / 2..=last.max(bounds.low / 2) {
            if found {
                break;
            }
            if *steps == 0 {
                let reason = format!(
                    "cannot decide whether {} was correctly rejected with \"{message}\": it may have run \
                     at any revision from {} to {last}, and the check ran out of steps at revision \
                     {revision}; raise the limit with --steps",
                    display::describe(record),
                    bounds.low / 2
                );
                return Err(Verdict::unknown(LINEARIZABILITY, reason, vec![record.id]));
            }
            *steps -= 1;
            found = store.at(revision).refusal(&record.request) == Some(Refusal::KeyNotFound);
        }
        found
    } else {
        true
    };
    if explained {
        if !is_certain(record, message, context, bounds.low / 2) {
            context.ops.skip(Skip::ErrorState, record);
        }
        return Ok(());
    }
    Err(unexplained(record, message, context, bounds.low / 2))
}

/// Returns whether an error that may be justified is so in every order. The request saw at least revision `from`.
fn is_certain(record: &Record, message: &str, context: &ErrorContext<'_, '_>, from: i64) -> bool {
    let store = context.store;
    if message == COMPACTED {
        let needed = match &record.request {
            Request::Range(range) => range.revision.saturating_add(1),
            Request::Compact(compact) => compact.revision,
            _ => return false,
        };
        let first = context.compactions.partition_point(|it| it.revision < needed);
        return context.compactions[first..]
            .iter()
            .any(|it| it.done && it.record.return_ns < Some(record.call_ns));
    }
    let mut refusals = [Refusal::FutureRevision, Refusal::KeyNotFound].into_iter();
    let Some(refusal) = refusals.find(|it| it.text() == message) else { return true };
    matches!(record.request, Request::Compact(_))
        || (store.floor()..=store.revision()).contains(&from)
            && store.at(from).refusal(&record.request) == Some(refusal)
}

/// Builds the violation for an unjustified error. `from` is the lowest revision the request can have seen.
fn unexplained(
    record: &Record,
    message: &str,
    context: &ErrorContext<'_, '_>,
    from: i64,
) -> Verdict {
    let ErrorContext { ops, compactions: all, store, .. } = context;
    let reason = format!(
        "{}, called at {}, was rejected with \"{message}\", but that error did not apply at any time \
         during the call",
        display::describe(record),
        display::time(record.call_ns)
    );
    let (mut reason, mut evidence) = with_neighbours(
        ops,
        record,
        reason,
        Sides { before: message == Refusal::FutureRevision.text(), after: false },
    );
    if message == Refusal::KeyNotFound.text() {
        reason.push_str(": the key existed throughout");
        let kept = kept(&record.request).and_then(|key| store.at(from).get(key));
        let writer =
            kept.and_then(|kept| Some((kept.mod_revision, ops.mutator(kept.mod_revision)?)));
        if let Some((written, writer)) = writer {
            let writer = ops.record(writer);
            let _ = write!(reason, ", {}", display::last_written(written, writer, record));
            evidence.push(writer.id);
        }
    }
    if message == COMPACTED {
        let highest = all.iter().rev().find(|one| record.return_ns >= Some(one.record.call_ns));
        match highest {
            Some(one) => {
                let _ = write!(
                    reason,
                    ": by then the highest compaction was {}",
                    display::describe(one.record)
                );
                evidence.push(one.record.id);
            }
            None => reason.push_str(": no compaction had been requested by then"),
        }
    }
    broken(WRONG_ERROR, reason, evidence, from)
}

/// Returns the key of a put, which must exist if the put sets `ignore_value` or `ignore_lease`.
fn kept(request: &Request) -> Option<&Blob> {
    match request {
        Request::Put(put) => Some(&put.key),
        _ => None,
    }
}

fn compacted(
    record: &Record,
    asked: i64,
    inclusive: bool,
    bounds: Bounds,
    all: &[Compaction<'_>],
) -> bool {
    if inclusive && asked <= 0 {
        return true; // implementations differ on whether revision 0 counts as compacted
    }
    all.iter().any(|compaction| {
        let above = compaction.revision > asked || inclusive && compaction.revision == asked;
        let called = record.return_ns.is_none_or(|at| compaction.record.call_ns <= at);
        above && called && (!compaction.done || compaction.bounds.low <= bounds.high)
    })
}
