//! An interval set for mostly consecutive integers. Memory use grows only with the number of gaps.

use std::collections::BTreeMap;

/// Maps the first number of each run of consecutive numbers to the last.
///
/// Invariants: `first <= last` for every run, and runs neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs(BTreeMap<u64, u64>);

impl Runs {
    pub(super) fn contains(&self, number: u64) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, last)| *last >= number)
    }

    /// Inserts `number`. Returns false if it was already present.
    pub(super) fn insert(&mut self, number: u64) -> bool {
        let before = self.0.range(..=number).next_back().map(|(first, last)| (*first, *last));
        if before.is_some_and(|(_, last)| last >= number) {
            return false;
        }
        let first = match before {
            Some((first, last)) if last + 1 == number => first,
            _ => number,
        };
        let after = number.checked_add(1).and_then(|next| self.0.remove(&next));
        self.0.insert(first, after.unwrap_or(number));
        if cfg!(debug_assertions) {
            self.check_run(first);
        }
        true
    }

    /// Asserts the invariants of the run that starts at `first`.
    fn check_run(&self, first: u64) {
        let last = self.0[&first];
        assert!(first <= last, "the run {first}..={last} ends before it begins");
        let before = self.0.range(..first).next_back().map(|(_, last)| *last);
        let gap = before.is_none_or(|before| before < first.saturating_sub(1));
        assert!(gap, "no gap between the run ending at {before:?} and the run starting at {first}");
        let after = self.0.range(first..).nth(1).map(|(first, _)| *first);
        let gap = after.is_none_or(|after| last < after.saturating_sub(1));
        assert!(gap, "no gap between the run ending at {last} and the run starting at {after:?}");
    }

    #[cfg(test)]
    fn runs(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_adjacent_runs() {
        let mut runs = Runs::default();
        for number in (0..1_000).rev().step_by(2).chain([u64::MAX, u64::MAX - 1]) {
            assert!(runs.insert(number) && !runs.insert(number));
        }
        assert_eq!(runs.runs(), 501);
        assert!(runs.contains(999) && !runs.contains(998) && runs.contains(u64::MAX));
        for number in (0..1_000).step_by(2) {
            assert!(runs.insert(number));
        }
        assert_eq!(runs.runs(), 2);
        assert!((0..1_000).all(|number| runs.contains(number)) && !runs.contains(1_000));
    }

    fn broken(runs: [(u64, u64); 2], first: u64) {
        Runs(BTreeMap::from(runs)).check_run(first);
    }

    #[test]
    #[should_panic(expected = "the run 5..=4 ends before it begins")]
    fn detects_reversed_run() {
        broken([(1, 2), (5, 4)], 5);
    }

    #[test]
    #[should_panic(expected = "ending at Some(4) and the run starting at 5")]
    fn detects_adjacent_runs() {
        broken([(1, 4), (5, 6)], 5);
    }

    #[test]
    #[should_panic(expected = "ending at 6 and the run starting at Some(6)")]
    fn detects_overlapping_runs() {
        broken([(1, 6), (6, 9)], 1);
    }
}
