//! Counts the work of a replay, so that the step limit bounds its run time.
//!
//! A *step* is the time of applying one simple request to the model. Anything that takes longer for a larger request,
//! response or candidate list adds *visits*, each of which is the time of looking at one list entry.

use super::Replay;
use crate::history::{PlainResponse, Request, Response};
use crate::model::Refusal;

pub(super) const VISITS_PER_STEP: u64 = 32;
/// The cost of looking up, copying or comparing one key, in visits.
pub(super) const KEY: usize = 8;

impl Replay<'_, '_> {
    /// Returns the steps so far, including visits.
    pub(super) fn spent(&self) -> u64 {
        self.steps + self.visits.get() / VISITS_PER_STEP
    }

    pub(super) fn visit(&self, count: usize) {
        self.visits.set(self.visits.get() + count as u64);
    }

    /// Applies a request to the store, and counts the keys that it reads or changes.
    pub(in crate::linearizability) fn execute(
        &mut self,
        request: &Request,
    ) -> Result<Response, Refusal> {
        let result = self.store.execute(request);
        self.steps += 1;
        self.visit(result.as_ref().map_or(0, cost));
        result
    }

    /// Returns whether the search must stop.
    pub(super) fn exhausted(&self) -> bool {
        self.spent() > self.budget.steps
            || self.held > self.budget.memory_bytes
            || self.is_abandoned()
    }

    /// Returns whether the search is long, and cannot change the verdict.
    pub(super) fn is_abandoned(&self) -> bool {
        self.spent() > self.budget.brief_steps
            && !self.choice_points.is_empty()
            && self.ops.is_decided()
    }
}

/// Returns the visits that it takes to compute `response`, beyond one step.
fn cost(response: &Response) -> usize {
    let keys = |answer| match answer {
        PlainResponse::Range(range) => usize::try_from(range.count).unwrap_or(0),
        PlainResponse::DeleteRange(delete) => 2 * usize::try_from(delete.deleted).unwrap_or(0),
        PlainResponse::Put(_) => 1,
    };
    KEY * match response {
        Response::Range(range) => keys(PlainResponse::Range(range)).saturating_sub(1),
        Response::DeleteRange(delete) => keys(PlainResponse::DeleteRange(delete)).saturating_sub(2),
        Response::Txn(txn) => txn.answers().map(|answer| 2 + keys(answer)).sum(),
        _ => 0,
    }
}
