//! Searches for a linearization: first one that also fits the watch events and serializable reads,
//! then, if that fails, one that fits the linearizable responses alone.

use super::checked_range::{Bounds, CheckedRange};
use super::indeterminate::IndeterminateWrites;
use super::lease_order::{self, LeaseOrder};
use super::messages::{self, Explanation};
use super::observations::{self, Observation};
use super::ops::Ops;
use super::replay::{Cause, Ending, Input, Placement, Replay, ReplayFailure};
use super::response_evidence::{EvidenceSource, ResponseEvidence};
use super::watch_evidence::WatchEvidence;
use super::{omissions, real_time, unplaced};
use crate::budget::Budget;
use crate::history::Blob;
use crate::model::{Scope, Store};
use crate::skipped::{Skip, Skipped};
use crate::streams::Streams;
use crate::verdict::Verdict;

/// The result of the linearizability check, including the data that later checks need.
#[derive(Debug)]
pub(crate) struct Ordered {
    pub(crate) verdict: Verdict,
    /// The order that was found.
    pub(crate) placement: Option<Placement>,
    /// If no order was found: the store before the first operation.
    pub(crate) store: Option<Store>,
    /// Set if a watch event or a serializable read contradicts the order.
    pub(crate) contradicted: Option<Explanation>,
    /// Set if the search that included watch events and serializable reads ran out of budget.
    pub(crate) inconclusive: Option<Explanation>,
    /// For each compaction and error, by record index: the range of positions it may have in the order.
    pub(crate) unplaced: Vec<(u32, Bounds)>,
    /// The result of checking the lease timelines, if there are any and an order fits all other evidence.
    pub(crate) leases: Option<LeaseOrder>,
    pub(crate) steps: u64,
    /// Whether the revisions of two operations contradict their real-time order.
    pub(crate) stale: bool,
    /// The mismatch that caused the violation, if it does not depend on any indeterminate write.
    pub(crate) about: Option<MismatchedField>,
    /// Whether the search had assigned revisions to indeterminate writes before the contradiction.
    pub(crate) guessed: bool,
}

/// The key and field for which a response differs from the model.
#[derive(Clone, Debug)]
pub(crate) struct MismatchedField {
    pub(crate) key: Blob,
    /// The path of the wrong field in the response.
    pub(crate) field: String,
    pub(crate) revision: i64,
}

impl Ordered {
    /// Returns what the checks of this order skipped, except in the records that `is_rechecked` selects by id.
    pub(crate) fn skipped(&self, ops: &Ops<'_>, is_rechecked: impl Fn(u64) -> bool) -> Skipped {
        let mut skipped =
            self.leases.as_ref().and_then(|it| it.result.clone().ok()).unwrap_or_default();
        skipped.add(
            Skip::LeaseSearch,
            usize::from(ops.timelines.is_some() && self.inconclusive.is_some()),
        );
        for (id, skip) in ops.skipped.borrow().iter() {
            skipped.add(*skip, usize::from(!is_rechecked(*id)));
        }
        skipped
    }

    /// Returns the violation of a lease timeline, if there is one.
    pub(crate) fn lease_violation(&self) -> Option<Verdict> {
        self.leases.as_ref()?.result.as_ref().err().cloned().map(Verdict::Broken)
    }

    fn about(mut self, failure: &ReplayFailure) -> Self {
        self.guessed = failure.guessed;
        if let (Cause::Answer(_, mismatch), false) = (&failure.cause, failure.guessed)
            && let Scope::Key(key) = &mismatch.scope
        {
            let (key, field) = (key.clone(), mismatch.field.clone());
            self.about = Some(MismatchedField { key, field, revision: failure.revision });
        }
        self
    }

    fn new(verdict: Verdict, steps: u64) -> Self {
        Ordered {
            verdict,
            placement: None,
            store: None,
            contradicted: None,
            inconclusive: None,
            unplaced: Vec::new(),
            steps,
            leases: None,
            stale: false,
            about: None,
            guessed: false,
        }
    }

