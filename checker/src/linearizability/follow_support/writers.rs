//! Finds every write that could have produced each unclaimed revision, once follow mode has an order.
//!
//! Every write that the evidence allows is tried at each unclaimed revision. A write with the same
//! effect as the chosen one is also a possible writer (see `ambiguity`). If a write with a different
//! effect agrees with the evidence, or if no evidence identifies the writer, the revision was
//! **guessed**, and the state from there on is uncertain.
//!
//! If no response or event describes a revision, its candidates exclude the writes that earlier
//! revisions use. Identical requests still count as possible writers. If an earlier revision is itself
//! ambiguous, every write that the key timelines allow is an alternative, and the revision counts as
//! guessed.

use std::collections::BTreeSet;

use super::PossibleWriters;
use super::ambiguity::{AmbiguousRevision, Attribution, Writer};
use crate::history::{Blob, Request};
use crate::linearizability::key_fit::Fit;
use crate::linearizability::replay::ChoicePoint;
use crate::linearizability::replay::Replay;
use crate::model::Version;

/// The changes that a write makes, in order.
pub(in crate::linearizability) type Effect = Vec<(Blob, Version)>;

/// How a candidate compares with the chosen write.
enum Alternative {
    /// The candidate has the same effect.
    SameEffect,
    /// The candidate contradicts the evidence.
    Impossible,
    /// The candidate has a different effect but also agrees with the evidence.
    OtherEffect,
}

impl Replay<'_, '_> {
    /// Finds the possible writers of every unclaimed revision. Leaves the store's revision and keys unchanged.
    pub(in crate::linearizability) fn possible_writers(&mut self) -> PossibleWriters {
        let mut writers = PossibleWriters::default();
        let points = std::mem::take(&mut self.choice_points);
        let top = self.store.revision();
        let open = points.iter().position(|point| point.pool.len() > 1 || !point.narrowed);
        let open = open.unwrap_or(points.len());
        for point in &points[..open] {
            writers.attributions.push(self.attribution(point, &[chosen(point)]));
        }
        if let Some(point) = points.get(open) {
            self.store.undo_to(point.hole - 1);
        }
        for (place, point) in points.iter().enumerate().skip(open) {
            self.redo_to(point.hole - 1);
            let (attribution, guessed) = self.writer(place, point, &writers);
            writers.guessed = writers.guessed.or(guessed.then_some(point.hole));
            writers.attributions.push(attribution);
        }
        self.redo_to(top);
        self.choice_points = points;
        writers
    }

    /// Reapplies the acknowledged writes up to `revision`.
    fn redo_to(&mut self, revision: i64) {
        while self.store.revision() < revision {
            let place =
                self.ops.mutator(self.store.revision() + 1).expect("revision is acknowledged");
            let _ = self.store.execute(&self.ops.record(place).request);
        }
    }

    /// Reapplies the revision of `point`. Returns its possible writers and whether the choice was a guess.
    fn writer(
        &mut self,
        place: usize,
        point: &ChoicePoint,
        before: &PossibleWriters,
    ) -> (Attribution, bool) {
        let own = chosen(point);
        let (mut able, mut other) = self.able(place, point, before);
        other |= !self.can_stay_ambiguous(&able);
        // Prefer a writer that does not end a lease. The lease may still be alive, and later writes that
        // need it must remain possible.
        let stays = able.iter().copied().find(|number| self.ends(*number).is_none());
        let executed = stays.filter(|_| !other).unwrap_or(own);
        let _ = self.store.execute(&self.indeterminate.writes[executed as usize].record.request);
        if other {
            able = vec![own];
        }
        (self.attribution(point, &able), other)
    }

    /// Returns the writes that would have the same effect as the one chosen at `point`, and whether a
    /// write with a different effect was also possible.
    fn able(
        &mut self,
        place: usize,
        point: &ChoicePoint,
        before: &PossibleWriters,
    ) -> (Vec<u32>, bool) {
        let own = chosen(point);
        let alike = |number: &u32| self.are_alike(*number, own);
        let (mut able, others): (Vec<u32>, Vec<u32>) =
            point.pool.iter().partition(|one| alike(one));
        let untried = &point.pool[point.next..];
        let mut other = point.stands_for_others;
        let was_ambiguous = !self.ops.ambiguities.is_empty()
            || before.attributions.iter().any(|attribution| !attribution.alike);
        if point.narrowed && !others.is_empty() {
            let effect = self.effect(own, point.hole).expect("the chosen write applied before");
            self.store.undo_to(point.hole - 1);
            for number in others {
                match self.alternative(number, point.hole, &effect) {
                    Alternative::SameEffect => able.push(number),
                    Alternative::Impossible => {}
                    // The search ruled this candidate out only for the set of writes that was unused at the time.
                    Alternative::OtherEffect => other |= was_ambiguous || untried.contains(&number),
                }
            }
        } else if !point.narrowed {
            let free = |number: &u32| self.used[*number as usize].is_none_or(|user| user >= place);
            other |= untried.iter().any(|number| free(number) && !alike(number));
            // The candidate pool excludes writes that earlier choice points use, so scan all writes.
            let in_time = 0..self.in_time(point.hole);
            able = in_time
                .clone()
                .filter(|one| alike(one) && self.could_make(*one, point.hole))
                .collect();
            if was_ambiguous && !other {
                let others: Vec<u32> = in_time.filter(|number| !alike(number)).collect();
                other = others.into_iter().any(|number| self.could_be(number, own, point.hole));
            }
        }
        able.sort_unstable();
        (able, other)
    }

