//! Searches for the write behind each unclaimed revision, using conflict-directed backjumping.

use std::collections::BTreeSet;

use super::work::KEY;
use super::{Cause, ChoicePoint, Replay};
use crate::model::Span;

/// Number of backjumps after which bipartite matching is likely cheaper than continuing the search.
const BACKJUMPS_BEFORE_MATCHING: u64 = 32;

/// Number of backjumps after which the search restarts with the opposite order of candidates.
const BACKJUMPS_PER_ORDER: u64 = 256;

impl Replay<'_, '_> {
    /// Tries the remaining candidates of the last choice point, until one agrees with the evidence.
    /// If none does, removes the choice point and returns its conflict set.
    pub(super) fn try_next(&mut self) -> Result<(), BTreeSet<usize>> {
        let own = self.choice_points.len() - 1;
        loop {
            let hole = self.choice_points[own].hole;
            let Some(&number) = self.choice_points[own].pool.get(self.choice_points[own].next)
            else {
                break;
            };
            self.contradictions += u64::from(self.choice_points[own].next > 0);
            self.choice_points[own].next += 1;
            let kind = self.kind(number);
            let mut by = BTreeSet::new();
            if self.is_taken(number, &mut by) {
                self.visit(self.choice_points[own].pool.len());
                let free =
                    |other: &&u32| **other != number && self.used[**other as usize].is_none();
                let mut free = self.choice_points[own].pool.iter().filter(free);
                if !free.any(|other| self.kind(*other) == kind) {
                    self.add_conflicts(own, by);
                }
                continue;
            }
            if !self.choice_points[own].tried.insert(kind) {
                continue; // an equivalent candidate was already tried
            }
            if self.exhausted() {
                return Ok(()); // the caller checks the budget again
            }
            let unknown = &self.indeterminate.writes[number as usize];
            let done = self.execute(&unknown.record.request);
            if done.is_err() || self.store.revision() != hole {
                self.rest_on(own, &unknown.depends);
                continue;
            }
            self.choice_points[own].chosen = Some(number);
            self.take(number, own);
            match self.check_keys_seen(hole).and_then(|()| self.check_gap(hole)) {
                Ok(()) => {
                    let Some(conflicts) = self.infeasible(own) else { return Ok(()) };
                    self.contradictions += 1;
                    self.add_conflicts(own, conflicts);
                    self.release(own);
                    self.store.undo_to(hole - 1);
                }
                Err(contradiction) => {
                    self.rest_on(own, &unknown.depends);
                    if contradiction.at == hole - 1 {
                        self.rest_on(own, &contradiction.spans);
                    } else {
                        let conflicts =
                            self.conflict_set(&contradiction.spans, contradiction.at, own);
                        self.add_conflicts(own, conflicts);
                    }
                    self.deepen(hole, contradiction.cause);
                    self.release(own);
                    self.store.undo_to(hole - 1);
                }
            }
        }
        let conflicts =
            self.conflict_set(&self.rests_on(own), self.choice_points[own].hole - 1, own);
        self.add_conflicts(own, conflicts);
        let point = self.drop_point().expect("the current choice point exists");
        if point.pool.is_empty() || self.deepest.is_none() {
            self.deepen(point.hole, Cause::NoWriter);
        }
        Err(point.conflicts)
    }

    /// Returns the keys whose prior state ruled out the candidates of choice point `own`.
    fn rests_on(&self, own: usize) -> Vec<Span> {
        let point = &self.choice_points[own];
        let mut all: BTreeSet<Span> = point.rests_on.iter().cloned().collect();
        for (number, wrong) in &point.unfit {
            let unknown = &self.indeterminate.writes[*number as usize];
            all.extend(unknown.depends.iter().cloned());
            all.extend(unknown.touches.iter().filter(|_| *wrong).cloned());
        }
        all.extend(point.unfit_keys.iter().map(|key| Span::one(self.indeterminate.key(*key))));
        self.visit(KEY * (all.len() + point.unfit.len()));
        all.into_iter().collect()
    }

