//! Finds the writes that reads have missed, and tells stale reads from lost writes.
//!
//! A write is *known* once it was acknowledged or read, and the known writes of a key are *ranked* in that order. A read
//! must show each write that was known when it began.
//!
//! A register shows a write also by a newer value. A value is newer than all that was known when it was written, or when
//! a correct read of it began. Two values that are each newer than the other are overlapping zones in the sense of
//! Gibbons and Korach ("Testing shared memories"), so this decides linearizability exactly.
//!
//! The reads are judged in the order of their calls. A write is reported at most twice, so the time is about linear.

use std::collections::BTreeSet;

use mettle_checker::display::duration;

use super::key::{Read, Written};
use super::maxima::Maxima;
use crate::operation::Span;
use crate::promises::Tolerance;
use crate::verdict::{Example, Flaw};
use crate::{Model, Moment, Tolerated};

/// A read that lacks a write, although no promise allows that.
pub(crate) struct Miss<'a> {
    pub(crate) read: Span,
    pub(crate) write: Span,
    pub(crate) value: &'a Written,
    known: Moment,
    fate: Fate,
}

/// What the rest of the history says about a missed write.
#[derive(Clone, Copy)]
enum Fate {
    /// A later read shows that the system still had it.
    Survived,
    /// Nothing shows that it was lost: it was overwritten before another read, and nothing had crashed.
    Unclear,
    /// It was still missing at this moment, and never came back.
    MissingAt(Moment),
}

/// The misses of all keys.
pub(crate) struct Misses<'a> {
    model: Model,
    tolerance: Tolerance<'a>,
    found: Vec<Miss<'a>>,
    /// The longest lag of a read that lacks a write which has survived, in nanoseconds and in positions.
    longest_lag: Option<(u64, u64)>,
    pub(crate) tolerated: Tolerated,
    /// The number of known writes that no read had to show.
    pub(crate) unread: usize,
}

/// The state of the pass over the reads of one key.
struct Pass<'a> {
    values: &'a [Written],
    /// By rank: when each write became known, and the index of its value.
    known: Vec<(Moment, usize)>,
    /// By index.
    ranks: Vec<Option<usize>>,
    /// By rank: one more than the number of known writes than which it is newer, or 0 once it is settled.
    heights: Maxima,
    /// The heights before any read.
    first_heights: Maxima,
    /// By rank: the position of the last call that returned it.
    last_seen: Maxima,
    /// The settled writes that are read again, and so can still be lost: that read's call, the rank and the height.
    returning: BTreeSet<(Moment, usize, u64)>,
    /// The ranks of the writes whose loss was allowed.
    excused: BTreeSet<usize>,
}

impl<'a> Pass<'a> {
    fn new(values: &'a [Written]) -> Pass<'a> {
        let known = values.iter().enumerate().filter_map(|(index, it)| Some((it.known()?, index)));
        let mut known: Vec<(Moment, usize)> = known.collect();
        known.sort_unstable();
        let mut ranks = vec![None; values.len()];
        for (rank, (_, index)) in known.iter().enumerate() {
            ranks[*index] = Some(rank);
        }
        let ranked = known.iter().map(|(_, index)| &values[*index]);
        let height = |value: &Written| {
            1 + known.partition_point(|it| Some(it.0) < value.write.map(|it| it.call)) as u64
        };
        let heights = Maxima::new(ranked.clone().map(height));
        let last_seen = Maxima::new(ranked.map(|value| value.last_seen.map_or(0, |it| it.order)));
        let (returning, excused) = (BTreeSet::new(), BTreeSet::new());
        let first_heights = heights.clone();
        Pass { values, known, ranks, heights, first_heights, last_seen, returning, excused }
    }

    /// Returns the number of writes that were known before a moment.
    fn known_before(&self, moment: Moment) -> usize {
        self.known.partition_point(|(known, _)| *known < moment)
    }
}

impl<'a> Misses<'a> {
    pub(crate) fn new(model: Model, tolerance: Tolerance<'a>) -> Misses<'a> {
        let (found, tolerated) = (Vec::new(), Tolerated::default());
        Misses { model, tolerance, found, longest_lag: None, tolerated, unread: 0 }
    }

    /// Judges the reads of one key.
    pub(crate) fn find<'r>(
        &mut self,
        values: &'a [Written],
        reads: impl Iterator<Item = &'r Read>,
    ) {
        let mut reads: Vec<&Read> = reads.collect();
        reads.sort_by_key(|read| read.span.call);
        let mut pass = Pass::new(values);
        let first_final = reads.iter().position(|read| read.is_final);
        let mut latest_reads = vec![usize::MAX; values.len()];
        for (number, read) in reads.iter().enumerate() {
            for index in &read.values {
                latest_reads[*index] = number;
            }
            // The final writes replace the value of a register, so the first final read has the last word.
            let closing = first_final.filter(|first| self.model == Model::Map && number <= *first);
            let closing = reads[closing.unwrap_or(reads.len() - 1)];
            self.read(&mut pass, read, closing, |index| latest_reads[index] == number);
        }
        let due = reads.last().map_or(0, |last| self.due(&pass, last.span.call));
        let is_unseen = |(_, index): &&(Moment, usize)| values[*index].last_seen.is_none();
        self.unread += pass.known[due..].iter().filter(is_unseen).count();
    }

