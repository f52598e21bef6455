//! Searches for the responses to blame, by checking reduced histories within a limit on the total work.

use super::reduce::{Arrival, arrival, is_read, reduced};
use crate::findings::Findings;
use crate::history::{History, Op, Outcome, Record};
use crate::verdict::{ASSUMPTIONS, LINEARIZABILITY, Verdict};

/// Checks a reduced history within a number of steps.
pub(crate) type Run<'a> = &'a dyn Fn(&History, u64) -> Findings;

/// The cost of copying and checking one record, in steps.
const RECORD: u64 = 8;
/// The work limit of each search is this many steps, plus that of a number of checks of the whole history.
const STEPS_FIXED: u64 = 400_000;
const CHECKS_FOR_FIRST: u64 = 24;
const CHECKS_FOR_CULPRITS: u64 = 6;
/// The number of operations around a violation that are tested first.
const NEAR: usize = 16;
/// The most writes that are set aside together. More would make the search for an order long.
const WRITES_MAX: usize = 64;
const CULPRITS_MAX: usize = 24;

pub(super) struct Trials<'a> {
    history: &'a History,
    run: Run<'a>,
    /// Whether only a violation of linearizability counts.
    only_order: bool,
    /// The step limit of one check.
    steps: u64,
    /// The steps that the current search has left.
    left: u64,
}

impl<'a> Trials<'a> {
    pub(super) fn new(history: &'a History, run: Run<'a>, only_order: bool, steps: u64) -> Self {
        Trials { history, run, only_order, steps, left: 0 }
    }

    /// Checks a reduced history.
    pub(super) fn check(&self, reduced: &History) -> Findings {
        (self.run)(reduced, self.steps)
    }

    /// Returns the culprits, most likely first, or else the first response that no order explains, if `named` has no
    /// part in that. All are record indexes.
    pub(super) fn blame(&mut self, named: Option<usize>) -> (Vec<usize>, Option<usize>) {
        self.allow(CHECKS_FOR_FIRST);
        let named = named.unwrap_or(0);
        let is_culprit = self.is_culprit(named);
        if is_culprit || !self.only_order {
            return (self.culprits(named, is_culprit), None);
        }
        let Some(last) = self.first_unexplained(named) else {
            return (self.culprits(named, false), None);
        };
        let first = last.1;
        let is_involved = first == named || self.is_broken(Some(last), &[named]) == Some(false);
        let is_culprit = first != named && self.is_culprit(first);
        let culprits = self.culprits(first, is_culprit);
        let first = (culprits.is_empty() && !is_involved).then_some(first);
        (culprits, first)
    }

    fn allow(&mut self, checks: u64) {
        self.left = STEPS_FIXED + checks * (RECORD + 2) * self.history.records.len() as u64;
    }

    fn is_culprit(&mut self, index: usize) -> bool {
        is_answered(&self.history.records[index]) && self.is_broken(None, &[index]) == Some(false)
    }

    /// Returns whether the reduced history is still illegal, or `None` if the work limit does not let it be decided.
    fn is_broken(&mut self, last: Option<Arrival>, aside: &[usize]) -> Option<bool> {
        if self.left == 0 {
            return None;
        }
        // An undecided group is split anyway, so it gets fewer steps.
        let steps = if aside.len() > 1 { self.steps / 8 } else { self.steps };
        let reduced = reduced(self.history, last, aside);
        let found = (self.run)(&reduced, steps.min(self.left));
        let cost = 1 + RECORD * reduced.records.len() as u64 + found.figures.steps;
        self.left = self.left.saturating_sub(cost);
        let counts =
            |name| if self.only_order { name == LINEARIZABILITY } else { name != ASSUMPTIONS };
        let mut verdicts = found.checks.iter().filter(|it| counts(it.name)).map(|it| &it.verdict);
        if verdicts.clone().any(|verdict| matches!(verdict, Verdict::Broken(_))) {
            return Some(true);
        }
        verdicts.all(|verdict| *verdict == Verdict::Legal).then_some(false)
    }

    /// Returns the response whose arrival made the history illegal. Searches outwards from record `guess`.
    fn first_unexplained(&mut self, guess: usize) -> Option<Arrival> {
        let records = &self.history.records;
        let all = records.iter().enumerate();
        let responses =
            all.filter(|(_, it)| is_answered(it) || it.request.op() == Op::WatchResponse);
        let mut responses: Vec<Arrival> = responses.map(|(index, it)| arrival(it, index)).collect();
        responses.sort_unstable();
        // The first `legal` responses are known to be legal, and the first `illegal` to be illegal.
        let (mut legal, mut illegal) = (0, responses.len());
        let mut count = responses.partition_point(|it| *it <= arrival(&records[guess], guess));
        let mut stride = 1_usize;
        while legal + 1 < illegal {
            count = count.clamp(legal + 1, illegal - 1);
            if self.is_broken(Some(responses[count - 1]), &[])? {
                illegal = count;
                count -= stride.min((illegal - legal) / 2);
            } else {
                legal = count;
                count += stride.min((illegal - legal) / 2);
            }
            stride = stride.saturating_mul(4);
        }
        responses.get(legal).copied()
    }

    /// Returns the culprits, starting with those that returned closest to record `centre`. A group of responses
    /// contains none if the history is illegal without all of them.
    fn culprits(&mut self, centre: usize, is_culprit: bool) -> Vec<usize> {
        self.allow(CHECKS_FOR_CULPRITS);
        let records = &self.history.records;
        let time = |index: usize| arrival(&records[index], index).0;
        let others = (0..records.len()).filter(|it| *it != centre && is_answered(&records[*it]));
        let mut others: Vec<usize> = others.collect();
        others.sort_by_key(|index| time(*index).abs_diff(time(centre)));
        let (near, far) = others.split_at(NEAR.min(others.len()));
        let (reads, writes): (Vec<usize>, Vec<usize>) =
            far.iter().partition(|index| is_read(&records[**index]));
        let groups = [near, &reads[..]].into_iter().chain(writes.chunks(WRITES_MAX));
        let mut groups: Vec<&[usize]> = groups.filter(|group| !group.is_empty()).rev().collect();
        let mut found = Vec::from_iter(is_culprit.then_some(centre));
        while let Some(group) = groups.pop().filter(|_| self.left > 0 && found.len() < CULPRITS_MAX)
        {
            match (self.is_broken(None, group), group) {
                (Some(false), [one]) => found.push(*one),
                (Some(true), _) | (None, [_]) => {}
                _ => {
                    let (nearer, further) = group.split_at(group.len() / 2);
                    groups.extend([further, nearer]);
                }
            }
        }
        found
    }
}

fn is_answered(record: &Record) -> bool {
    record.request.op().is_operation() && record.outcome != Outcome::Unknown
}
