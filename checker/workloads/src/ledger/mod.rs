//! Checks that the reads of some accounts follow from each other by the transfers between them.
//!
//! A read shows the whole state, so the history falls into short steps from one read to the next. A [`Walk`] takes
//! them in turn, and tries few transfers of unknown outcome before many. Only where it gets stuck does an exhaustive
//! walk from an earlier read decide whether the history is broken. Both count their steps, and each read grants them
//! more, so the time is linear, and a read may stay undecided.

mod book;
mod step;
mod walk;

use std::collections::BTreeSet;

pub(crate) use book::{Balances, Book, Transfer};
use step::{Effort, Unknowns};
use walk::Walk;

/// How many of the latest transfers of unknown outcome a walk considers, and how many of them one step may apply. It
/// moves down this list only if it must.
const TIERS: [(usize, usize); 7] = [(0, 0), (4, 4), (500, 1), (12, 12), (64, 2), (20, 20), (40, 3)];
/// How many steps either kind of walk may save up.
const STEPS_MAX: usize = 2_000_000;
/// After a suspect read and so many undecided ones, the check gives up: later reads have still more explanations.
const UNDECIDED_MAX: usize = 100;
/// How many reads a stuck walk goes back to try again.
const RETRIED_READS: usize = 8;
/// How many later reads may show that a missing transfer was not lost, or that a dropped cut was needed.
const LATER_READS: usize = 100;
/// How many acknowledged transfers, and how many of unknown outcome, may have followed a return to an earlier state, for
/// that to be recognised.
const RECENT_TRANSFERS: (usize, usize) = (8, 3);

/// The result of a check.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    pub(crate) gap: Option<Gap>,
    /// The reads that were neither explained nor refuted.
    pub(crate) undecided: usize,
    /// The first of them that a walk with enough steps has failed to explain.
    pub(crate) suspect: Option<usize>,
}

/// Two reads, by their index in the book, between which no order of the operations leads.
#[derive(Debug)]
pub(crate) struct Gap {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The read shows an earlier state, and the read with this index is up to date again.
    Stale(usize),
    /// The read shows an earlier state, and so do the later ones.
    Lost,
    Other,
}

struct Auditor<'a> {
    book: &'a Book,
    effort: Effort,
    /// The steps that are left for exhaustive walks.
    proof_steps: usize,
    /// The transfers of unknown outcome that no read has needed, and the others with the read that did.
    unspent: BTreeSet<usize>,
    spent: Vec<(usize, usize)>,
}

pub(crate) fn audit(book: &Book, steps_per_read: usize) -> Audit {
    let mut audit = Audit::default();
    if book.reads.is_empty() {
        return audit;
    }
    let mut auditor = Auditor {
        book,
        effort: Effort { steps: STEPS_MAX, states: BTreeSet::new() },
        proof_steps: STEPS_MAX,
        unspent: book.unknown.iter().copied().collect(),
        spent: Vec::new(),
    };
    let mut walk = Walk::new(book, 0, &mut auditor.effort);
    for read in 1..book.reads.len() {
        for steps in [&mut auditor.effort.steps, &mut auditor.proof_steps] {
            *steps = STEPS_MAX.min(*steps + steps_per_read);
        }
        let (cheap, costly) = TIERS.split_at(2);
        if auditor.follow(&mut walk, read, cheap) {
            continue;
        }
        // A walk that was cut short misses reads that are right, which are an earlier state with the latest transfers.
        let is_whole = walk.cut_short_at.is_none_or(|at| at + LATER_READS < read);
        let is_surprising = is_whole && auditor.effort.steps > 0;
        if auditor.follow(&mut walk, read, costly) {
            continue;
        }
        let has_gone_back = is_surprising && auditor.shows_earlier_state(&walk, read);
        let retried = auditor.retry(read);
        // A second try that succeeds makes a violation unlikely.
        let steps = auditor.proof_steps / if retried.is_some() { 50 } else { 1 };
        if let Some((from, to)) = auditor.refute(read, steps) {
            let cause = match has_gone_back.then(|| auditor.catches_up(from, to)) {
                Some(Some(later)) => Cause::Stale(later),
                Some(None) => Cause::Lost,
                None => Cause::Other,
            };
            audit.gap = Some(Gap { from, to, cause });
            break;
        }
        audit.undecided += usize::from(retried.is_none());
        audit.suspect = audit.suspect.or((is_surprising && retried.is_none()).then_some(read));
        if audit.suspect.is_some() && audit.undecided >= UNDECIDED_MAX {
            audit.undecided += book.reads.len() - 1 - read;
            break;
        }
        walk = retried.unwrap_or_else(|| Walk::new(book, read, &mut auditor.effort));
    }
    audit
}

