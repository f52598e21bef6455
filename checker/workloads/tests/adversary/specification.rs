//! What a model means, written without regard to its check.

use mettle_workloads::{History, Operation, Promises};
use serde_json::Value;

use crate::random::Random;

/// Jepsen's `:f`, and the `:value` of the invocation.
pub(crate) type Request = (&'static str, Value);

/// A system that performs one operation at a time.
pub(crate) trait Specification {
    type State: Clone + Ord;

    /// Returns the empty history of the check under test.
    fn history(&self) -> History;

    /// Returns whether a history passes, if the check under test is not that of [`history`](Self::history).
    fn other_check(&self, _history: &[Operation]) -> Option<bool> {
        None
    }

    fn promises(&self) -> Promises {
        Promises::default()
    }

    fn initial(&self) -> Self::State;

    /// Draws a request. No other request of the history has the same `unique`, which counts from 1.
    fn draw(&self, random: &mut Random, unique: u64) -> Request;

    /// Returns the requests that a new client makes when all others have ended, as in a run. They succeed.
    fn final_requests(&self) -> Vec<Request>;

    /// Returns each state and output that an operation may lead to; at least one. It must ignore `operation.output`.
    fn effects(&self, state: &Self::State, operation: &Operation) -> Vec<(Self::State, Value)>;

    /// Returns the states that an operation with a known output may lead to.
    fn successors(&self, state: &Self::State, operation: &Operation) -> Vec<Self::State> {
        let effects = self.effects(state, operation).into_iter();
        effects.filter(|(_, output)| *output == operation.output).map(|(next, _)| next).collect()
    }

    /// Returns what may also have happened, although no history records it, as operations of unknown outcome.
    fn unrecorded(&self, _history: &[Operation]) -> Vec<Operation> {
        Vec::new()
    }

    /// Makes an output wrong, but keeps its form.
    fn change(&self, random: &mut Random, operation: &mut Operation) {
        change(random, &mut operation.output);
    }
}

/// Changes one number, or removes, repeats or moves one element of a list.
pub(crate) fn change(random: &mut Random, value: &mut Value) {
    match value {
        Value::Array(list) if list.is_empty() => list.push((1 + random.below(8)).into()),
        Value::Array(list) => {
            let (index, other) = (random.index(list.len()), random.index(list.len()));
            match random.below(4) {
                0 => _ = list.remove(index),
                1 => list.push(list[index].clone()),
                2 => list.swap(index, other),
                _ => change(random, &mut list[index]),
            }
        }
        Value::Number(number) => {
            *value = (number.as_i64().unwrap() + random.pick(&[-2, -1, 1, 2])).into();
        }
        Value::Null => *value = (1 + random.below(8)).into(),
        _ => {}
    }
}
