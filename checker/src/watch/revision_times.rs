//! Computes the earliest time at which each revision can have been observed.

use crate::history::Outcome;
use crate::linearizability::ops::Ops;

/// The earliest time at which each revision can have been observed.
pub(super) struct RevisionTimes {
    /// The first revision whose write is in the checked records.
    pub(super) first: i64,
    /// The last revision whose write is known.
    pub(super) top: i64,
    /// At index `r - first`: the call time and operation index of the latest-called write up to revision `r`.
    /// A revision cannot exist before the writes of all earlier revisions have been called.
    pub(super) called: Vec<(u64, u32)>,
    /// The sorted call times of the indeterminate writes that were not assigned a revision. Each may have created
    /// one more revision after the last known one.
    pub(super) spare: Vec<u64>,
}

impl RevisionTimes {
    /// `chosen` lists the indeterminate writes that were assigned a revision, as `(revision, operation index)`.
    pub(super) fn new(ops: &Ops<'_>, top: i64, chosen: &[(i64, u32)]) -> Self {
        let mut called = Vec::new();
        let mut latest = (0, 0);
        let mut placed = chosen.iter().peekable();
        let first = ops.base + 1;
        for revision in first..=top {
            let unknown = placed.next_if(|(at, _)| *at == revision).map(|(_, place)| *place);
            // Only acknowledged writes give a bound: a write of unknown outcome may not be the revision's real writer.
            if let (None, Some(place)) = (unknown, ops.mutator(revision)) {
                latest = latest.max((ops.record(place).call_ns, place));
            }
            called.push(latest);
        }
        let mut taken: Vec<u32> = chosen.iter().map(|(_, place)| *place).collect();
        taken.sort_unstable();
        // Exclude acknowledged revocations: they created either the revision in their header or none.
        let free = ops.unknown.iter().filter(|place| {
            let open = ops.record(**place).outcome == Outcome::Unknown;
            open && taken.binary_search(place).is_err()
        });
        let spare = free.map(|place| ops.record(*place).call_ns);
        // Each revision with an ambiguous writer used up one of these writes, so drop that many of the earliest.
        let spare = spare.skip(ops.ambiguities.len()).collect();
        RevisionTimes { first, top, called, spare }
    }
}
