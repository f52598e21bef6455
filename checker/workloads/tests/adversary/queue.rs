//! A queue without an order, which delivers each value at least once.

use std::collections::BTreeSet;

use mettle_workloads::{History, Model, Operation};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification};

pub(crate) struct Queue;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    enqueued: BTreeSet<i64>,
    waiting: BTreeSet<i64>,
}

impl Specification for Queue {
    type State = State;

    fn history(&self) -> History {
        History::new(Model::Queue)
    }

    fn initial(&self) -> State {
        State::default()
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        if random.below(5) < 2 { ("dequeue", Value::Null) } else { ("enqueue", unique.into()) }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("drain", Value::Null)]
    }

    fn effects(&self, state: &State, operation: &Operation) -> Vec<(State, Value)> {
        let mut next = state.clone();
        if let Some(value) = operation.input.as_i64() {
            next.enqueued.insert(value);
            next.waiting.insert(value);
            return vec![(next, value.into())];
        }
        if operation.function == "drain" {
            next.waiting.clear();
            return vec![(next, json!(state.waiting))];
        }
        // A dequeue may find nothing, and may return a value again.
        let take = |value: &i64| {
            let waiting = &state.waiting - &BTreeSet::from([*value]);
            (State { waiting, ..state.clone() }, json!(value))
        };
        state.enqueued.iter().map(take).chain([(next, Value::Null)]).collect()
    }

    /// A drain may have any order, and may return values again.
    fn successors(&self, state: &State, operation: &Operation) -> Vec<State> {
        let mut effects = self.effects(state, operation);
        if let Some(values) = operation.output.as_array() {
            let values: BTreeSet<i64> = values.iter().filter_map(Value::as_i64).collect();
            effects
                .retain(|_| state.waiting.is_subset(&values) && values.is_subset(&state.enqueued));
        } else {
            effects.retain(|effect| effect.1 == operation.output);
        }
        effects.into_iter().map(|effect| effect.0).collect()
    }
}

compare_with_search!(total_queue, Queue);
