//! Uses real-time order to bound the slot (position in revision order) of a compaction or an error.

use std::collections::BTreeMap;

use crate::history::Record;
use crate::linearizability::checked_range::Bounds;
use crate::linearizability::ops::Ops;

/// Maps an operation's call and return times to the range of slots that it may occupy.
pub(super) struct SlotBounds<'a> {
    base: i64,
    /// Bounds computed in earlier windows of follow mode, by record id.
    known: &'a BTreeMap<u64, Bounds>,
    /// Sorted (time, slot) pairs: the highest slot of any operation that had returned by that time.
    returned: Vec<(u64, i64)>,
    /// Sorted (time, slot) pairs: the lowest slot of any operation called at or after that time.
    called: Vec<(u64, i64)>,
}

impl<'a> SlotBounds<'a> {
    pub(super) fn new(ops: &Ops<'_>, known: &'a BTreeMap<u64, Bounds>) -> Self {
        let mut returned = Vec::new();
        let mut called = Vec::new();
        ops.each_slot(|slot, place| {
            let record = ops.record(place);
            called.push((record.call_ns, slot));
            returned.extend(record.return_ns.map(|return_ns| (return_ns, slot)));
        });
        returned.sort_unstable();
        let mut highest = i64::MIN;
        for (_, slot) in &mut returned {
            highest = highest.max(*slot);
            *slot = highest;
        }
        called.sort_unstable();
        let mut lowest = i64::MAX;
        for (_, slot) in called.iter_mut().rev() {
            lowest = lowest.min(*slot);
            *slot = lowest;
        }
        SlotBounds { base: ops.base, known, returned, called }
    }

    pub(super) fn bounds(&self, record: &Record) -> Bounds {
        let before = self.returned.partition_point(|(at, _)| *at < record.call_ns);
        let first = 2 * self.base + 1;
        let low = before.checked_sub(1).map_or(first, |place| self.returned[place].1 | 1);
        let high = record.return_ns.map_or(i64::MAX, |return_ns| {
            let after = self.called.partition_point(|(at, _)| *at <= return_ns);
            self.called.get(after).map_or(i64::MAX, |(_, slot)| (slot - 1) | 1)
        });
        match self.known.get(&record.id) {
            Some(known) => Bounds { low: known.low, high: high.min(known.high) },
            None => Bounds { low, high },
        }
    }
}
