//! Rates whether a put or delete at an unclaimed revision is consistent with what responses show of its key.

use std::cmp::Ordering;

use super::key_timeline::{KeyTimeline, ObservedVersion};
use crate::model::Version;

/// An unclaimed revision at which a change is being tried.
pub(super) struct Hole<'a> {
    pub(super) revision: i64,
    /// Whether the history records `version` and `create_revision`.
    pub(super) counted: bool,
    /// Returns how many indeterminate writes were called early enough to produce a given revision.
    pub(super) in_time: &'a dyn Fn(i64) -> u32,
}

/// How well a candidate change agrees with the observed timeline of its key, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    /// Responses prove that such a change happened no later than this revision.
    Needed(i64),
    /// Responses neither require nor rule out the change.
    Free,
    /// Possible only if an indeterminate write reverts the change no later than this revision.
    Conditional(i64),
    /// Contradicts a response, given the current state of the store.
    Wrong,
    /// Contradicts a response, whatever the state of the store.
    Never,
}

impl KeyTimeline<'_> {
    /// Returns the first observed version that was written at or after revision `hole`.
    fn next(&self, hole: i64) -> Option<ObservedVersion<'_>> {
        let at = self.seen.partition_point(|observed| observed.written < hole);
        self.seen.get(at).copied()
    }

    /// Returns the first revision at or after `hole` at which the key is known to be absent.
    fn absent_after(&self, hole: i64) -> Option<i64> {
        let at = self.absent.partition_point(|gone| *gone < hole);
        self.absent.get(at).copied()
    }

    /// Rates a put at revision `after` for a key that is absent at revision `by`. Some write must be
    /// able to delete the key in between.
    fn deleted_within(&self, after: i64, by: i64, in_time: &dyn Fn(i64) -> u32) -> Fit {
        let from = self.deletes.partition_point(|delete| *delete <= after);
        if self.deletes.get(from).is_some_and(|delete| *delete <= by) {
            return Fit::Free;
        }
        match self.deleters.first() {
            Some(first) if by > after && *first < in_time(by) => Fit::Conditional(by),
            _ => Fit::Never,
        }
    }

    /// Rates a put at revision `at`. `now` is the key's version before the put.
    pub(super) fn fit_put(&self, at: &Hole<'_>, now: Option<&Version>) -> Fit {
        let Hole { revision: hole, counted, in_time } = *at;
        if self.unchanged_at(hole) {
            return Fit::Never;
        }
        let next = self.next(hole);
        let gone = self.absent_after(hole);
        if let Some(gone) = gone.filter(|gone| next.is_none_or(|next| *gone < next.written)) {
            let fit = self.deleted_within(hole, gone, in_time);
            // The key may also be known to exist before it is deleted.
            let there = self.there[self.there.partition_point(|at| *at < hole)..].first();
            let there = there.filter(|at| **at < gone && now.is_none() && fit != Fit::Never);
            return there.map_or(fit, |at| Fit::Needed(*at));
        }
        let Some(next) = next else { return Fit::Free };
        if !counted {
            return if next.written == hole { Fit::Needed(hole) } else { Fit::Free };
        }
        if let Some(now) = now
            && now.create_revision == next.create
        {
            let from = self.puts.partition_point(|put| *put < hole);
            let to = self.puts.partition_point(|put| *put <= next.written);
            let at_next = i64::from(self.puts.binary_search(&next.written).is_err());
            let needed = next.version.saturating_sub(now.version + (to - from) as i64 + at_next);
            let fits = if next.written == hole { needed == 0 } else { needed > 0 };
            return if fits { Fit::Needed(next.written) } else { Fit::Wrong };
        }
        match next.create.cmp(&hole) {
            Ordering::Equal => Fit::Needed(hole),
            Ordering::Greater => self.deleted_within(hole, self.gone_before(next.create), in_time),
            Ordering::Less => Fit::Wrong,
        }
    }

    /// Rates a delete at revision `at`. `now` is the key's version before the delete, and `putters` are
    /// the indeterminate writes that could put the key.
    pub(super) fn fit_delete(&self, at: &Hole<'_>, now: &Version, putters: &[u32]) -> Fit {
        let Hole { revision: hole, counted, in_time } = *at;
        if self.unchanged_at(hole) {
            return Fit::Never;
        }
        let gone = self.absent_after(hole);
        let next = self.next(hole);
        let by = match (next, gone) {
            (Some(next), Some(gone)) if gone < next.written => Some(gone),
            (Some(_), _) if !counted => return Fit::Free,
            (Some(next), _) if next.create == now.create_revision => return Fit::Wrong,
            (Some(next), _) => Some(self.gone_before(next.create)),
            (None, gone) => gone,
        };
        let from = self.deletes.partition_point(|at| *at < hole);
        match by {
            Some(by) if self.deletes.get(from).is_none_or(|at| *at > by) => Fit::Needed(by),
            _ => self.put_within(hole, in_time, putters),
        }
    }

    /// Rates a delete at revision `hole`. If the key is known to exist later, some write must be able
    /// to put it in between.
    fn put_within(&self, hole: i64, in_time: &dyn Fn(i64) -> u32, putters: &[u32]) -> Fit {
        let at = self.there.partition_point(|there| *there < hole);
        let Some(by) = self.there.get(at).copied() else { return Fit::Free };
        let from = self.puts.partition_point(|put| *put <= hole);
        if self.puts.get(from).is_some_and(|put| *put <= by) {
            return Fit::Free;
        }
        match putters.first() {
            Some(first) if by > hole && *first < in_time(by) => Fit::Conditional(by),
            _ => Fit::Never,
        }
    }
}
