//! The ordered list of segments, with running totals of their record sizes.
//!
//! Every write creates a new version of the list while readers hold old ones. So the list is split into *runs* that
//! versions share: a clone copies one pointer per run, and a change copies only the runs that it touches.

use std::ops::{Bound, Index, Range, RangeBounds as _};
use std::sync::Arc;

use super::tables::{LiveRecords, SegmentEntry};
use crate::mvcc::record::Revision;

/// The maximum number of segments in a run. Small in tests, to produce several runs.
const RUN: usize = if cfg!(test) { 4 } else { 128 };

/// A copy-on-write list of segments in revision order, indexed from 0.
#[derive(Clone, Debug, Default)]
pub(super) struct List {
    /// No run is empty.
    runs: Vec<SegmentRun>,
    bytes: u64,
    removed_bytes: u64,
}

#[derive(Clone, Debug)]
struct SegmentRun {
    /// The list index of the run's first segment.
    first: usize,
    held: Arc<[SegmentEntry]>,
}

impl List {
    pub(super) fn len(&self) -> usize {
        self.runs.last().map_or(0, |run| run.first + run.held.len())
    }

    /// Returns the total bytes of live records and of removed records.
    pub(super) fn bytes(&self) -> (u64, u64) {
        (self.bytes, self.removed_bytes)
    }

    /// Returns the run that contains segment `at`, or the last run if `at` is past the end.
    fn run_of(&self, at: usize) -> usize {
        self.runs.partition_point(|run| run.first <= at).saturating_sub(1)
    }

    pub(super) fn get(&self, at: usize) -> Option<&SegmentEntry> {
        let run = self.runs.get(self.run_of(at))?;
        run.held.get(at - run.first)
    }

    pub(super) fn last(&self) -> Option<&SegmentEntry> {
        self.runs.last()?.held.last()
    }

    /// Iterates over the segments in an index range.
    pub(super) fn range(
        &self,
        Range { start, end }: Range<usize>,
    ) -> impl Iterator<Item = &SegmentEntry> {
        let runs = self.runs[self.run_of(start)..].iter();
        runs.flat_map(move |run| &run.held[start.saturating_sub(run.first)..]).take(end - start)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &SegmentEntry> {
        self.range(0..self.len())
    }

    fn partition_point(&self, is_before: impl Fn(&SegmentEntry) -> bool + Copy) -> usize {
        let run = self.runs.partition_point(|run| run.held.last().is_some_and(is_before));
        self.runs.get(run).map_or(self.len(), |run| run.first + run.held.partition_point(is_before))
    }

    /// Returns the index of the first segment whose last revision is not before `from`.
    pub(super) fn position(&self, from: Bound<Revision>) -> usize {
        self.partition_point(|held| !(from, Bound::Unbounded).contains(&held.last))
    }

    /// Returns the indexes of the segments that are still buffered in memory. They are always last.
    pub(super) fn buffered(&self) -> Range<usize> {
        self.partition_point(|held| held.segment.label().is_some())..self.len()
    }

    /// Returns the total bytes of live records in `segments`.
    pub(super) fn bytes_of(&self, segments: Range<usize>) -> u64 {
        self.range(segments).map(|held| held.alive.bytes).sum()
    }

    /// Marks record `number`, of size `bytes`, as removed from segment `at`. Returns the segment's live records.
    pub(super) fn remove_record(&mut self, at: usize, number: usize, bytes: u32) -> &LiveRecords {
        self.bytes -= u64::from(bytes);
        self.removed_bytes += u64::from(bytes);
        let run = self.run_of(at);
        let SegmentRun { first, held } = &mut self.runs[run];
        let alive = &mut Arc::make_mut(held)[at - *first].alive;
        alive.remove(number, bytes);
        alive
    }

    /// Adds segments at the end.
    pub(super) fn append(&mut self, new: Vec<SegmentEntry>) {
        self.splice(self.len()..self.len(), new);
    }

    /// Replaces the segments in `old` with `new`, and returns the replaced ones.
    pub(super) fn splice(
        &mut self,
        old: Range<usize>,
        new: Vec<SegmentEntry>,
    ) -> Vec<SegmentEntry> {
        // Rebalance the following run too, so that short runs do not accumulate.
        let runs = self.run_of(old.start)..self.runs.len().min(self.run_of(old.end) + 2);
        let mut first = self.runs.get(runs.start).map_or(0, |run| run.first);
        let touched = self.runs[runs.clone()].iter();
        let mut all: Vec<SegmentEntry> = touched.flat_map(|run| run.held.iter().cloned()).collect();
        for SegmentEntry { alive, .. } in &new {
            self.bytes += alive.bytes;
            self.removed_bytes += alive.removed_bytes;
        }
        let old: Vec<SegmentEntry> = all.splice(old.start - first..old.end - first, new).collect();
        for SegmentEntry { alive, .. } in &old {
            self.bytes -= alive.bytes;
            self.removed_bytes -= alive.removed_bytes;
        }
        let each = all.len().div_ceil(all.len().div_ceil(crate::threshold!(RUN, 2)).max(1)).max(1);
        let start = runs.start;
        self.runs
            .splice(runs, all.chunks(each).map(|held| SegmentRun { first, held: held.into() }));
        for run in &mut self.runs[start..] {
            run.first = first;
            first += run.held.len();
        }
        old
    }

    /// Asserts that the segments are in order and that the running totals are correct.
    pub(super) fn check_invariants(&self) {
        assert!(
            self.iter().is_sorted_by(|a, b| a.last < b.last),
            "segments out of order: {self:?}"
        );
        let removed_bytes: u64 = self.iter().map(|held| held.alive.removed_bytes).sum();
        assert_eq!(
            self.bytes(),
            (self.bytes_of(0..self.len()), removed_bytes),
            "running totals differ from the segments' sizes"
        );
    }
}

impl Index<usize> for List {
    type Output = SegmentEntry;

    fn index(&self, at: usize) -> &SegmentEntry {
        self.get(at).expect("segment index out of range")
    }
}
