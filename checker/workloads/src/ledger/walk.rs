//! Follows the reads of a history in the order of their ends, and keeps the ways in which it may have got there.

use std::collections::{BTreeMap, BTreeSet};

use super::book::{Book, digest};
use super::step::{Effort, Open, Remainder, Unknowns, explain};
use crate::Moment;

/// The most cuts that a walk keeps, unless it is exhaustive.
const CUTS_MAX: usize = 64;

/// A point in one order of the operations, just after a read.
#[derive(Clone)]
struct Cut {
    /// A read that has its balances.
    state: usize,
    left: Remainder,
    /// The waiting reads that come before it.
    passed: BTreeSet<usize>,
}

pub(super) struct Walk<'a> {
    book: &'a Book,
    /// The reads that began before this are ignored.
    start: Moment,
    cuts: Vec<Cut>,
    /// The reads that have begun, and that not every cut has passed.
    waiting: BTreeSet<usize>,
    /// How many reads and transfers have begun.
    reads_called: usize,
    pub(super) transfers_called: usize,
    /// The latest read at which it may have dropped a cut that it will need.
    pub(super) cut_short_at: Option<usize>,
}

/// The cuts that have yet to take a step, with those that have settled the fewest transfers first. Each has the sets of
/// reads that it may have passed; none is a subset of another.
type Agenda = BTreeMap<(isize, usize, Remainder), Vec<BTreeSet<usize>>>;

impl<'a> Walk<'a> {
    /// Begins at a read, of which it assumes only that it is right.
    pub(super) fn new(book: &'a Book, read: usize, effort: &mut Effort) -> Walk<'a> {
        let first = &book.reads[read];
        let (call, start) = (first.span.call, first.span.end);
        let transfers_called = book.transfers.partition_point(|it| it.span.call < start);
        let earliest = book.latest_ends.partition_point(|end| *end < call).min(transfers_called);
        effort.spend(transfers_called - earliest);
        effort.states.insert(digest(&first.balances));
        let overlaps =
            |transfer: &usize| book.transfers[*transfer].span.acknowledged() > Some(call);
        let open = (earliest..transfers_called).filter(overlaps);
        let open = open.map(|transfer| Open { transfer, is_optional: true }).collect();
        let left = Remainder { open, used: Vec::new() };
        let cuts = vec![Cut { state: first.state, left, passed: BTreeSet::new() }];
        let waiting = BTreeSet::new();
        let mut walk = Walk {
            book,
            start,
            cuts,
            waiting,
            reads_called: 0,
            transfers_called,
            cut_short_at: None,
        };
        walk.ignore_reads_before(start);
        walk
    }

    pub(super) fn ignore_reads_before(&mut self, start: Moment) {
        let Book { reads, reads_by_call, .. } = self.book;
        self.start = start;
        self.reads_called = reads_by_call.partition_point(|read| reads[*read].span.call < start);
    }

    /// Takes in what began before the end of a read. Returns the number of transfers that did.
    pub(super) fn approach(&mut self, read: usize) -> usize {
        let Book { reads, reads_by_call, transfers, .. } = self.book;
        let end = reads[read].span.end;
        for called in &reads_by_call[self.reads_called..] {
            if end < reads[*called].span.call {
                break;
            }
            self.waiting.extend((read <= *called).then_some(*called));
            self.reads_called += 1;
        }
        let called = transfers.partition_point(|transfer| transfer.span.call < end);
        let new = (self.transfers_called..called)
            .filter(|it| transfers[*it].span.acknowledged().is_some());
        for cut in &mut self.cuts {
            cut.left.open.extend(new.clone().map(|transfer| Open { transfer, is_optional: false }));
        }
        self.transfers_called = called;
        called
    }

    /// Moves each cut past a read. If none gets there, it returns false and changes nothing.
    pub(super) fn pass(
        &mut self,
        read: usize,
        unknowns: Unknowns<'_>,
        effort: &mut Effort,
    ) -> bool {
        let reads = &self.book.reads;
        if reads[read].span.call < self.start {
            return true;
        }
        let mut agenda = Agenda::new();
        for cut in &self.cuts {
            self.add(&mut agenda, cut.clone(), effort);
        }
        let mut arrived = Vec::new();
        while let Some(((_, state, left), alternatives)) = agenda.pop_first() {
            for mut passed in alternatives {
                if passed.remove(&read) {
                    arrived.push(Cut { state, left: left.clone(), passed });
                    continue;
                }
                for next in self.waiting.difference(&passed) {
                    let ends = [&reads[state], &reads[*next]];
                    for left in explain(self.book, ends, &left, unknowns, effort) {
                        let passed = passed.iter().chain([next]).copied().collect();
                        self.add(&mut agenda, Cut { state: ends[1].state, left, passed }, effort);
                    }
                }
            }
        }
        if arrived.is_empty() {
            return false;
        }
        if !unknowns.is_exhaustive {
            // Of the cuts that differ only in their transfers of unknown outcome, the most frugal is kept.
            arrived.sort_by_key(|cut| cut.left.used.len());
            let mut seen = BTreeSet::new();
            arrived.retain(|cut| seen.insert((cut.left.open.clone(), cut.passed.clone())));
            if arrived.len() > CUTS_MAX || effort.steps == 0 {
                self.cut_short_at = Some(read);
            }
            arrived.truncate(CUTS_MAX);
        }
        self.cuts = arrived;
        self.waiting.remove(&read);
        true
    }

    fn add(&self, agenda: &mut Agenda, cut: Cut, effort: &mut Effort) {
        let Book { reads, transfers, .. } = self.book;
        let Cut { state, left, mut passed } = cut;
        effort.spend(8 + self.waiting.len() + left.open.len() + left.used.len());
        // To pass a read that needs no transfer loses no order.
        let first_end = left.open.iter().map(|open| transfers[open.transfer].span.end).min();
        let is_here = |read: &&usize| {
            reads[**read].state == state
                && first_end.is_none_or(|end| reads[**read].span.call < end)
        };
        passed.extend(self.waiting.iter().filter(is_here));
        let settled = left.used.len() as isize - left.open.len() as isize;
        let alternatives = agenda.entry((settled, state, left)).or_default();
        effort.spend(alternatives.len());
        if !alternatives.iter().any(|other| passed.is_subset(other)) {
            alternatives.retain(|other| !other.is_subset(&passed));
            alternatives.push(passed);
        }
    }

    /// Removes and returns the transfers of unknown outcome that every cut has applied.
    pub(super) fn take_used(&mut self) -> Vec<usize> {
        let mut common = self.cuts[0].left.used.clone();
        common.retain(|transfer| self.cuts.iter().all(|cut| cut.left.used.contains(transfer)));
        for cut in &mut self.cuts {
            cut.left.used.retain(|transfer| !common.contains(transfer));
        }
        common
    }

    /// Returns the latest acknowledged transfers that are open.
    pub(super) fn latest_transfers(&self, count: usize) -> impl Iterator<Item = usize> {
        self.cuts[0].left.open.iter().rev().take(count).map(|open| open.transfer)
    }
}
