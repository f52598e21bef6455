//! A number that only grows.

use mettle_workloads::{History, Model, Operation};
use serde_json::Value;

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification};

pub(crate) struct Counter;

impl Specification for Counter {
    type State = u64;

    fn history(&self) -> History {
        History::new(Model::Counter)
    }

    fn initial(&self) -> u64 {
        0
    }

    fn draw(&self, random: &mut Random, _: u64) -> Request {
        if random.below(2) == 0 {
            ("read", Value::Null)
        } else {
            ("add", (1 + random.below(5)).into())
        }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, sum: &u64, operation: &Operation) -> Vec<(u64, Value)> {
        vec![
            operation
                .input
                .as_u64()
                .map_or((*sum, (*sum).into()), |amount| (sum + amount, amount.into())),
        ]
    }
}

compare_with_search!(counter, Counter);
