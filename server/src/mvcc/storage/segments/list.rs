//! The segments of the tables, in order, and what their records add up to.
//!
//! Every write makes new tables, while readers hold the old ones. So the list lies in *runs* that its clones share: a
//! clone copies a pointer for each run, and a change copies the run that it touches.

use std::ops::{Bound, Index, Range, RangeBounds as _};
use std::sync::Arc;

use super::tables::{Alive, Held};
use crate::mvcc::record::Revision;

/// Most segments of a run. Few in tests, so that there are several runs.
const RUN: usize = if cfg!(test) { 4 } else { 128 };

/// See the head of the file. Segments are numbered from 0.
#[derive(Clone, Debug, Default)]
pub(super) struct List {
    /// None is empty.
    runs: Vec<Run>,
    bytes: u64,
    removed_bytes: u64,
}

#[derive(Clone, Debug)]
struct Run {
    /// The number of its first segment.
    first: usize,
    held: Arc<[Held]>,
}

impl List {
    pub(super) fn len(&self) -> usize {
        self.runs.last().map_or(0, |run| run.first + run.held.len())
    }

    /// Bytes of all records that are not removed, and of the others.
    pub(super) fn bytes(&self) -> (u64, u64) {
        (self.bytes, self.removed_bytes)
    }

    /// The run of a segment; the last run for a number behind the list.
    fn run_of(&self, at: usize) -> usize {
        self.runs.partition_point(|run| run.first <= at).saturating_sub(1)
    }

    pub(super) fn get(&self, at: usize) -> Option<&Held> {
        let run = self.runs.get(self.run_of(at))?;
        run.held.get(at - run.first)
    }

    pub(super) fn last(&self) -> Option<&Held> {
        self.runs.last()?.held.last()
    }

    /// The segments with these numbers.
    pub(super) fn range(&self, Range { start, end }: Range<usize>) -> impl Iterator<Item = &Held> {
        let runs = self.runs[self.run_of(start)..].iter();
        runs.flat_map(move |run| &run.held[start.saturating_sub(run.first)..]).take(end - start)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Held> {
        self.range(0..self.len())
    }

    fn partition_point(&self, is_before: impl Fn(&Held) -> bool + Copy) -> usize {
        let run = self.runs.partition_point(|run| run.held.last().is_some_and(is_before));
        self.runs.get(run).map_or(self.len(), |run| run.first + run.held.partition_point(is_before))
    }

    /// The first segment that ends at a revision or behind it.
    pub(super) fn position(&self, from: Bound<Revision>) -> usize {
        self.partition_point(|held| !(from, Bound::Unbounded).contains(&held.last))
    }

    /// The segments that wait. They are the last ones.
    pub(super) fn waiting(&self) -> Range<usize> {
        self.partition_point(|held| held.segment.label().is_some())..self.len()
    }

    /// Bytes of the records of some segments, without the removed ones.
    pub(super) fn bytes_of(&self, segments: Range<usize>) -> u64 {
        self.range(segments).map(|held| held.alive.bytes).sum()
    }

    /// Removes a record of so many bytes from a segment. Returns what is left of the segment.
    pub(super) fn remove_record(&mut self, at: usize, number: usize, bytes: u32) -> &Alive {
        self.bytes -= u64::from(bytes);
        self.removed_bytes += u64::from(bytes);
        let run = self.run_of(at);
        let Run { first, held } = &mut self.runs[run];
        let alive = &mut Arc::make_mut(held)[at - *first].alive;
        alive.remove(number, bytes);
        alive
    }

    /// Adds segments at the end.
    pub(super) fn append(&mut self, new: Vec<Held>) {
        self.splice(self.len()..self.len(), new);
    }

    /// Puts segments in the place of others, and returns those.
    pub(super) fn splice(&mut self, old: Range<usize>, new: Vec<Held>) -> Vec<Held> {
        // The run behind them is cut anew with them, so that no short runs pile up.
        let runs = self.run_of(old.start)..self.runs.len().min(self.run_of(old.end) + 2);
        let mut first = self.runs.get(runs.start).map_or(0, |run| run.first);
        let touched = self.runs[runs.clone()].iter();
        let mut all: Vec<Held> = touched.flat_map(|run| run.held.iter().cloned()).collect();
        for Held { alive, .. } in &new {
            self.bytes += alive.bytes;
            self.removed_bytes += alive.removed_bytes;
        }
        let old: Vec<Held> = all.splice(old.start - first..old.end - first, new).collect();
        for Held { alive, .. } in &old {
            self.bytes -= alive.bytes;
            self.removed_bytes -= alive.removed_bytes;
        }
        let each = all.len().div_ceil(all.len().div_ceil(RUN).max(1)).max(1);
        let start = runs.start;
        self.runs.splice(runs, all.chunks(each).map(|held| Run { first, held: held.into() }));
        for run in &mut self.runs[start..] {
            run.first = first;
            first += run.held.len();
        }
        old
    }

    /// Asserts that the segments are in order, and that the sums are theirs.
    pub(super) fn check_invariants(&self) {
        assert!(self.iter().is_sorted_by(|a, b| a.last < b.last), "segments in order: {self:?}");
        let removed_bytes: u64 = self.iter().map(|held| held.alive.removed_bytes).sum();
        assert_eq!(self.bytes(), (self.bytes_of(0..self.len()), removed_bytes), "running sums");
    }
}

impl Index<usize> for List {
    type Output = Held;

    fn index(&self, at: usize) -> &Held {
        self.get(at).expect("the list has that segment")
    }
}
