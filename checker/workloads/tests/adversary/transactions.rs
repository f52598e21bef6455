//! Transactions on lists or registers, one at a time: `strict-serializable`. The tests of `mettle-transactions` compare
//! each level with its definition.

use mettle_workloads::{Assumption, History, Model, Operation, Promises};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification, change};
use crate::system::{self, Size};

const KEYS: usize = 2;

pub(crate) struct Transactions(Model);

impl Specification for Transactions {
    /// All that was written to each key.
    type State = [Vec<u64>; KEYS];

    fn history(&self) -> History {
        History::new(self.0)
    }

    fn promises(&self) -> Promises {
        let mut promises = Promises::default();
        promises.assumptions.push(Assumption::EmptyStart);
        promises
    }

    fn initial(&self) -> Self::State {
        Default::default()
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        let write = if self.0 == Model::ListAppend { "append" } else { "w" };
        let steps = 0..=random.below(3);
        let step = |number: u64| match (random.index(KEYS), random.below(2)) {
            (key, 0) => json!(["r", key, null]),
            (key, _) => json!([write, key, 3 * unique - number]),
        };
        ("txn", steps.map(step).collect())
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("txn", (0..KEYS).map(|key| json!(["r", key, null])).collect())]
    }

    fn effects(&self, store: &Self::State, operation: &Operation) -> Vec<(Self::State, Value)> {
        let (mut store, mut steps) = (store.clone(), operation.input.clone());
        for step in steps.as_array_mut().unwrap() {
            let list = &mut store[step[1].as_u64().unwrap() as usize];
            match step[2].as_u64() {
                Some(value) => list.push(value),
                None if self.0 == Model::ListAppend => step[2] = json!(list),
                None => step[2] = json!(list.last()),
            }
        }
        vec![(store, steps)]
    }

    fn change(&self, random: &mut Random, operation: &mut Operation) {
        let steps = operation.output.as_array_mut().unwrap().iter_mut();
        let mut reads: Vec<&mut Value> = steps.filter(|step| step[0] == "r").collect();
        let index = random.index(reads.len());
        change(random, &mut reads[index][2]);
    }
}

compare_with_search!(list_append, Transactions(Model::ListAppend));
compare_with_search!(rw_register, Transactions(Model::RwRegister));

/// The order of versions is inferred within a window, which tiny histories never leave.
#[test]
fn long_legal_histories_pass() {
    for (seed, clients) in [(0, 2), (1, 5), (2, 40)] {
        let specification = Transactions(Model::RwRegister);
        let size = Size { clients, operations: 500 };
        let mut history = specification.history();
        for operation in system::run(&specification, &mut Random(seed), size, None) {
            history.push(&operation).unwrap();
        }
        for level in
            ["consistent-view", "snapshot-isolation", "serializable", "strict-serializable"]
        {
            let mut promises = specification.promises();
            promises.isolation = level.parse().ok();
            let verdict = history.check(&promises);
            assert!(verdict.violation.is_none() && verdict.doubt.is_none(), "{level}: {verdict:?}");
        }
    }
}
