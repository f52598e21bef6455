//! A list that grows only at its end.

use mettle_search::append::{Append, AppendOp, ReadValue, Text};
use mettle_workloads::{History, Model, Operation, Outcome};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::linearization;
use crate::random::Random;
use crate::specification::{Request, Specification};

/// Checked as in a run if `is_searched`, and otherwise by its values, as in `mettle-check`.
pub(crate) struct Log {
    is_searched: bool,
}

impl Specification for Log {
    type State = Vec<i64>;

    fn history(&self) -> History {
        History::new(Model::Log)
    }

    fn other_check(&self, history: &[Operation]) -> Option<bool> {
        let text = |entry: &Value| format!("{entry},");
        let convert = |Operation { input, output, outcome, .. }: &Operation| {
            if !input.is_null() {
                return Some(AppendOp::Append(Text::of(&text(input))));
            }
            let entries: String = output.as_array()?.iter().map(text).collect();
            (*outcome == Outcome::Committed).then(|| AppendOp::Get(ReadValue::of(&entries)))
        };
        self.is_searched.then(|| linearization::exists(&Append, history.iter(), convert))
    }

    fn initial(&self) -> Vec<i64> {
        Vec::new()
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        if random.below(3) == 0 { ("read", Value::Null) } else { ("append", unique.into()) }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, log: &Vec<i64>, operation: &Operation) -> Vec<(Vec<i64>, Value)> {
        vec![match operation.input.as_i64() {
            Some(entry) => ([log, &[entry][..]].concat(), entry.into()),
            None => (log.clone(), json!(log)),
        }]
    }
}

compare_with_search!(log_by_values, Log { is_searched: false });
compare_with_search!(log_in_a_run, Log { is_searched: true });