    /// Records that the prior state of `spans` made a candidate of choice point `own` fail.
    fn rest_on(&mut self, own: usize, spans: &[Span]) {
        self.visit(spans.len() * self.choice_points[own].rests_on.len());
        for span in spans {
            let point = &mut self.choice_points[own];
            if !point.rests_on.contains(span) {
                self.held -= point.bytes();
                point.rests_on.push(span.clone());
                self.held += point.bytes();
            }
        }
    }

    /// Jumps back to the latest choice in a conflict set, and tries its next candidate. Returns
    /// false if no choice is left.
    pub(super) fn backjump(&mut self, mut conflicts: BTreeSet<usize>) -> bool {
        self.backjumps += 1;
        while let Some(target) = conflicts.pop_last() {
            self.keep_points(target + 1);
            self.release(target);
            self.store.undo_to(self.choice_points[target].hole - 1);
            self.add_conflicts(target, conflicts);
            match self.try_next() {
                Ok(()) => return true,
                Err(more) => conflicts = more,
            }
        }
        false
    }

    /// Returns whether the search has backjumped often enough to justify bipartite matching.
    pub(super) fn should_run_matching(&self) -> bool {
        self.watch_evidence.is_some()
            && self.survey.is_none()
            && self.backjumps >= BACKJUMPS_BEFORE_MATCHING
    }

    /// Undoes every choice and computes the matching that guides the next attempt.
    pub(super) fn start_again(&mut self) {
        self.undo_choices();
        self.survey = Some(self.survey());
    }

    /// Restarts with the opposite order of candidates if the search is thrashing, and returns whether it did.
    ///
    /// Each order has histories on which it takes many times longer than the other. The second reversal is the
    /// last, so a history that needs an exhaustive search loses only two short attempts.
    pub(super) fn reverse_if_stuck(&mut self) -> bool {
        let is_stuck = self.reversals < 2
            && self.backjumps >= BACKJUMPS_PER_ORDER * (self.reversals + 1)
            && self.choice_points.iter().any(|point| !point.narrowed);
        if is_stuck {
            self.reversals += 1;
            self.undo_choices();
        }
        is_stuck
    }

    fn undo_choices(&mut self) {
        self.keep_points(0);
        self.store.undo_to(self.first_hole - 1);
        (self.demand, self.contradictions) = (None, 0);
    }

    /// Returns whether the matching proved that no order exists, and records the revision that lacks a writer.
    pub(super) fn has_dead_end(&mut self) -> bool {
        let Some(revision) = self.survey.as_ref().and_then(|survey| survey.dead_end) else {
            return false;
        };
        if self.ops.mutator(revision).is_none() {
            self.deepen(revision, Cause::NoWriter);
        }
        true
    }

    /// Removes all choice points but the first `count`.
    fn keep_points(&mut self, count: usize) {
        while self.choice_points.len() > count {
            self.release(self.choice_points.len() - 1);
            self.drop_point();
        }
    }

    pub(super) fn push_point(&mut self, point: ChoicePoint) {
        self.held += point.bytes();
        self.choice_points.push(point);
    }

    fn drop_point(&mut self) -> Option<ChoicePoint> {
        let point = self.choice_points.pop()?;
        self.held -= point.bytes();
        Some(point)
    }

    fn add_conflicts(&mut self, point: usize, conflicts: BTreeSet<usize>) {
        self.visit(conflicts.len());
        let own = &mut self.choice_points[point];
        self.held -= own.bytes();
        own.conflicts.extend(conflicts);
        self.held += own.bytes();
    }

    fn release(&mut self, point: usize) {
        self.unfulfil(point);
        if let Some(number) = self.choice_points[point].chosen.take() {
            self.release_write(number, point);
        }
    }
}
