//! Generates `scenarios/schema.json`, the JSON Schema with which editors complete and validate scenario files.
//!
//! The schema is derived from the keys that the parser reads, so the two cannot drift apart.

use serde_json::{Map, Value as Json, json};

use crate::directed::{self, DirectedTest, Selection};
use crate::fault;
use crate::reader::{Form, KeySpec, Keys, KnownKey, TOP_LEVEL, definitions, table};
use crate::settings::{
    Cluster, DiskSettings, FloorRule, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};
use crate::swarm::Swarm;

/// The maximum line length of the printed schema.
const WIDTH: usize = 100;

/// Returns the declarations of a scenario's top-level keys.
pub(crate) fn keys() -> Vec<KeySpec> {
    let settings = |key, keys| KeySpec::of(key, Form::Table(keys));
    vec![
        KeySpec::needed("title", Form::Text),
        KeySpec::needed("why", Form::Text),
        KeySpec::of("extends", Form::Text),
        KeySpec::of("seeds", Form::Defined("seeds")),
        KeySpec::of("unrestricted", Form::Flag).with_default("false".to_owned()),
        KeySpec::of(directed::KEY, Form::Defined(directed::KEY)),
        settings("swarm", Keys::forms(Swarm::read)),
        KeySpec::needed("cluster", Form::Table(Keys::forms(Cluster::read))),
        settings("limits", Keys::forms(LimitSettings::read_keys)),
        settings("network", Keys::forms(NetworkSettings::read_keys)),
        settings("disk", Keys::forms(DiskSettings::read_keys)),
        settings("traffic", Keys::forms(Traffic::read)),
        KeySpec::of("operation", Form::Defined("operations")),
        KeySpec::of("watch", Form::Defined("watches")),
        KeySpec::of("fault", Form::Defined("faults")),
        settings("service", Keys::forms(ServiceSettings::read_keys)),
        settings("floor", Keys::forms(FloorRule::read_keys)),
    ]
}

/// Returns the keys of the top level, the settings and the kinds of fault.
pub(super) fn known_keys() -> Vec<KnownKey> {
    let of_faults = fault::all().flat_map(|(_, kind)| {
        KnownKey::all(
            &format!("a fault of another kind, such as `{}`", kind.word),
            &kind.parameters(),
        )
    });
    let kinds: Vec<_> = fault::words().into_iter().map(|it| KeySpec::of(it, Form::Text)).collect();
    let kinds = KnownKey::all("[[fault]], as its `kind`", &kinds);
    KnownKey::all(TOP_LEVEL, &keys()).into_iter().chain(of_faults).chain(kinds).collect()
}

/// Returns the schema of scenario files as JSON text.
pub fn schema() -> String {
    printed(&of_scenario())
}

pub(crate) fn of_scenario() -> Json {
    let seeds = json!({
        "type": "array",
        "items": { "type": "integer", "minimum": 0 },
        "minItems": super::FIXED_SEEDS,
        "maxItems": super::FIXED_SEEDS,
        "uniqueItems": true,
        "description": "The three seeds with which CI runs this scenario.",
    });
    let named = definitions().into_iter().chain(super::scripted_workload::definitions());
    let mut all: Map<String, Json> =
        named.map(|(name, schema)| (name.to_owned(), schema)).collect();
    all.extend(fault::definitions());
    all.insert("seeds".to_owned(), seeds);
    let tests = json!({ "type": "array", "items": { "enum": DirectedTest::NAMES } });
    all.insert(directed::KEY.to_owned(), json!({ "anyOf": [{ "enum": Selection::WORDS }, tests] }));
    let mut schema = table(&keys());
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    // A file that extends another may inherit the required keys.
    let required = std::mem::replace(&mut schema["required"], json!([]));
    schema["anyOf"] = json!([{ "required": required }, { "required": ["extends"] }]);
    schema["title"] = "Mettle simulator scenario".into();
    schema["definitions"] = all.into();
    schema
}

pub(crate) fn printed(schema: &Json) -> String {
    let mut text = String::new();
    print(schema, 0, 0, &mut text);
    text.push('\n');
    text
}

/// Prints a value on the current line if it fits, and otherwise with one element per line.
fn print(value: &Json, indent: usize, before: usize, text: &mut String) {
    let short = value.to_string();
    let (ends, parts): (_, Vec<(String, &Json)>) = match value {
        Json::Object(fields) => {
            let named =
                fields.iter().map(|(key, value)| (format!("{}: ", Json::from(&**key)), value));
            (['{', '}'], named.collect())
        }
        Json::Array(items) => {
            (['[', ']'], items.iter().map(|item| (String::new(), item)).collect())
        }
        _ => return text.push_str(&short),
    };
    // The strict comparison leaves one column for a trailing comma.
    if indent + before + short.len() < WIDTH {
        return text.push_str(&short);
    }
    text.push(ends[0]);
    for (place, (name, part)) in parts.iter().enumerate() {
        text.push_str(if place == 0 { "\n" } else { ",\n" });
        text.push_str(&" ".repeat(indent + 2));
        text.push_str(name);
        print(part, indent + 2, name.len(), text);
    }
    text.push('\n');
    text.push_str(&" ".repeat(indent));
    text.push(ends[1]);
}
