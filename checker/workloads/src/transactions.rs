//! Passes transactions in Jepsen's form to their checker.

use mettle_transactions::{self as checker, Options, Step, Symbol, Transaction};
use serde_json::Value;

use crate::check::Check;
use crate::operation::{elements, text};
use crate::promises::Tolerance;
use crate::verdict::UNREAD;
use crate::{Model, Operation, Verdict, Violation};

#[derive(Debug)]
pub(crate) struct Transactions(checker::History);

impl Transactions {
    pub(crate) fn new(model: Model) -> Transactions {
        let is_list = model == Model::ListAppend;
        let model = if is_list { checker::Model::ListAppend } else { checker::Model::RwRegister };
        Transactions(checker::History::new(model))
    }

    fn symbol(&mut self, value: &Value) -> Symbol {
        value.as_i64().map_or_else(|| self.0.name(&text(value)), Symbol::from)
    }

    fn step(&mut self, step: &Value) -> Result<Step, String> {
        let is_list = self.0.model() == checker::Model::ListAppend;
        let write = if is_list { "append" } else { "w" };
        let wrong = || {
            let read = if is_list { "LIST" } else { "VALUE" };
            format!("expected steps [\"{write}\", KEY, VALUE] and [\"r\", KEY, {read}]")
        };
        let (function, key, value) = match step.as_array().map(Vec::as_slice) {
            Some([function, key, value]) => (function, self.symbol(key), value),
            Some([function, key]) => (function, self.symbol(key), &Value::Null),
            _ => return Err(wrong()),
        };
        let values = match value {
            Value::Null if function == "r" => &[],
            Value::Array(values) if function == "r" && is_list => &values[..],
            _ if function == "r" && !is_list => std::slice::from_ref(value),
            _ if function == write && !value.is_null() => {
                return Ok(Step::Write(key, self.symbol(value)));
            }
            _ => return Err(wrong()),
        };
        Ok(Step::Read(key, values.iter().map(|value| self.symbol(value)).collect()))
    }
}

/// Returns whether a completion has the steps of its invocation, apart from what it read.
fn completes(input: &[Value], output: &[Value]) -> bool {
    let is_same = |(asked, done): (&Value, &Value)| {
        asked[0] == done[0] && asked[1] == done[1] && (asked[0] == "r" || asked[2] == done[2])
    };
    input.len() == output.len() && input.iter().zip(output).all(is_same)
}

impl Check for Transactions {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let Operation { input, output, .. } = operation;
        let steps = elements(if operation.is_ok() || input.is_null() { output } else { input })?;
        if operation.is_ok() && !input.is_null() && !completes(elements(input)?, steps) {
            return Err(
                "expected the steps of the request, with what each read returned".to_owned()
            );
        }
        let steps = steps.iter().map(|step| self.step(step)).collect::<Result<Vec<_>, _>>()?;
        let mut head = Transaction::new(operation.id, operation.process, operation.outcome);
        head.call = operation.call.map(|call| call.order);
        head.end = operation.end.order;
        head.commit = operation.commit;
        head.is_final = operation.is_final;
        self.0.push(head, &steps)
    }

    fn verdict(&self, Tolerance { promises, .. }: Tolerance<'_>) -> Verdict {
        let mut options = Options::new(promises.isolation.unwrap_or_default());
        options.assumptions.clone_from(&promises.assumptions);
        let report = checker::check(&self.0, &options);
        let violation = report.explanation().map(|reason| Violation {
            cycle: report.anomalies[0].cycle.clone(),
            ..Violation::new(
                &report.anomalies[0].name,
                reason,
                report.anomalies[0].transactions.clone(),
            )
        });
        let doubt = (!report.is_decided).then_some(
            "the search for a G-single cycle ran out of steps; the history violates snapshot-isolation",
        );
        let mut verdict = Verdict { violation, doubt, ..Verdict::default() };
        verdict.skip(UNREAD, report.unread_writes as usize);
        verdict.skip(
            "values that nobody wrote, which count as older than the history without the assumption empty-start",
            report.unwritten_values as usize,
        );
        verdict.skip(
            "the real-time order of transactions without an invocation",
            report.untimed as usize,
        );
        verdict
    }

    fn transactions(&self) -> Vec<&checker::History> {
        vec![&self.0]
    }
}
