//! Deduplicates proposals, so that a retried proposal is applied at most once.
//!
//! A member forwards a proposal again when it cannot know whether the first copy arrived, so both copies may end up in
//! the log. The deduplication table is part of the replicated state and of snapshots, so all members agree.
//!
//! A proposal id has the member's boot count and a sequence number, which starts at a random value on each boot. For
//! each member, the table keeps the latest boot and its applied sequence numbers: everything up to `low`, plus ranges
//! above it. Proposals from an earlier boot are dropped, since that process is gone and no client is waiting. So are
//! proposals [`WINDOW`] or more behind the newest: a proposer never keeps one pending for that long.
//!
//! # Invariants
//! - Ranges are ascending and non-adjacent, and begin above `low + 1`.
//! - The last range ends at most [`WINDOW`] above `low`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::command::ProposalId;
use crate::{planted, probe};

/// The size of the deduplication window: how far proposals of one boot may be reordered, in sequence numbers.
pub const WINDOW: u64 = 1 << 16;

/// The applied proposals of each member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proposals(BTreeMap<u64, Window>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Window {
    boot: u64,
    /// All sequence numbers up to this one were applied or have expired.
    low: u64,
    /// Inclusive ranges of applied sequence numbers above `low`, as first to last.
    ranges: BTreeMap<u64, u64>,
}

impl Proposals {
    /// Returns the table that results from applying exactly the proposals from sequence 1 up to `last`.
    pub(crate) fn up_to(last: ProposalId) -> Proposals {
        let mut windows = BTreeMap::new();
        if last.sequence > 0 {
            let window = Window { boot: last.boot, low: last.sequence, ranges: BTreeMap::new() };
            windows.insert(last.member, window);
        }
        Proposals(windows)
    }

    /// Marks a proposal as applied. Returns false if it is a duplicate or has expired, and so must be skipped.
    pub(crate) fn admit(&mut self, id: ProposalId) -> bool {
        let window = self.0.entry(id.member).or_default();
        if id.boot < window.boot {
            probe!("proposal of an earlier start refused");
            return false;
        }
        if id.boot > window.boot {
            *window = Window { boot: id.boot, ..Window::default() };
        }
        let is_new = window.admit(id.sequence);
        if !is_new {
            probe!("duplicate proposal ignored");
        }
        window.check_invariants();
        if planted!("duplicate_proposal_applied") {
            return true;
        }
        is_new
    }

    /// Returns whether a proposal was applied or has expired.
    pub(crate) fn is_past(&self, id: ProposalId) -> bool {
        let Some(window) = self.0.get(&id.member) else { return false };
        id.boot < window.boot || id.boot == window.boot && window.has(id.sequence)
    }

    /// Returns the latest applied proposal of each member.
    pub(crate) fn latest(&self) -> impl Iterator<Item = ProposalId> {
        self.0.iter().map(|(&member, window)| {
            let sequence = window.ranges.last_key_value().map_or(window.low, |(_, last)| *last);
            ProposalId { member, boot: window.boot, sequence }
        })
    }

    /// Returns the rows of [`probe::Tables::proposals`], except the one that the simulator may have added.
    #[cfg(madsim)]
    pub(crate) fn rows(&self) -> impl Iterator<Item = (u64, (u64, Vec<(u64, u64)>))> {
        self.0.iter().filter(|it| *it.0 != u64::from(probe::ALTERED_ID)).map(|(&member, window)| {
            let ranges = window.ranges.iter().map(|(first, last)| (*first, *last));
            (member, (window.boot, std::iter::once((0, window.low)).chain(ranges).collect()))
        })
    }

    /// Asserts the invariants of a table that was loaded from a file.
    pub(crate) fn check_invariants(&self) {
        self.0.values().for_each(Window::check_invariants);
    }
}

impl Window {
    fn has(&self, sequence: u64) -> bool {
        let before = self.ranges.range(..=sequence).next_back();
        sequence <= self.low || before.is_some_and(|(_, last)| sequence <= *last)
    }

