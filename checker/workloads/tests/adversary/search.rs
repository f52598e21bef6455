//! Decides whether a history is legal, by trying every order of its operations.

use std::collections::BTreeSet;

use mettle_workloads::{Operation, Outcome};

use crate::specification::Specification;

/// Returns whether some order that respects real time explains every output. A failed operation has no effect, and one
/// of unknown outcome takes effect at any time after its call, or never.
pub(crate) fn is_legal<S: Specification>(specification: &S, history: &[Operation]) -> bool {
    let history = [history, &specification.unrecorded(history)].concat();
    let acknowledged = |index: &usize| history[*index].outcome == Outcome::Committed;
    let mut pending = vec![(0_u64, specification.initial())];
    let mut visited = BTreeSet::new();
    while let Some((done, state)) = pending.pop() {
        let left = (0..history.len()).filter(|index| done & (1 << index) == 0);
        let ends = left.clone().filter(acknowledged).map(|index| history[index].end);
        let Some(first_end) = ends.min() else { return true };
        for index in left.filter(|index| history[*index].call < Some(first_end)) {
            let operation = &history[index];
            let states = match operation.outcome {
                Outcome::Committed => specification.successors(&state, operation),
                Outcome::Aborted => Vec::new(),
                Outcome::Unknown => {
                    specification.effects(&state, operation).into_iter().map(|it| it.0).collect()
                }
            };
            let next = states.into_iter().map(|state| (done | (1 << index), state));
            pending.extend(next.filter(|next| visited.insert(next.clone())));
        }
    }
    false
}
