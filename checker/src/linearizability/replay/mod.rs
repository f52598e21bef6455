//! Replays the writes in revision order, and searches for an indeterminate write to fill each hole (a
//! revision that no acknowledged write produced).

mod call_bounds;
mod candidates;
mod choice_point;
mod conflict_set;
mod demand;
mod failure;
mod feasibility;
mod fits;
mod interchangeable;
mod invariants;
mod leases;
mod matching;
mod outcome;
mod pruning;
mod responses;
mod search;
mod work;

use std::cell::{Cell, OnceCell};

use super::follow_support::PossibleWriters;
use super::follow_support::ambiguity::Writer;
use super::indeterminate::IndeterminateWrites;
use super::ops::Ops;
use super::response_evidence::ResponseEvidence;
use super::watch_evidence::WatchEvidence;
use crate::budget::Budget;
use crate::lease_timeline::{Clock, Scope};
use crate::model::Store;

pub(in crate::linearizability) use choice_point::ChoicePoint;
use demand::Demand;
pub(super) use failure::revision_read;
use matching::Survey;
pub(crate) use outcome::{Cause, Ending, Placement, ReplayFailure};

/// The operations and the evidence that a replay must agree with.
#[derive(Clone, Copy)]
pub(crate) struct Input<'a, 'b> {
    pub(crate) ops: &'b Ops<'a>,
    pub(crate) indeterminate: &'b IndeterminateWrites<'a>,
    pub(crate) answer_evidence: &'b ResponseEvidence<'a, 'b>,
    /// `None` if watch events and serializable reads are ignored.
    pub(crate) watch_evidence: Option<&'b WatchEvidence<'a, 'b>>,
}

/// The state of a running replay. The store is at the last applied revision, and every unclaimed
/// revision up to there has a choice point.
///
/// Invariants, except while a candidate is being tried:
/// * choice points are sorted by revision; each has chosen the last candidate that it tried, and its
///   conflict set contains only earlier choice points;
/// * `used` maps a write to the choice point that chose it; if the write is reserved by an earlier
///   window, it is also in `claims`, which is in choice point order;
/// * each job in `demand` has as many units left as the choice points have not served;
/// * `called_by` is non-decreasing;
/// * `held` equals the memory used by the choice points.
pub(crate) struct Replay<'a, 'b> {
    pub(super) ops: &'b Ops<'a>,
    pub(super) indeterminate: &'b IndeterminateWrites<'a>,
    pub(super) answer_evidence: &'b ResponseEvidence<'a, 'b>,
    pub(super) watch_evidence: Option<&'b WatchEvidence<'a, 'b>>,
    /// Watch events that only determine which candidate is tried first, and never rule one out.
    hints: Option<&'b WatchEvidence<'a, 'b>>,
    /// The lease timelines, if a complete order must fit them.
    leases: Option<(Scope<'b>, &'b Clock)>,
    /// At index i: the latest time at which the write of revision `base + 1 + i` can have been called.
    pub(super) called_by: Vec<u64>,
    /// The last revision to replay.
    top: i64,
    first_hole: i64,
    budget: Budget,
    /// Bytes used by the choice points.
    held: u64,
    /// The puts and deletes that remain to be explained. Computed on first use.
    demand: Option<Demand>,
    /// For each indeterminate write: the last revision whose watch events it matches. Computed on first use.
    last_watched: OnceCell<Vec<i64>>,
    pub(super) store: Store,
    pub(super) choice_points: Vec<ChoicePoint>,
    /// For each indeterminate write: the index of the choice point that uses it.
    pub(super) used: Vec<Option<usize>>,
    /// The writers reserved by earlier windows that are now in use, each with its choice point.
    pub(super) claims: Vec<(Writer, usize)>,
    pub(super) steps: u64,
    /// Work in smaller units than steps; see `work`.
    visits: Cell<u64>,
    /// Number of candidates rejected so far.
    contradictions: u64,
    /// Number of backjumps so far.
    backjumps: u64,
    /// How often the order of equally ranked candidates was reversed.
    reversals: u64,
    /// The result of bipartite matching. Computed once, if the search backjumps often.
    survey: Option<Survey>,
    deepest: Option<ReplayFailure>,
    /// Number of revisions applied, including undone ones. Paces the invariant checks in debug builds.
    applied: u64,
}