    /// Returns the number of writes that a read which begins at `call` must show, unless they are lost.
    fn due(&self, pass: &Pass<'_>, call: Moment) -> usize {
        pass.known.partition_point(|(known, _)| {
            *known < call && !self.tolerance.allows_lag(call.ns.saturating_sub(known.ns))
        })
    }

    /// Returns the height up to which a read's value has replaced the others, or `None` if nobody wrote it.
    fn floor(&self, pass: &Pass<'_>, read: &Read) -> Option<u64> {
        match read.values.first() {
            Some(index) if self.model == Model::Map => Some(pass.ranks[*index]? as u64 + 1),
            _ => Some(0),
        }
    }

    fn read(
        &mut self,
        pass: &mut Pass<'a>,
        read: &Read,
        closing: &Read,
        shows: impl Fn(usize) -> bool,
    ) {
        let Span { call, end, .. } = read.span;
        while let Some(&(_, rank, height)) = pass.returning.first().filter(|it| it.0 <= call) {
            pass.heights.set(rank, height);
            pass.returning.pop_first();
        }
        let Some(floor) = self.floor(pass, read) else { return };
        // A log has no gaps, so it also has all that was known when one of its entries began.
        let entries = read.values.iter().filter(|_| self.model == Model::Log);
        let began = entries.filter_map(|index| Some(pass.values[*index].write?.call));
        let before_entries = began.filter(|it| *it < end).max().map(|it| pass.known_before(it));
        let due = self.due(pass, call).max(before_entries.unwrap_or(0));
        let mut ranks = 0..pass.known_before(call).max(due);
        self.longest_lag = self.longest_lag.max(self.stale_lag(pass, call, floor, &shows));
        while let Some(rank) = pass.heights.first_above(ranks.clone(), floor) {
            ranks.start = rank + 1;
            let (known, index) = pass.known[rank];
            let value = &pass.values[index];
            let Some(write) = value.write.filter(|_| !shows(index)) else { continue };
            let miss = Miss { read: read.span, write, value, known, fate: Fate::Survived };
            let may_lag = rank >= due;
            if !(may_lag && miss.returns().is_some()) && self.excuses_loss(pass, rank, &miss) {
                continue;
            }
            if may_lag {
                self.tolerated.stale_reads += 1;
                self.tolerated.lag_ns = self.tolerated.lag_ns.max(lag(known, call).0);
                break;
            }
            let fate = self.fate(pass, &miss, (rank, floor), closing);
            pass.returning.extend(miss.returns().map(|at| (at, rank, pass.heights.get(rank))));
            pass.heights.set(rank, 0);
            self.found.push(Miss { fate, ..miss });
        }
        // A read shows that its value is newer, unless it may be wrong, or from either side of a loss.
        let may_be_old = self.tolerance.promises.stale_reads_ns.is_some();
        let since = if may_be_old { Moment::default() } else { call };
        if floor > 0 && self.found.is_empty() {
            let own = floor as usize - 1;
            let height = pass.heights.get(own);
            if height > 0 && self.tolerance.loss(end, since, end).is_none() {
                pass.heights.set(own, height.max(due as u64 + 1));
            }
        }
    }

    /// Returns the lag of a read, if the oldest write that it lacks has survived.
    fn stale_lag(
        &self,
        pass: &Pass<'_>,
        call: Moment,
        floor: u64,
        shows: impl Fn(usize) -> bool,
    ) -> Option<(u64, u64)> {
        let end = pass.known_before(call);
        let next = |start| pass.first_heights.first_above(start..end, floor);
        let mut newer = std::iter::successors(next(0), |rank| next(rank + 1));
        let rank = newer.find(|rank| !shows(pass.known[*rank].1))?;
        let height = pass.first_heights.get(rank);
        self.survives(pass, rank, height, call).then(|| lag(pass.known[rank].0, call))
    }