    fn admit(&mut self, sequence: u64) -> bool {
        if self.has(sequence) {
            return false;
        }
        let (mut first, mut last) = (sequence, sequence);
        if let Some((&before, &end)) = self.ranges.range(..sequence).next_back()
            && end + 1 == sequence
        {
            self.ranges.remove(&before);
            first = before;
        }
        if let Some(end) = self.ranges.remove(&(sequence + 1)) {
            last = end;
        }
        self.ranges.insert(first, last);
        let newest = self.ranges.last_key_value().map_or(last, |(_, last)| *last);
        self.raise(newest.saturating_sub(WINDOW));
        true
    }

    /// Raises the low-water mark to at least `low`, and absorbs the ranges that then touch it.
    fn raise(&mut self, low: u64) {
        self.low = self.low.max(low);
        while let Some((&first, &last)) = self.ranges.first_key_value()
            && first <= self.low + 1
        {
            self.ranges.remove(&first);
            self.low = self.low.max(last);
        }
    }

    fn check_invariants(&self) {
        let mut before = self.low;
        for (&first, &last) in &self.ranges {
            assert!(
                before + 1 < first,
                "sequence range {first}..={last} is not merged with {before}"
            );
            assert!(first <= last, "sequence range {first}..={last} is inverted");
            before = last;
        }
        assert!(
            before - self.low <= WINDOW,
            "sequence {before} is outside the window above {}",
            self.low
        );
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::mvcc::tests::cases;

    fn id(boot: u64, sequence: u64) -> ProposalId {
        ProposalId { member: 7, boot, sequence }
    }

    #[test]
    fn duplicates_are_dropped_in_any_order() {
        let mut proposals = Proposals::default();
        for sequence in [1, 3, 2, 5] {
            assert!(!proposals.is_past(id(1, sequence)));
            assert!(proposals.admit(id(1, sequence)));
            assert!(proposals.is_past(id(1, sequence)));
        }
        for sequence in [5, 2, 1, 3] {
            assert!(!proposals.admit(id(1, sequence)));
        }
        assert!(!proposals.is_past(id(1, 4)));
        assert_eq!(proposals.0[&7].low, 3);
    }

    #[test]
    fn a_later_boot_expires_earlier_proposals() {
        let mut proposals = Proposals::default();
        assert!(proposals.admit(id(1, 1)));
        assert!(proposals.admit(id(2, 1)));
        assert!(!proposals.admit(id(1, 2)), "a proposal of an earlier boot must be dropped");
        assert!(proposals.admit(id(2, 2)));
        let other = ProposalId { member: 8, ..id(1, 2) };
        assert!(proposals.admit(other), "members do not share a window");
    }

    #[test]
    fn proposals_behind_the_window_are_dropped() {
        let mut proposals = Proposals::default();
        assert!(proposals.admit(id(1, WINDOW + 2)));
        assert!(!proposals.admit(id(1, 2)));
        assert!(proposals.admit(id(1, 3)));
    }

    #[test]
    #[should_panic(expected = "sequence range 4..=5 is not merged with 3")]
    fn ranges_that_touch_are_noticed() {
        let ranges = BTreeMap::from([(4, 5)]);
        Window { boot: 1, low: 3, ranges }.check_invariants();
    }

    proptest! {
        #![proptest_config(cases(200))]

        /// Within the window, the table behaves like a set of all applied sequence numbers.
        #[test]
        fn the_window_behaves_like_a_set(sequences in prop::collection::vec(1..60u64, 1..200)) {
            let (mut proposals, mut set) = (Proposals::default(), BTreeSet::new());
            for sequence in sequences {
                prop_assert_eq!(proposals.admit(id(1, sequence)), set.insert(sequence));
            }
            let window = &proposals.0[&7];
            prop_assert!((1..=window.low).all(|sequence| set.contains(&sequence)));
        }
    }
}
