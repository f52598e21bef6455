//! Plan format version 2. It stores only what differs from the defaults, so a saved plan picks up changed defaults.
//!
//! The text is a JSON merge patch (RFC 7386) over the default settings of the build that reads it.

use serde_json::{Map, Value, json};

use super::{Plan, TEST_OPTIONS, VERSION};
use crate::settings::{
    ClusterSettings, DiskSettings, Floor, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};

/// The format version of a saved plan.
pub const SAVED_VERSION: u32 = 2;

/// The size limit of a saved plan in the repository.
pub const SAVED_BYTES_MAX: usize = 50_000;

/// The keys that come first in the text. The others follow in alphabetical order.
const FIRST: [&str; 7] =
    ["version", TEST_OPTIONS, "scenario", "title", "seed", "members", "duration_ns"];

/// Returns the default settings as JSON. A setting whose default is a range gets the low end.
fn defaults() -> Value {
    json!({
        "plants": [],
        "faults": [],
        "directed_tests": [],
        "cluster": ClusterSettings::<u64>::default(),
        "limits": LimitSettings::shipped(),
        "network": NetworkSettings::<u64>::default(),
        "disk": DiskSettings::<u64>::default(),
        "traffic": Traffic::<u64>::default(),
        "service": ServiceSettings::default(),
        "floor": Floor::default(),
    })
}

impl Plan {
    /// Formats the plan as version 2, with one line for each section, fault and operation.
    pub fn print_saved(&self) -> String {
        self.print_saved_with(None, None)
    }

    /// Like [`Plan::print_saved`], with the options of the test that the plan belongs to.
    pub fn print_saved_with(
        &self,
        test_options: Option<Value>,
        failure_rate: Option<Value>,
    ) -> String {
        let whole = json!(Plan { version: SAVED_VERSION, tape: None, ..self.clone() });
        let Value::Object(mut patch) = diff(&defaults(), &whole) else { unreachable!("a struct") };
        patch.extend(test_options.map(|options| (TEST_OPTIONS.to_owned(), options)));
        patch.extend(failure_rate.map(|rate| (super::FAILURE_RATE.to_owned(), rate)));
        let mut entries: Vec<(&String, &Value)> = patch.iter().collect();
        entries.sort_by_key(|(key, _)| {
            (FIRST.iter().position(|first| first == key).unwrap_or(FIRST.len()), *key)
        });
        let line = |(key, value): (&String, &Value)| match value {
            Value::Array(faults) if key == "faults" => {
                let faults: Vec<String> = faults.iter().map(|it| format!("    {it}")).collect();
                format!("  \"faults\": [\n{}\n  ]", faults.join(",\n"))
            }
            _ => format!("  \"{key}\": {value}"),
        };
        let tape = self.tape.iter().map(|tape| format!("  \"tape\": {}", tape.print_saved()));
        let lines: Vec<String> = entries.into_iter().map(line).chain(tape).collect();
        format!("{{\n{}\n}}\n", lines.join(",\n"))
    }
}

/// Applies a version 2 plan to the defaults. The result lists every setting, so it has version 1.
pub(super) fn complete(patch: Value) -> Result<Plan, serde_json::Error> {
    let mut whole = defaults();
    merge(&mut whole, patch);
    Ok(Plan { version: VERSION, ..serde_json::from_value(whole)? })
}

/// Returns the line and column of the key or value that `error` quotes, or else the start of the text.
pub(super) fn position(text: &str, error: &serde_json::Error) -> (usize, usize) {
    error.to_string().split('`').nth(1).map_or((1, 1), |word| position_of(text, word))
}

/// Returns the line and column of the first JSON string equal to `word`, or else the start of the text.
pub(super) fn position_of(text: &str, word: &str) -> (usize, usize) {
    let quoted = format!("\"{word}\"");
    let found = |(line, text): (usize, &str)| Some((line, text.find(&quoted)? + 1));
    (1..).zip(text.lines()).find_map(found).unwrap_or((1, 1))
}

/// Returns the merge patch that turns `from` into `to`.
fn diff(from: &Value, to: &Value) -> Value {
    let (Value::Object(from), Value::Object(to)) = (from, to) else { return to.clone() };
    let removed = from.keys().filter(|key| !to.contains_key(*key));
    let mut patch: Map<String, Value> = removed.map(|key| (key.clone(), Value::Null)).collect();
    for (key, value) in to.iter().filter(|(key, value)| from.get(*key) != Some(value)) {
        patch.insert(key.clone(), diff(from.get(key).unwrap_or(&Value::Null), value));
    }
    Value::Object(patch)
}

fn merge(target: &mut Value, patch: Value) {
    match (target, patch) {
        (Value::Object(target), Value::Object(patch)) => {
            for (key, value) in patch {
                if value.is_null() {
                    target.remove(&key);
                } else {
                    merge(target.entry(key).or_insert(Value::Null), value);
                }
            }
        }
        (target, patch) => *target = patch,
    }
}
