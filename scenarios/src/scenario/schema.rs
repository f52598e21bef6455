//! The JSON Schema of scenario files, `scenarios/schema.json`: an editor completes and checks by it.
//!
//! The schema is made from what the reader asks for, so that no key stands in one of them alone.

use serde_json::{Map, Value as Json, json};

use crate::directed::{self, DirectedTest, Selection};
use crate::fault;
use crate::reader::{Asked, Form, Keys, definitions, table};
use crate::settings::{
    Cluster, DiskSettings, FloorRule, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};
use crate::swarm::Swarm;

/// The longest line of the printed schema.
const WIDTH: usize = 100;

/// The keys of a scenario, each with what may be written there.
pub(crate) fn keys() -> Vec<Asked> {
    let settings = |key, keys| Asked::of(key, Form::Table(keys));
    vec![
        Asked::needed("title", Form::Text),
        Asked::needed("why", Form::Text),
        Asked::of("seeds", Form::Defined("seeds")),
        Asked::of("unrestricted", Form::Flag).usually("false".to_owned()),
        Asked::of(directed::KEY, Form::Defined(directed::KEY)),
        settings("swarm", Keys::forms(Swarm::read)),
        Asked::needed("cluster", Form::Table(Keys::forms(Cluster::read))),
        settings("limits", Keys::forms(LimitSettings::read_keys)),
        settings("network", Keys::forms(NetworkSettings::read_keys)),
        settings("disk", Keys::forms(DiskSettings::read_keys)),
        settings("traffic", Keys::forms(Traffic::read)),
        Asked::of("operation", Form::Defined("operations")),
        Asked::of("watch", Form::Defined("watches")),
        Asked::of("fault", Form::Defined("faults")),
        settings("service", Keys::forms(ServiceSettings::read)),
        settings("floor", Keys::forms(FloorRule::read_keys)),
    ]
}

/// The schema as text.
pub fn schema() -> String {
    let seeds = json!({
        "type": "array",
        "items": { "type": "integer", "minimum": 0 },
        "minItems": super::FIXED_SEEDS,
        "maxItems": super::FIXED_SEEDS,
        "uniqueItems": true,
        "description": "The seeds with which the project's own tests run this scenario.",
    });
    let named = definitions().into_iter().chain(super::taped::definitions());
    let mut all: Map<String, Json> =
        named.map(|(name, schema)| (name.to_owned(), schema)).collect();
    all.extend(fault::definitions());
    all.insert("seeds".to_owned(), seeds);
    let tests = json!({ "type": "array", "items": { "enum": DirectedTest::NAMES } });
    all.insert(directed::KEY.to_owned(), json!({ "anyOf": [{ "enum": Selection::WORDS }, tests] }));
    let mut schema = table(&keys());
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["title"] = "A scenario of Mettle's simulator".into();
    schema["definitions"] = all.into();
    let mut text = String::new();
    print(&schema, 0, 0, &mut text);
    text.push('\n');
    text
}

/// Writes a value on the rest of a line if it fits there, else each of its parts on a line.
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
    // A comma may follow.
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
