//! Puts the longest order that failed into words, when a search is over.

use super::{Furthest, Search};
use crate::model::{Model, Stuck};

impl<M: Model> Search<'_, M> {
    /// The longest order that failed, in words. If a candidate is legal and only the lookahead
    /// forbids it, the order goes on with this candidate, and the operation that it makes
    /// impossible is reported.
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
