//! Generates the JSON Schema definitions for faults.

use serde_json::{Map, Value as Json, json};

use super::target::group_names;
use super::{Kind, MemberState, Trigger, all, rule, words};
use crate::reader::{defined, table};

/// Returns the schema definitions for faults, by name.
pub(crate) fn definitions() -> Map<String, Json> {
    let group = defined("group");
    let groups = group_names();
    let link = json!({
        "type": "object",
        "properties": { "from": group, "to": group },
        "required": ["from", "to"],
        "additionalProperties": false,
    });
    let pair = json!({ "type": "array", "items": group, "minItems": 2, "maxItems": 2 });
    let definitions = [
        ("group", json!({ "enum": groups })),
        ("members", json!({ "anyOf": [group, pair] })),
        ("target", json!({ "anyOf": [group, pair, link] })),
        ("trigger", trigger()),
        ("fault", any_kind("fault")),
        ("faults", json!({ "type": "array", "items": defined("fault") })),
        ("step", any_kind("step")),
        (
            "steps",
            json!({ "type": "array", "items": defined("step"), "maxItems": rule::MAX_STEPS }),
        ),
    ];
    let kinds = all().flat_map(|(_, kind)| {
        [("fault", false), ("step", true)]
            .map(|(of, is_step)| (name(of, kind), keys(kind, is_step)))
    });
    definitions.into_iter().map(|(name, schema)| (name.to_owned(), schema)).chain(kinds).collect()
}

/// Returns the schema of a trigger. Fixed names are enums, so that editors can complete them; the rest are patterns.
fn trigger() -> Json {
    let words = Trigger::WORDS.into_iter().map(|word| match word.split_once(':') {
        None => json!({ "enum": [word] }),
        Some(("state", _)) => {
            json!({ "enum": MemberState::ALL.map(|it| format!("state:{}", it.1)) })
        }
        Some((before, "N")) => json!({ "type": "string", "pattern": format!("^{before}:[0-9]+$") }),
        Some((before, _)) => json!({ "type": "string", "pattern": format!("^{before}:.") }),
    });
    json!({ "anyOf": words.collect::<Vec<_>>() })
}

/// Returns the name of a fault kind's schema definition, such as `step:kill`.
fn name(of: &str, kind: &Kind) -> String {
    format!("{of}:{}", kind.word)
}

/// Returns the schema of a fault or step of one kind.
fn keys(kind: &Kind, is_step: bool) -> Json {
    let mut keys = rule::keys(kind, is_step);
    keys.extend(kind.parameters());
    let mut schema = table(&keys);
    schema["properties"]["kind"] = json!({ "const": kind.word });
    schema["description"] = kind.about.into();
    if !is_step {
        let waits =
            json!({ "anyOf": [{ "required": ["after"] }, { "required": ["after_fault"] }] });
        schema["dependencies"] = json!({ "delay": waits, "nth": waits, "times": ["every"] });
    }
    schema
}

/// Returns the schema of a fault or step of any kind.
///
/// `anyOf` accepts everything, and only drives editor completion. Validation uses the `if`/`then` branch for the given
/// `kind`, so that an error names one key instead of listing a mismatch for every kind.
fn any_kind(of: &str) -> Json {
    let kinds = || all().map(move |(_, kind)| (kind.word, defined(&name(of, kind))));
    let offered: Vec<Json> = kinds().map(|(_, schema)| schema).chain([json!({})]).collect();
    let is =
        |word: &str| json!({ "properties": { "kind": { "const": word } }, "required": ["kind"] });
    let asked: Vec<Json> =
        kinds().map(|(word, schema)| json!({ "if": is(word), "then": schema })).collect();
    json!({
        "type": "object",
        "properties": { "kind": { "enum": words() } },
        "required": ["kind"],
        "anyOf": offered,
        "if": {},
        "then": { "allOf": asked },
    })
}
