//! Checks that revision order agrees with real-time order.

use super::ops::{Ops, broken};
use crate::anomaly::{REORDERED_WRITES, STALE_READ};
use crate::display;
use crate::history::Record;
use crate::verdict::Verdict;

/// A record index and the operation's slot (its position in revision order).
#[derive(Clone, Copy)]
struct Placed {
    slot: i64,
    place: u32,
}

/// Fails if an operation was called after one that is later in revision order had returned. These two
/// records alone prove the violation.
pub(crate) fn check(ops: &Ops<'_>) -> Result<(), Verdict> {
    let mut calls: Vec<(u64, Placed)> = Vec::with_capacity(ops.records.len());
    let mut returns = Vec::with_capacity(ops.records.len());
    ops.each_slot(|slot, place| {
        let record = ops.record(place);
        calls.push((record.call_ns, Placed { slot, place }));
        returns.extend(record.return_ns.map(|return_ns| (return_ns, Placed { slot, place })));
    });
    calls.sort_unstable_by_key(|(call, placed)| (*call, placed.place));
    returns.sort_unstable_by_key(|(returned, placed)| (*returned, placed.place));
    let mut returned = returns.into_iter().peekable();
    let mut latest: Option<Placed> = None;
    for (call, later) in calls {
        while let Some((_, before)) = returned.next_if(|(returned, _)| *returned < call) {
            if latest.is_none_or(|latest| latest.slot < before.slot) {
                latest = Some(before);
            }
        }
        if let Some(earlier) = latest.filter(|earlier| earlier.slot > later.slot) {
            let (a, b) = (ops.record(earlier.place), ops.record(later.place));
            return Err(violation(
                Slotted { record: a, slot: earlier.slot },
                Slotted { record: b, slot: later.slot },
            ));
        }
    }
    Ok(())
}

/// An operation and its slot: 2r for the write of revision r, 2r+1 for a read of revision r.
#[derive(Clone, Copy)]
pub(crate) struct Slotted<'a> {
    pub(crate) record: &'a Record,
    pub(crate) slot: i64,
}

/// Builds the violation for `later`, which was called after `earlier` returned but precedes it in revision order.
pub(crate) fn violation(earlier: Slotted<'_>, later: Slotted<'_>) -> Verdict {
    let (a, b) = (earlier.record, later.record);
    let (earlier, later) = (earlier.slot, later.slot);
    let gap = display::duration(b.call_ns - a.return_ns.unwrap_or(b.call_ns));
    let (was, is) = (earlier / 2, later / 2);
    let reason = if later % 2 == 1 {
        format!(
            "{} began {gap} after {} {}, but returned revision {is}",
            display::describe(b),
            display::describe(a),
            answered(earlier, was),
        )
    } else {
        format!(
            "{} began {gap} after {} {}, but produced {} revision {is}",
            display::describe(b),
            display::describe(a),
            answered(earlier, was),
            if was == is { "the same" } else { "the earlier" },
        )
    };
    let anomaly = if later % 2 == 1 { STALE_READ } else { REORDERED_WRITES };
    broken(anomaly, reason, vec![b.id, a.id], is)
}

fn answered(slot: i64, revision: i64) -> String {
    if slot % 2 == 0 {
        format!("was acknowledged at revision {revision}")
    } else {
        format!("had returned revision {revision}")
    }
}
