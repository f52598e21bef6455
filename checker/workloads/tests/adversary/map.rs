//! Registers: a map of them, and one with compare-and-set. A run checks both by the search for a linearization.

use mettle_search::register::{self, RegisterOp};
use mettle_workloads::{History, Model, Operation, Outcome};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::linearization;
use crate::random::Random;
use crate::specification::{Request, Specification, change};

const KEYS: usize = 2;

/// Checked as in a run if `is_searched`, and otherwise by its values, as in `mettle-check`.
pub(crate) struct Map {
    is_searched: bool,
}

impl Specification for Map {
    type State = [Option<i64>; KEYS];

    fn history(&self) -> History {
        History::new(Model::Map)
    }

    fn other_check(&self, history: &[Operation]) -> Option<bool> {
        let is_legal = |key: usize| {
            let own = history.iter().filter(|operation| operation.input[0] == key);
            linearization::exists(&register::Register::default(), own, |operation| {
                let [input, output] = [&operation.input[1], &operation.output[1]].map(number);
                let is_ok = operation.outcome == Outcome::Committed;
                input.map(RegisterOp::Write).or(is_ok.then_some(RegisterOp::Read(output)))
            })
        };
        self.is_searched.then(|| (0..KEYS).all(is_legal))
    }

    fn initial(&self) -> Self::State {
        [None; KEYS]
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        let key = random.index(KEYS);
        if random.below(2) == 0 {
            ("read", json!([key, null]))
        } else {
            ("write", json!([key, unique]))
        }
    }

    fn final_requests(&self) -> Vec<Request> {
        (0..KEYS).map(|key| ("read", json!([key, null]))).collect()
    }

    fn effects(&self, map: &Self::State, operation: &Operation) -> Vec<(Self::State, Value)> {
        let key = operation.input[0].as_u64().unwrap() as usize;
        let mut map = *map;
        map[key] = operation.input[1].as_i64().or(map[key]);
        vec![(map, json!([key, map[key]]))]
    }

    fn change(&self, random: &mut Random, operation: &mut Operation) {
        change(random, &mut operation.output[1]);
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_i64().map(i64::cast_unsigned)
}

pub(crate) struct Register;

impl Specification for Register {
    type State = Option<i64>;

    fn history(&self) -> History {
        unreachable!("only the search checks a compare-and-set")
    }

    fn other_check(&self, history: &[Operation]) -> Option<bool> {
        Some(linearization::exists(&register::Register::default(), history.iter(), |operation| {
            let Operation { function, input, output, outcome, .. } = operation;
            match function.as_str() {
                "write" => number(input).map(RegisterOp::Write),
                "cas" if *output == false => number(&input[0]).map(RegisterOp::FailedCas),
                "cas" => Some(RegisterOp::Cas(number(&input[0])?, number(&input[1])?)),
                _ => (*outcome == Outcome::Committed).then(|| RegisterOp::Read(number(output))),
            }
        }))
    }

    fn initial(&self) -> Option<i64> {
        None
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        match random.below(3) {
            0 => ("read", Value::Null),
            1 => ("write", unique.into()),
            _ => ("cas", json!([unique.saturating_sub(1 + random.below(3)), unique])),
        }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, value: &Option<i64>, operation: &Operation) -> Vec<(Option<i64>, Value)> {
        let input = &operation.input;
        vec![match operation.function.as_str() {
            "write" => (input.as_i64(), input.clone()),
            "cas" if input[0].as_i64() == *value => (input[1].as_i64(), true.into()),
            "cas" => (*value, false.into()),
            _ => (*value, json!(value)),
        }]
    }

    fn change(&self, random: &mut Random, operation: &mut Operation) {
        match &mut operation.output {
            Value::Bool(has_swapped) => *has_swapped = !*has_swapped,
            value => change(random, value),
        }
    }
}

compare_with_search!(map_by_values, Map { is_searched: false });
compare_with_search!(map_in_a_run, Map { is_searched: true });
compare_with_search!(register_in_a_run, Register);