impl<'a, 'b> Replay<'a, 'b> {
    pub(crate) fn new(input: Input<'a, 'b>, store: Store, budget: Budget) -> Self {
        let Input { ops, indeterminate, answer_evidence, watch_evidence } = input;
        let top = watch_evidence.map_or(ops.top, |watch_evidence| ops.top.max(watch_evidence.top));
        let hole = ops.holes().next();
        let mut replay = Replay {
            ops,
            indeterminate,
            answer_evidence,
            watch_evidence,
            hints: None,
            leases: None,
            called_by: Vec::new(),
            top,
            first_hole: hole.unwrap_or(ops.top + 1),
            budget,
            held: 0,
            demand: None,
            last_watched: OnceCell::new(),
            store,
            choice_points: Vec::new(),
            used: vec![None; indeterminate.len()],
            claims: Vec::new(),
            steps: 0,
            visits: Cell::new(0),
            contradictions: 0,
            backjumps: 0,
            reversals: 0,
            survey: None,
            deepest: None,
            applied: 0,
        };
        replay.bound_calls();
        replay
    }

    /// Ranks the candidates by watch events, for use when no order satisfies all of the events. This keeps a single
    /// wrong event from yielding an order that contradicts all the correct ones.
    pub(crate) fn with_hints(self, hints: Option<&'b WatchEvidence<'a, 'b>>) -> Self {
        Replay { hints, ..self }
    }

    /// Accepts only an order in which every lease id has a timeline.
    pub(crate) fn with_leases(self, scope: Scope<'b>, clock: &'b Clock) -> Self {
        Replay { leases: Some((scope, clock)), ..self }
    }

    pub(super) fn place(&self, revision: i64) -> usize {
        (revision - self.ops.base) as usize - 1
    }

    pub(crate) fn run(mut self) -> Ending {
        let base = self.ops.base;
        if let Err(contradiction) = self.check_gap(base) {
            let failure = self.failure(base, contradiction.cause);
            return self.refuted(failure);
        }
        loop {
            let revision = self.store.revision() + 1;
            let done = if revision > self.top {
                let Err(conflicts) = self.check_timelines() else { break };
                Err(conflicts)
            } else if self.ops.mutator(revision).is_some() {
                self.apply_acknowledged(revision).map_err(|contradiction| {
                    let conflicts = self.conflict_set(
                        &contradiction.spans,
                        contradiction.at,
                        self.choice_points.len(),
                    );
                    self.deepen(revision, contradiction.cause);
                    conflicts
                })
            } else {
                self.open_choice_point(revision);
                self.try_next()
            };
            if let Err(conflicts) = done {
                if !conflicts.is_empty() && self.should_run_matching() {
                    self.start_again();
                    continue;
                }
                if !conflicts.is_empty() && self.reverse_if_stuck() {
                    continue;
                }
                if self.has_dead_end() || !self.backjump(conflicts) {
                    let failure = self.last_failure();
                    return self.refuted(failure);
                }
            }
            if self.exhausted() {
                let revision = self.store.revision() + 1;
                let deepest = self.deepest.clone();
                let mut failure = deepest.unwrap_or_else(|| self.failure(revision, Cause::Open));
                failure.held = (self.held > self.budget.memory_bytes).then_some(self.held);
                failure.is_abandoned = self.is_abandoned();
                self.store.undo_to(base);
                return Ending::Exhausted(failure, self.spent(), self.store);
            }
            self.applied();
        }
        let writers =
            if self.ops.goes_on { self.possible_writers() } else { PossibleWriters::default() };
        let steps = self.spent();
        let placed = self.choice_points.iter().filter_map(|point| {
            let chosen = point.chosen? as usize;
            Some((point.hole, self.ops.unknown[chosen]))
        });
        Ending::Placed(Placement {
            placed: placed.collect(),
            writers,
            store: self.store,
            steps,
            base,
        })
    }

    fn refuted(mut self, failure: ReplayFailure) -> Ending {
        self.store.undo_to(self.ops.base);
        Ending::Refuted(failure, self.spent(), self.store)
    }
}
