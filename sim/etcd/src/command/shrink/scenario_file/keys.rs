//! Converts the fields of a plan to the TOML keys of a scenario.

use std::fmt::Write as _;

use mettle_scenarios::time::written;
use serde::Serialize;
use serde_json::{Map, Value};

/// A TOML key and its formatted value.
pub(super) type Key = (String, String);

pub(super) fn table(text: &mut String, head: &str, keys: Vec<Key>) {
    if keys.is_empty() {
        return;
    }
    let _ = write!(text, "\n{head}\n");
    for (key, value) in keys {
        let _ = writeln!(text, "{key} = {value}");
    }
}

/// Returns the keys for the fields of `setting` that differ from `defaults`.
pub(super) fn unlike(setting: &impl Serialize, defaults: &impl Serialize) -> Vec<Key> {
    keys(&value(setting), &value(defaults))
}

fn keys(setting: &Value, defaults: &Value) -> Vec<Key> {
    let Value::Object(fields) = setting else { return Vec::new() };
    let other = |name: &String| defaults.get(name).unwrap_or(&Value::Null);
    let unlike = fields.iter().filter(|(name, value)| other(name) != *value);
    unlike.flat_map(|(name, value)| written_as(name, value, other(name))).collect()
}

/// Converts one plan field to its scenario keys.
fn written_as(name: &str, value: &Value, defaults: &Value) -> Vec<Key> {
    let one = |key: &str, value: String| vec![(key.to_owned(), value)];
    match (name, value) {
        ("latency" | "unsynced", _) => keys(value, defaults),
        ("read" | "write" | "sync", Value::Object(latency)) => {
            one(name, time(latency["base_ns"].as_u64().unwrap_or(0)))
        }
        // A `weights` table replaces all default weights, so write every non-zero one.
        ("weights", Value::Object(weights)) => {
            let weights = weights.iter().filter(|(_, weight)| weight.as_u64() != Some(0));
            let weights: Map<String, Value> =
                weights.map(|(name, weight)| (name.clone(), weight.clone())).collect();
            one(name, toml(&Value::Object(weights)))
        }
        (_, Value::Object(_)) => {
            let keys =
                keys(value, defaults).into_iter().map(|(key, value)| format!("{key} = {value}"));
            one(name, format!("{{ {} }}", keys.collect::<Vec<_>>().join(", ")))
        }
        ("mib_ns", _) => one("per_mib", time(value.as_u64().unwrap_or(0))),
        ("event_ns", _) => one("per_event", time(value.as_u64().unwrap_or(0))),
        ("record_ns", _) => one("per_record", time(value.as_u64().unwrap_or(0))),
        ("least" | "most", _) => one(name, format!("\"{value}B\"")),
        ("retention_s", _) => one("retention", value.to_string()),
        ("room_bytes", _) => one("room", value.to_string()),
        ("sector_bytes", _) => one("sector", format!("\"{value}\"")),
        _ => match (name.strip_suffix("_ns"), name.strip_suffix("_ms"), value.as_u64()) {
            (Some(key), _, Some(ns)) => one(key, time(ns)),
            (_, Some(key), Some(ms)) => one(key, format!("\"{ms}ms\"")),
            _ => one(name, toml(value)),
        },
    }
}

pub(super) fn time(ns: u64) -> String {
    json(&written(ns))
}

pub(super) fn value(of: &impl Serialize) -> Value {
    serde_json::to_value(of).expect("settings serialize to JSON")
}

/// Quotes a string for TOML. JSON string syntax is valid TOML, except for an unescaped DEL.
pub(super) fn json(text: &str) -> String {
    Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

/// Formats a value as inline TOML. Null fields are omitted, as TOML has no null.
pub(super) fn toml(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(_, value)| !value.is_null());
            let fields = fields.map(|(key, value)| format!("{key} = {}", toml(value)));
            format!("{{ {} }}", fields.collect::<Vec<_>>().join(", "))
        }
        Value::Array(all) => format!("[{}]", all.iter().map(toml).collect::<Vec<_>>().join(", ")),
        Value::String(text) => json(text),
        other => other.to_string(),
    }
}

/// Builds a [`Key`].
pub(super) fn key(name: &str, value: String) -> Key {
    (name.to_owned(), value)
}