    fn end(verdict: Verdict, steps: u64, store: Store) -> Self {
        Ordered { store: Some(store), ..Ordered::new(verdict, steps) }
    }

    fn placed(placement: Placement, steps: u64) -> Self {
        let steps = steps + placement.steps;
        Ordered { placement: Some(placement), ..Ordered::new(Verdict::Legal, steps) }
    }
}

/// Searches for a linearization that starts from `store`. Each attempt that can change the verdict gets the whole
/// budget.
pub(crate) fn order(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    store: Store,
    judged_range: &CheckedRange,
    budget: impl Into<Budget>,
) -> Ordered {
    let budget = budget.into();
    if let Err(verdict) = real_time::check(ops) {
        let ordered = Ordered::end(verdict, 0, store);
        return Ordered { stale: true, ..ordered };
    }
    let indeterminate = IndeterminateWrites::new(ops);
    let mut ordered = replayed(ops, &indeterminate, streams, store, budget);
    if let Some(placement) = &mut ordered.placement {
        let fits = ordered.contradicted.is_none() && ordered.inconclusive.is_none();
        ordered.leases = ops.timelines.filter(|_| fits).map(|scope| {
            lease_order::check(ops, &indeterminate, streams, scope, placement, budget)
        });
        match unplaced::check(ops, &indeterminate, &placement.store, judged_range, budget.steps) {
            Ok(unplaced) => ordered.unplaced = unplaced,
            Err(verdict) => ordered.verdict = verdict,
        }
    }
    ordered
}

fn replayed(
    ops: &Ops<'_>,
    indeterminate: &IndeterminateWrites<'_>,
    streams: &Streams<'_>,
    store: Store,
    budget: Budget,
) -> Ordered {
    let watch_evidence = WatchEvidence::new(ops, streams);
    let answer_evidence = ResponseEvidence::new(ops, indeterminate, EvidenceSource::Linearizable);
    let answers =
        Input { ops, indeterminate, answer_evidence: &answer_evidence, watch_evidence: None };
    let holes = ops.holes().next().is_some();
    // Without watchers and serializable reads there is no unreliable evidence, so one replay is enough.
    let silent = streams.watchers.is_empty() && ops.locals.all().is_empty();
    if silent || !holes && watch_evidence.top <= ops.top {
        let unbounded = Budget { steps: u64::MAX, memory_bytes: u64::MAX, ..budget };
        let budget = if holes { budget } else { unbounded };
        return match Replay::new(answers, store, budget).run() {
            Ending::Placed(placement) => Ordered::placed(placement, 0),
            Ending::Refuted(failure, steps, store) => {
                let verdict = messages::refuted(ops, indeterminate, &failure);
                Ordered::end(verdict, steps, store).about(&failure)
            }
            Ending::Exhausted(failure, steps, store) => {
                Ordered::end(messages::open(ops, &failure, steps), steps, store)
            }
        };
    }
    let (mut with, mut store, mut spent) = (FullReplayFailure::OutOfReach, store, 0);
    if watch_evidence.top <= ops.top + indeterminate.len() as i64 {
        let all = Input { watch_evidence: Some(&watch_evidence), ..answers };
        if needs_guide(all) {
            let led = ResponseEvidence::new(ops, indeterminate, EvidenceSource::All);
            let replay = Replay::new(Input { answer_evidence: &led, ..all }, store, budget);
            (spent, store) = match replay.run() {
                Ending::Placed(placement) => return Ordered::placed(placement, 0),
                Ending::Refuted(_, steps, store) | Ending::Exhausted(_, steps, store) => {
                    (steps, store)
                }
            };
        }
        let steps;
        (with, steps, store) = match Replay::new(all, store, budget).run() {
            Ending::Placed(placement) => return Ordered::placed(placement, spent),
            Ending::Refuted(failure, steps, store) => {
                (FullReplayFailure::Refuted(failure), steps, store)
            }
            Ending::Exhausted(failure, steps, store) => {
                (FullReplayFailure::Exhausted(failure, steps), steps, store)
            }
        };
        spent += steps;
    }
    // After a refutation, this search only decides which guarantee is broken.
    let is_refuted = matches!(with, FullReplayFailure::Refuted(_));
    let budget = if is_refuted && holes { budget.brief() } else { budget };
    let is_guided = is_refuted || ops.is_decided();
    let hints = (is_guided && !ops.goes_on).then_some(&watch_evidence);
    let without = Replay::new(answers, store, budget).with_hints(hints).run();
    let mut ordered = combine_results(ops, indeterminate, with, without);
    ordered.steps += spent;
    ordered
}

