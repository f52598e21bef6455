//! Builds the failure report from the longest valid prefix that the search found.

use super::{Furthest, Search};
use crate::model::{Model, Stuck};

impl<M: Model> Search<'_, M> {
    /// Returns the longest valid prefix and why each next operation fails. If only the lookahead rejected
    /// a candidate, appends that candidate and reports the operation that it makes impossible.
    pub(super) fn stuck(&mut self) -> Stuck {
        let Furthest { order, state, next, .. } = &mut self.furthest;
        let (mut order, next) = (std::mem::take(order), std::mem::take(next));
        let Some(state) = state.take() else { return Stuck { order, ..Stuck::default() } };
        let why = |state: &M::State, op: usize| {
            let mismatch = self.model.step(state, &self.calls[op].op).err()?;
            Some((op, mismatch.to_string()))
        };
        let mut rejected: Vec<_> = next.iter().filter_map(|(op, _)| why(&state, *op)).collect();
        let further = next.iter().find_map(|(op, impossible)| {
            let after = self.model.step(&state, &self.calls[*op].op).ok()?;
            Some((*op, why(&after, (*impossible)?)?))
        });
        if let Some((op, impossible)) = further {
            order.push(op);
            rejected = vec![impossible];
        }
        Stuck { order, rejected, among: None }
    }
}
