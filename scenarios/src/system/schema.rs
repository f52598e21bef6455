//! The keys that the JSON Schema of a system file has besides those of a scenario.

use serde_json::{Map, Value, json};

use super::program::MACHINE_KEYS;
use super::{WAIVERS, action, clients, role, script, stack};

/// Most values may be a placeholder such as `"{nodes}"`, so only the names and the lists of words are constrained.
fn table(keys: &[&str]) -> Value {
    let all = [keys, &["command", "arguments"], &MACHINE_KEYS].concat();
    let properties: Map<String, Value> =
        all.into_iter().map(|key| (key.to_owned(), json!({}))).collect();
    json!({ "type": "object", "properties": properties, "additionalProperties": false })
}

/// Returns the schema of system files as JSON text.
pub fn schema() -> String {
    let mut schema = crate::scenario::of_scenario();
    let list = |items: Value| json!({ "type": "array", "items": items });
    let texts = list(json!({ "type": "string" }));
    let mut clients = table(&clients::KEYS);
    clients["properties"]["model"] = json!({ "enum": clients::MODELS });
    let properties = &mut schema["properties"];
    for key in super::keys() {
        properties[key] = json!({});
    }
    properties["role"] = list(table(&role::KEYS));
    properties["clients"] = clients;
    properties["action"] = list(table(&action::KEYS));
    properties["script"] = list(table(&script::KEYS));
    let of_service: Map<String, Value> =
        stack::KEYS.map(|key| (key.to_owned(), json!({}))).into_iter().collect();
    let service =
        json!({ "type": "object", "properties": of_service, "additionalProperties": false });
    properties["services"] = json!({ "type": "object", "additionalProperties": service });
    properties["allow_calls"] = texts.clone();
    properties["machine"] = table(&[]);
    properties["allow"] = list(json!({ "enum": WAIVERS }));
    properties["file_system"] = json!({ "enum": ["journalled", "posix", "unordered"] });
    (properties["faults"], properties["probes"]) = (texts.clone(), texts);
    // A fault may name the file's own roles, actions and probes, and the roles give the cluster its size.
    properties["fault"] = list(json!({ "type": "object", "required": ["kind"] }));
    properties["cluster"]["required"] = json!([]);
    schema["anyOf"] =
        json!([{ "required": ["role"] }, { "required": ["compose"] }, { "required": ["extends"] }]);
    schema["title"] = "Mettle system file".into();
    crate::scenario::printed(&schema)
}