    /// Returns whether write `number` could have produced revision `hole` instead of `own`, had the
    /// earlier ambiguous revisions been resolved differently.
    fn could_be(&mut self, number: u32, own: u32, hole: i64) -> bool {
        let deletes = |number: u32| match &self.indeterminate.writes[number as usize].record.request
        {
            Request::DeleteRange(delete) if delete.range_end.is_empty() => Some(&delete.key),
            _ => None,
        };
        let same = deletes(number).is_some() && deletes(number) == deletes(own);
        !same
            && self.could_make(number, hole)
            && !matches!(self.fit(number), Fit::Never | Fit::Wrong)
    }

    fn alternative(&mut self, number: u32, hole: i64, effect: &Effect) -> Alternative {
        let own = self.effect(number, hole);
        let alternative = match own {
            Some(own) if own == *effect => Alternative::SameEffect,
            Some(_) if self.stands(hole) => Alternative::OtherEffect,
            _ => Alternative::Impossible,
        };
        self.store.undo_to(hole - 1);
        alternative
    }

    /// Applies write `number` and returns its changes, or `None` if it does not produce revision `hole`.
    pub(in crate::linearizability) fn effect(&mut self, number: u32, hole: i64) -> Option<Effect> {
        let record = self.indeterminate.writes[number as usize].record;
        let done = self.execute(&record.request);
        if done.is_err() || self.store.revision() != hole {
            return None;
        }
        let changes = self.store.changes(hole);
        Some(changes.map(|change| (change.key.clone(), change.now.clone())).collect())
    }

    /// Returns the lease that write `number` revokes, if any.
    pub(in crate::linearizability) fn ends(&self, number: u32) -> Option<i64> {
        match &self.indeterminate.writes[number as usize].record.request {
            Request::LeaseRevoke(lease) => Some(lease.id),
            _ => None,
        }
    }

    /// Returns whether the choice among the writes in `able` can be deferred to later windows. No write
    /// may put a key with a lease, and at most one lease may end. That lease's id must be granted only
    /// once, and no transaction may put a key with it.
    fn can_stay_ambiguous(&self, able: &[u32]) -> bool {
        if self.have_equal_requests(able) {
            return true;
        }
        let writes = || able.iter().map(|number| &self.indeterminate.writes[*number as usize]);
        let ended: BTreeSet<i64> = able.iter().filter_map(|number| self.ends(*number)).collect();
        let known =
            |lease: &i64| self.store.is_once(*lease) && !self.indeterminate.puts_in_txn(*lease);
        let puts = writes().any(|write| write.record.request.lease_puts().next().is_some());
        !puts && ended.len() <= 1 && ended.iter().all(known)
    }

    fn have_equal_requests(&self, able: &[u32]) -> bool {
        able.iter().all(|number| self.are_alike(*number, able[0]))
    }

    /// Returns whether two writes are interchangeable. All ends of one lease id are: its timeline finds the cause.
    fn are_alike(&self, one: u32, other: u32) -> bool {
        let class = |number: u32| self.indeterminate.writes[number as usize].class;
        class(one) == class(other) || self.ends(one).is_some() && self.ends(one) == self.ends(other)
    }

    fn attribution(&self, point: &ChoicePoint, able: &[u32]) -> Attribution {
        let writes = || able.iter().map(|number| &self.indeterminate.writes[*number as usize]);
        let mut among: Vec<Writer> = Vec::new();
        for writer in writes().map(|write| Writer::of(write.record)) {
            if !among.contains(&writer) {
                among.push(writer);
            }
        }
        let alike = among.len() == 1 || self.have_equal_requests(able);
        let recorded =
            |number: &u32| (self.ops.unknown[*number as usize] as usize) < self.ops.records.len();
        let asked = able.iter().any(|number| self.ends(*number).is_some() && recorded(number));
        let only = writes().next().filter(|_| able.len() == 1 && recorded(&able[0]));
        let only = only.map(|write| write.record.id);
        let by = self.called_by[self.place(point.hole)];
        Attribution {
            ambiguity: AmbiguousRevision { revision: point.hole, by, among, asked, only },
            alike,
        }
    }
}

fn chosen(point: &ChoicePoint) -> u32 {
    point.chosen.expect("every choice point has chosen a write")
}