impl<'a> Auditor<'a> {
    /// Takes a walk past its next read, with the first tier that explains it.
    fn follow(&mut self, walk: &mut Walk<'_>, read: usize, tiers: &[(usize, usize)]) -> bool {
        let called = walk.approach(read);
        let is_explained = tiers.iter().any(|&(latest, most)| {
            let latest = latest.min(self.effort.steps);
            let pool: Vec<usize> =
                self.unspent.range(..called).rev().take(latest).copied().collect();
            walk.pass(read, Unknowns { pool: &pool, most, is_exhaustive: false }, &mut self.effort)
        });
        for transfer in walk.take_used() {
            self.unspent.remove(&transfer);
            self.spent.push((read, transfer));
        }
        is_explained
    }

    /// Makes the transfers available again that the reads after `start` have needed.
    fn unspend(&mut self, start: usize) {
        while let Some((_, transfer)) = self.spent.pop_if(|(needed_by, _)| start < *needed_by) {
            self.unspent.insert(transfer);
        }
    }

    /// Repeats the last steps with more transfers of unknown outcome, since the cheapest explanation may be wrong.
    fn retry(&mut self, read: usize) -> Option<Walk<'a>> {
        let start = self.book.read_before(read, RETRIED_READS);
        self.unspend(start);
        let mut walk = Walk::new(self.book, start, &mut self.effort);
        (start + 1..=read).all(|next| self.follow(&mut walk, next, &TIERS[1..])).then_some(walk)
    }

    /// Walks exhaustively to `read`, from ever earlier reads. Returns the first and the last read of a walk that fails.
    fn refute(&mut self, read: usize, steps: usize) -> Option<(usize, usize)> {
        let effort = &mut Effort { steps, states: BTreeSet::new() };
        let mut distance = 1;
        let gap = loop {
            let start = self.book.read_before(read, distance);
            let mut walk = Walk::new(self.book, start, effort);
            let stuck_at = (start + 1..=read).find(|next| {
                let called = walk.approach(*next);
                let unknown = &self.book.unknown;
                let pool = &unknown[..unknown.partition_point(|transfer| *transfer < called)];
                let all = Unknowns { pool, most: pool.len(), is_exhaustive: true };
                effort.steps == 0 || !walk.pass(*next, all, effort)
            });
            if stuck_at.is_some() || start == 0 {
                break stuck_at.filter(|_| effort.steps > 0).map(|end| (start, end));
            }
            distance = 2 * (read - start);
        };
        self.proof_steps -= steps - effort.steps;
        gap
    }

    /// Returns whether a read is an earlier state with some of the latest transfers.
    fn shows_earlier_state(&self, walk: &Walk<'_>, read: usize) -> bool {
        let mut states = vec![book::digest(&self.book.reads[read].balances)];
        let (acknowledged, unknown) = RECENT_TRANSFERS;
        let unknown = self.unspent.range(..walk.transfers_called).rev().take(unknown).copied();
        for transfer in walk.latest_transfers(acknowledged).chain(unknown) {
            let change = self.book.transfers[transfer].digest();
            states.extend(states.clone().into_iter().map(|state| state.wrapping_sub(change)));
        }
        states.iter().any(|state| self.effort.states.contains(state))
    }

    /// Returns a read after `wrong` that follows from `start`.
    fn catches_up(&mut self, start: usize, wrong: usize) -> Option<usize> {
        let reads = &self.book.reads;
        let later =
            (wrong + 1..reads.len()).filter(|it| reads[wrong].span.end < reads[*it].span.call);
        self.effort.steps = STEPS_MAX;
        later.take(LATER_READS).find(|later| {
            self.unspend(start);
            let mut walk = Walk::new(self.book, start, &mut self.effort);
            walk.ignore_reads_before(reads[*later].span.call);
            self.follow(&mut walk, *later, &TIERS[..4])
        })
    }
}