    /// Returns whether a read after `call` shows a write, or a value that was known by then and may have replaced it.
    fn survives(&self, pass: &Pass<'_>, rank: usize, height: u64, call: Moment) -> bool {
        let not_older = height as usize - 1..pass.known_before(call);
        pass.last_seen.get(rank) > call.order
            || self.model == Model::Map
                && pass.last_seen.first_above(not_older, call.order).is_some()
    }

    /// Counts a write as lost, if a crash may have lost it.
    fn excuses_loss(&mut self, pass: &mut Pass<'_>, rank: usize, miss: &Miss<'_>) -> bool {
        let Miss { read, write, value, known, .. } = miss;
        // A write that is read after a crash has survived it, unless that read may be stale.
        let seen = value.last_seen.filter(|_| self.tolerance.promises.stale_reads_ns.is_none());
        let since = seen.map_or(write.call, |seen| seen.max(write.call));
        let Some(age_ns) = self.tolerance.loss(*known, since, read.end) else { return false };
        self.tolerated.lost_writes += u64::from(pass.excused.insert(rank));
        self.tolerated.lost_age_ns = self.tolerated.lost_age_ns.max(age_ns);
        if self.tolerance.loss(*known, since, read.call).is_some() {
            // The crash precedes all further reads too.
            pass.heights.set(rank, 0);
        }
        true
    }

    fn fate(
        &self,
        pass: &Pass<'_>,
        miss: &Miss<'_>,
        (rank, floor): (usize, u64),
        closing: &Read,
    ) -> Fate {
        let Miss { read, write, .. } = miss;
        let height = pass.heights.get(rank);
        if self.survives(pass, rank, height, read.call) {
            return Fate::Survived;
        }
        if self.model == Model::Map {
            // If only another read makes it the newer one, that read may be the wrong one.
            let is_concurrent = (pass.known_before(write.call) as u64) < floor;
            if is_concurrent || self.floor(pass, closing).is_none_or(|last| height <= last) {
                let crashes = self.tolerance.crashes;
                let crash = crashes.get(crashes.partition_point(|crash| *crash < write.call));
                let has_crashed = crash.is_some_and(|crash| *crash < read.end);
                return if has_crashed { Fate::MissingAt(read.call) } else { Fate::Unclear };
            }
        }
        Fate::MissingAt(closing.span.call)
    }

    /// Returns each miss with its name. A write that never comes back is lost, unless the system's lag explains that:
    /// the history may end, or the value be overwritten, before a lagging read could show it.
    pub(crate) fn classified(&self) -> impl Iterator<Item = (Flaw, &Miss<'a>)> {
        // The longest lag that was seen is only a lower bound.
        let limit = self.longest_lag.map(|(ns, positions)| (ns.saturating_mul(2), 2 * positions));
        self.found.iter().map(move |miss| match miss.fate {
            Fate::MissingAt(at) if Some(lag(miss.known, at)) > limit => (Flaw::Lost, miss),
            _ => (Flaw::Stale, miss),
        })
    }
}

/// Returns for how long a write had been known, in nanoseconds and in positions.
fn lag(known: Moment, at: Moment) -> (u64, u64) {
    (at.ns.saturating_sub(known.ns), at.order.saturating_sub(known.order))
}

impl Miss<'_> {
    /// Returns the call of the last read that shows the write, if that follows this one.
    fn returns(&self) -> Option<Moment> {
        self.value.last_seen.filter(|seen| self.read.call < *seen)
    }

    pub(crate) fn example(&self) -> Example {
        let Miss { read, write, value, known, .. } = self;
        let ago = match lag(*known, read.call) {
            (_, 0) => "before the write of an entry that it has".to_owned(),
            (0, _) => "before".to_owned(),
            (lag_ns, _) => format!("{} earlier", duration(lag_ns)),
        };
        let witness = value.first_seen.filter(|(end, _)| *end <= read.call.max(*known));
        let witness = witness.map(|seen| seen.1);
        let proof = match witness {
            Some(witness) if write.acknowledged() != Some(*known) => {
                format!("#{witness} had read it")
            }
            _ => format!("#{} had written it", write.id),
        };
        let sentence = format!("#{} lacks {}, although {proof} {ago}", read.id, value.name);
        (sentence, [read.id, write.id].into_iter().chain(witness).collect())
    }
}
