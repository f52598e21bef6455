//! Limits the CPU time of the copies to a share of the run's, and favours the rare kinds of moments.
//!
//! Costs are estimated in bytes copied, because measured time would make a verdict depend on the machine.

use std::collections::BTreeMap;

/// What each event of the run adds to the budget.
const PER_EVENT: u64 = 400;
/// The budget at the start, so that a shrunk run still affords the copy that fails.
const INITIAL: u64 = 8 << 20;
/// The cost of opening empty files.
const PER_COPY: u64 = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Budget {
    total: u64,
    by_moment: BTreeMap<&'static str, u64>,
}

impl Budget {
    /// Returns whether a run with this many events can afford a copy of `bytes`, and if so charges it.
    ///
    /// A kind of moment must leave twice as much as it has spent, so the frequent kinds never starve the others. The
    /// first moment of a kind may overdraw.
    pub(super) fn admits(&mut self, moment: &'static str, bytes: u64, events: u64) -> bool {
        let (cost, earned) = (PER_COPY + bytes, INITIAL + events * PER_EVENT);
        let spent = self.by_moment.entry(moment).or_default();
        let limit = if *spent == 0 { earned + earned / 2 } else { earned };
        let is_admitted = self.total + cost + 2 * *spent <= limit;
        if is_admitted {
            *spent += cost;
            self.total += cost;
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_moment_leaves_room_for_a_rare_one() {
        let mut budget = Budget::default();
        while budget.admits("frequent", 0, 0) {}
        assert!(budget.total < INITIAL / 2);
        assert!(!budget.admits("rare", 2 * INITIAL, 0));
        assert!(budget.admits("rare", INITIAL, 0));
        assert!(budget.admits("frequent", 0, INITIAL), "the budget grows with the run");
    }
}