/// Returns whether serializable reads and watch events should guide the search, because they constrain an
/// unclaimed revision that nothing describes. Otherwise the search would notice a wrong choice only on
/// reaching that read or event, possibly hundreds of choices later.
///
/// Always false in follow mode, which must find every write that could have produced a revision.
pub(super) fn needs_guide(input: Input<'_, '_>) -> bool {
    let Input { ops, answer_evidence, watch_evidence, .. } = input;
    let is_unseen = |hole: i64| {
        answer_evidence.at_hole(hole).is_empty()
            && watch_evidence.is_none_or(|watch_evidence| watch_evidence.at(hole).is_empty())
    };
    let unseen: Vec<i64> = ops.holes().filter(|hole| is_unseen(*hole)).collect();
    if ops.goes_on || unseen.is_empty() {
        return false;
    }
    // A later event reserves its write, and its version counts the puts before it.
    let is_watched = |hole| watch_evidence.is_some_and(|it| !it.at(hole).is_empty());
    if ops.holes().any(|hole| hole > unseen[0] && is_watched(hole)) {
        return true;
    }
    // A complete range response reveals which keys were deleted, and thus which lease expired.
    let listings = omissions::listings(ops, observations::locals(ops));
    if listings.last().is_some_and(|listing| listing.at >= unseen[0]) {
        return true;
    }
    let mut leads = false;
    observations::each_of(ops, observations::locals(ops), |_, observation| {
        if let Observation::There { kv, .. } = observation {
            leads |= unseen.binary_search(&kv.mod_revision).is_ok();
        }
    });
    leads
}

/// Why no valid order was found when watch events and serializable reads were included.
enum FullReplayFailure {
    /// An event or read refers to a revision that the store cannot reach even if all indeterminate writes took effect.
    OutOfReach,
    Refuted(ReplayFailure),
    Exhausted(ReplayFailure, u64),
}

/// Combines the results of the replays with and without watch events and serializable reads.
fn combine_results(
    ops: &Ops<'_>,
    indeterminate: &IndeterminateWrites<'_>,
    with: FullReplayFailure,
    without: Ending,
) -> Ordered {
    match (with, without) {
        (_, Ending::Refuted(failure, steps, store)) => {
            let verdict = messages::refuted(ops, indeterminate, &failure);
            Ordered::end(verdict, steps, store).about(&failure)
        }
        (FullReplayFailure::Exhausted(failure, spent), Ending::Placed(placement)) => {
            let mut ordered = Ordered::placed(placement, 0);
            ordered.inconclusive = Some(messages::inconclusive(ops, &failure, spent));
            ordered
        }
        (with, Ending::Placed(placement)) => {
            let reason = if let FullReplayFailure::Refuted(failure) = with {
                messages::contradicted_evidence(ops, &failure)
            } else {
                let reason = "a watch event or a serializable read reports a revision that the store \
                              cannot have reached";
                (reason.to_owned(), Vec::new())
            };
            let mut ordered = Ordered::placed(placement, 0);
            ordered.contradicted = Some(reason);
            ordered
        }
        (FullReplayFailure::Refuted(failure), Ending::Exhausted(_, steps, store))
            if !ops.is_decided() =>
        {
            // No order fits all evidence, and the search over the responses alone gave up. It is a violation
            // either way: the responses contradict each other, or the watch events contradict them.
            Ordered::end(messages::refuted(ops, indeterminate, &failure), steps, store)
        }
        (_, Ending::Exhausted(failure, steps, store)) => {
            Ordered::end(messages::open(ops, &failure, steps), steps, store)
        }
    }
}
