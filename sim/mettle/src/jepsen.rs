//! Converts a history to the form that Jepsen records, for the checks and for the files of a report.

use mettle_reports::timeline::FaultSpan;
use mettle_workloads::{INITIAL_STATE, Model, Operation, Outcome};
use serde_json::{Map, Value, json};

use crate::Answer;
use crate::history::{Moment, Record, verb_and_argument};
use crate::models::{Kind, bank};
use crate::workload::Workload;

/// The fields of an entry, in the order in which they are written.
const FIELDS: [&str; 12] = [
    "index", "time", "process", "type", "f", "value", "id", "node", "server", "error", "commit",
    "final",
];

pub(crate) fn moment(moment: Moment) -> mettle_workloads::Moment {
    mettle_workloads::Moment { order: moment.order, ns: moment.at_ns }
}

/// Returns what a read would show before the first operation, if the check cannot know that.
pub(crate) fn initial_state(workload: &dyn Workload) -> Option<Value> {
    let balances = [bank::BALANCE; bank::ACCOUNTS as usize];
    (workload.kind() == Kind::Standard(Model::Bank)).then(|| json!(balances))
}

pub(crate) fn operation(id: usize, record: &Record, workload: &dyn Workload) -> Operation {
    let (outcome, mut result) = match &record.answer {
        Answer::Ok(reply) => (Outcome::Committed, workload.result(reply)),
        Answer::DidNotHappen => (Outcome::Aborted, Value::Null),
        Answer::Unknown(_) => (Outcome::Unknown, Value::Null),
    };
    let end = moment(record.returned.or(record.abandoned).unwrap_or(record.call));
    let mut operation = Operation::new(id as u64, record.process, "", outcome, end);
    let (verb, argument) = verb_and_argument(&record.op);
    let kind = workload.kind();
    let (function, input, output) = match (kind, verb) {
        (_, "") => ("call", argument.clone(), result),
        (Kind::Specified | Kind::Custom, _) => (verb, argument.clone(), result),
        (_, "txn") => {
            let steps = result.as_array_mut();
            let commit = steps.and_then(|steps| steps.pop_if(|step| step[0] == "commit"));
            operation.commit = commit.and_then(|step| step[2].as_i64());
            (verb, argument.clone(), result)
        }
        (_, "put") => ("write", argument.clone(), argument.clone()),
        (_, "get") => ("read", json!([argument, null]), json!([argument, result])),
        (_, "send") => {
            let (key, value) = (&argument[0], &argument[1]);
            (verb, json!([[verb, key, value]]), json!([[verb, key, [result, value]]]))
        }
        (_, "poll") => (verb, json!([[verb]]), json!([[verb, by_key(result)]])),
        (Kind::Standard(Model::Kafka), _) => (verb, argument.clone(), by_key(result)),
        (_, "read" | "dequeue" | "drain" | "acquire") => (verb, Value::Null, result),
        _ => {
            if verb == "cas" && result == false {
                operation.outcome = Outcome::Aborted;
            }
            (verb, argument.clone(), argument.clone())
        }
    };
    function.clone_into(&mut operation.function);
    operation.output = if outcome == Outcome::Committed { output } else { input.clone() };
    operation.input = input;
    operation.call = Some(moment(record.call));
    operation.is_final = record.is_final;
    operation
}

/// Groups `[key, offset, value]` by key. Any other result stays as it is, for the check to reject.
fn by_key(result: Value) -> Value {
    let Ok(records) = <Vec<(u64, Value, Value)> as serde::Deserialize>::deserialize(&result) else {
        return result;
    };
    let mut logs = Map::new();
    for (key, offset, value) in records {
        if let Value::Array(log) = logs.entry(key.to_string()).or_insert(json!([])) {
            log.push(json!([offset, value]));
        }
    }
    logs.into()
}

/// The entries of a history in the order of time: calls, completions, and faults as those of a nemesis.
pub(crate) struct Entries(Vec<Value>);

