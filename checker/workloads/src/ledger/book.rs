//! The transfers and the reads of a history, in the orders that a walk needs.

use std::collections::BTreeMap;

use crate::operation::Span;
use crate::{Moment, Outcome};

/// The balances that are not zero, by the index of their account.
pub(crate) type Balances = BTreeMap<usize, i128>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    pub(crate) span: Span,
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) amount: i128,
}

impl Transfer {
    /// Returns whether it cannot take effect after `moment`.
    pub(super) fn ends_before(&self, moment: Moment) -> bool {
        self.span.acknowledged().is_some_and(|end| end < moment)
    }

    /// Returns what it adds to the [`digest`] of the balances.
    pub(super) fn digest(&self) -> u64 {
        weight(self.to).wrapping_sub(weight(self.from)).wrapping_mul(self.amount as u64)
    }
}

fn weight(account: usize) -> u64 {
    let mixed = (account as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9).rotate_left(31)
}

/// Returns a linear hash. It only helps to name a failure, so a collision makes no violation.
pub(super) fn digest(balances: &Balances) -> u64 {
    let terms = balances.iter().map(|(account, it)| weight(*account).wrapping_mul(*it as u64));
    terms.fold(0, u64::wrapping_add)
}

#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) span: Span,
    pub(crate) balances: Balances,
    /// The first read that has the same balances.
    pub(super) state: usize,
}

#[derive(Debug)]
pub(crate) struct Book {
    /// In the order of their ends. The initial balances, if they are known, count as the first.
    pub(crate) reads: Vec<Read>,
    /// Those that may have changed something, in the order of their calls.
    pub(crate) transfers: Vec<Transfer>,
    pub(super) reads_by_call: Vec<usize>,
    /// The indexes of the transfers of unknown outcome.
    pub(super) unknown: Vec<usize>,
    /// For each transfer, the latest acknowledgement up to it.
    pub(super) latest_ends: Vec<Moment>,
    pub(super) accounts: usize,
    /// Whether a transfer that would overdraw its account does nothing, even if it is acknowledged.
    pub(super) skips_overdrafts: bool,
}

impl Book {
    pub(crate) fn new(
        initial: Option<Balances>,
        reads: impl Iterator<Item = (Span, Balances)>,
        transfers: impl Iterator<Item = Transfer>,
        skips_overdrafts: bool,
    ) -> Book {
        let (call, end) = Default::default();
        let start = Span { id: 0, outcome: Outcome::Committed, call, end };
        let mut reads: Vec<_> = initial.map(|it| (start, it)).into_iter().chain(reads).collect();
        reads.sort_by_key(|(span, _)| span.end);
        let mut first_with = BTreeMap::new();
        let states: Vec<usize> = (0..)
            .zip(&reads)
            .map(|(index, it)| *first_with.entry(&it.1).or_insert(index))
            .collect();
        let read = |((span, balances), state)| Read { span, balances, state };
        let reads: Vec<Read> = reads.into_iter().zip(states).map(read).collect();
        let mut reads_by_call: Vec<usize> = (0..reads.len()).collect();
        reads_by_call.sort_by_key(|index| reads[*index].span.call);

        let matters = |it: &Transfer| {
            it.span.outcome != Outcome::Aborted && it.from != it.to && it.amount > 0
        };
        let mut transfers: Vec<Transfer> = transfers.filter(matters).collect();
        transfers.sort_by_key(|transfer| transfer.span.call);
        let is_unknown = |index: &usize| transfers[*index].span.acknowledged().is_none();
        let unknown = (0..transfers.len()).filter(is_unknown).collect();
        let latest_ends = transfers.iter().scan(Moment::default(), |latest, transfer| {
            *latest = transfer.span.acknowledged().unwrap_or_default().max(*latest);
            Some(*latest)
        });
        let latest_ends = latest_ends.collect();
        let read_accounts =
            reads.iter().filter_map(|read| read.balances.keys().next_back().copied());
        let last = transfers.iter().map(|it| it.from.max(it.to)).chain(read_accounts).max();
        let accounts = last.map_or(0, |last| last + 1);
        Book { reads, transfers, reads_by_call, unknown, latest_ends, accounts, skips_overdrafts }
    }

    /// Returns a read that ended before `read` began, and at least `distance` reads before it ended; or else the first.
    pub(super) fn read_before(&self, read: usize, distance: usize) -> usize {
        let call = self.reads[read].span.call;
        let ended = self.reads.partition_point(|earlier| earlier.span.end < call);
        ended.saturating_sub(1).min(read.saturating_sub(distance))
    }

    /// Returns the transfers that may have taken effect between two reads, apart from earlier ones of unknown outcome.
    pub(crate) fn between(&self, from: usize, to: usize) -> impl Iterator<Item = &Transfer> {
        let (start, end) = (self.reads[from].span.call, self.reads[to].span.end);
        self.transfers.iter().filter(move |it| start < it.span.end && it.span.call < end)
    }
}
