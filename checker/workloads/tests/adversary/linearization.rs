//! Passes a history to the search with which a run checks linearizability.

use mettle_search::{Call, Limits, Model, search};
use mettle_workloads::{Operation, Outcome};

/// `convert` returns `None` for a read of unknown outcome.
pub(crate) fn exists<'a, M: Model>(
    model: &M,
    history: impl Iterator<Item = &'a Operation>,
    convert: impl Fn(&Operation) -> Option<M::Op>,
) -> bool {
    let call = |operation: &Operation| {
        let returned = (operation.outcome == Outcome::Committed).then_some(operation.end.order);
        Some(Call { op: convert(operation)?, call: operation.call?.order, returned })
    };
    let possible = history.filter(|operation| operation.outcome != Outcome::Aborted);
    let calls: Vec<_> = possible.filter_map(call).collect();
    let outcome = search(model, &calls, &Limits::default()).outcome;
    !matches!(outcome, mettle_search::Outcome::Illegal(_))
}
