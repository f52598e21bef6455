//! A set that only grows.

use std::collections::BTreeSet;

use mettle_workloads::{History, Model, Operation};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification};

pub(crate) struct Set;

impl Specification for Set {
    type State = BTreeSet<i64>;

    fn history(&self) -> History {
        History::new(Model::Set)
    }

    fn initial(&self) -> BTreeSet<i64> {
        BTreeSet::new()
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        if random.below(2) == 0 { ("read", Value::Null) } else { ("add", unique.into()) }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, set: &BTreeSet<i64>, operation: &Operation) -> Vec<(BTreeSet<i64>, Value)> {
        let Some(element) = operation.input.as_i64() else {
            return vec![(set.clone(), json!(set))];
        };
        vec![(set.iter().copied().chain([element]).collect(), element.into())]
    }

    /// A read may have any order.
    fn successors(&self, set: &BTreeSet<i64>, operation: &Operation) -> Vec<BTreeSet<i64>> {
        let mut output = operation.output.clone();
        output.as_array_mut().into_iter().for_each(|list| list.sort_by_key(Value::as_i64));
        let effects = self.effects(set, operation).into_iter();
        effects.filter(|effect| effect.1 == output).map(|effect| effect.0).collect()
    }
}

compare_with_search!(set_full, Set);