impl Entries {
    pub(crate) fn new(
        history: &[Record],
        losses: &[Moment],
        faults: &[FaultSpan],
        workload: &dyn Workload,
    ) -> Entries {
        let mut entries = Vec::new();
        for (id, record) in history.iter().enumerate() {
            let Operation { function, input, output, outcome, commit, .. } =
                operation(id, record, workload);
            let mut entry = json!({
                "process": record.process, "type": "invoke", "f": function, "id": id,
                "node": record.node.map(|node| node.to_string()), "final": record.is_final.then_some(true),
            });
            entry["server"] = record.server.map(|node| node.to_string()).into();
            let mut call = entry.clone();
            call["value"] = input;
            entries.push((record.call, call));
            entry["type"] = match outcome {
                Outcome::Committed => "ok",
                Outcome::Aborted => "fail",
                Outcome::Unknown => "info",
            }
            .into();
            entry["value"] = output;
            entry["commit"] = commit.into();
            entry["error"] = match &record.answer {
                Answer::Unknown(error) => json!(error),
                _ => json!(record.refusal),
            };
            let never = Moment { at_ns: u64::MAX, order: 0 };
            entries.push((record.returned.or(record.abandoned).unwrap_or(never), entry));
        }
        let nemesis = |function: &str, value: Value| json!({"process": "nemesis", "type": "info", "f": function, "value": value});
        let start = Moment { at_ns: 0, order: 0 };
        entries.extend(initial_state(workload).map(|state| (start, nemesis(INITIAL_STATE, state))));
        entries.extend(losses.iter().map(|loss| (*loss, nemesis("crash", Value::Null))));
        for span @ FaultSpan { name, start_ns, end_ns, .. } in faults {
            for (verb, at_ns) in [("start", Some(*start_ns)), ("stop", *end_ns)] {
                let entry = nemesis(&format!("{verb}-{name}"), json!(span.shown_target()));
                entries.extend(at_ns.map(|at_ns| (Moment { at_ns, order: 0 }, entry)));
            }
        }
        entries.sort_by_key(|(moment, _)| (moment.at_ns, moment.order));
        let mut time_ns = 0;
        for (index, (moment, entry)) in entries.iter_mut().enumerate() {
            // A call that never ended completes with the last other entry.
            time_ns = if moment.at_ns == u64::MAX { time_ns } else { moment.at_ns };
            entry["index"] = index.into();
            entry["time"] = time_ns.into();
        }
        Entries(entries.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Returns a JSON list, with one entry on each line.
    pub(crate) fn json(&self) -> String {
        let lines = self.lines(",", |name, value| format!("\"{name}\":{value}"));
        format!("[\n{}\n]\n", lines.join(",\n"))
    }

    pub(crate) fn edn(&self) -> String {
        let field = |name: &str, value: &Value| match (name, value) {
            ("process" | "type" | "f", Value::String(word)) => format!(":{name} {}", keyword(word)),
            _ => format!(":{name} {}", edn(value)),
        };
        self.lines(", ", field).into_iter().map(|line| line + "\n").collect()
    }

    fn lines(&self, separator: &str, field: impl Fn(&str, &Value) -> String) -> Vec<String> {
        let line = |entry: &Value| {
            let names = FIELDS.iter().filter(|name| **name == "value" || !entry[name].is_null());
            let fields: Vec<String> = names.map(|name| field(name, &entry[name])).collect();
            format!("{{{}}}", fields.join(separator))
        };
        self.0.iter().map(line).collect()
    }
}

/// Writes a name as a keyword, a number or a string: the first that can represent it.
fn keyword(name: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    if name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.chars().all(is_plain) {
        format!(":{name}")
    } else if name.parse::<u64>().is_ok_and(|number| number.to_string() == name) {
        name.to_owned()
    } else {
        json!(name).to_string()
    }
}

fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(elements) => {
            let element = |(place, element): (usize, &Value)| match element.as_str() {
                Some(verb @ ("r" | "w" | "append" | "send" | "poll")) if place == 0 => {
                    keyword(verb)
                }
                _ => edn(element),
            };
            format!("[{}]", elements.iter().enumerate().map(element).collect::<Vec<_>>().join(" "))
        }
        Value::Object(fields) => {
            let pairs =
                fields.iter().map(|(name, value)| format!("{} {}", keyword(name), edn(value)));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
        }
        _ => value.to_string(),
    }
}
