//! What may be written under a key, and the same as JSON Schema for an editor.

use std::ops::RangeInclusive;

use serde_json::{Map, Value as Json, json};

use crate::{number, time};

/// A range of whole numbers: `1..40`.
const RANGE: &str = "^ *[0-9]+ *\\.\\. *[0-9]+ *$";

/// A key that a table may have.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) key: &'static str,
    /// What stands for a key that is not written, in words.
    pub(crate) usual: Option<String>,
    pub(crate) description: &'static str,
    pub(crate) form: Form,
    needed: bool,
}

/// What may be written under a key.
#[derive(Clone, Debug)]
pub(crate) enum Form {
    /// Any text that says something.
    Text,
    /// A list of texts; of these words alone, if there are any.
    Texts(Vec<&'static str>),
    /// True or false.
    Flag,
    /// One of some words.
    Word(Vec<String>),
    /// A whole number.
    Whole(RangeInclusive<u64>),
    /// A whole number, a range or a list.
    Number(RangeInclusive<u64>),
    /// A size or a range of sizes.
    Bytes,
    /// A time.
    Time,
    /// A time or a range of times.
    Times,
    /// A table with these keys.
    Table(Vec<Asked>),
    /// What the schema defines under this name.
    Defined(&'static str),
}

impl Asked {
    /// A key that may be left out.
    pub(crate) fn of(key: &'static str, form: Form) -> Asked {
        Asked { key, usual: None, description: "", form, needed: false }
    }

    /// A key that has to be written.
    pub(crate) fn needed(key: &'static str, form: Form) -> Asked {
        Asked { key, usual: None, description: "", form, needed: true }
    }

    /// The same key with what stands for it when it is not written.
    pub(crate) fn usually(self, usual: String) -> Asked {
        Asked { usual: Some(usual), ..self }
    }

    fn schema(&self) -> Json {
        let schema = self.form.schema();
        let Some(usual) = &self.usual else { return schema };
        let about = format!("{} Default: {usual}.", self.description).trim_start().to_owned();
        match schema {
            // Editors read nothing beside a reference.
            Json::Object(fields) if fields.contains_key("$ref") => {
                json!({ "allOf": [fields], "description": about })
            }
            Json::Object(mut fields) => {
                fields.insert("description".to_owned(), about.into());
                Json::Object(fields)
            }
            schema => schema,
        }
    }
}

impl Form {
    fn schema(&self) -> Json {
        let whole = |limits: &RangeInclusive<u64>| json!({ "type": "integer", "minimum": limits.start(), "maximum": limits.end() });
        match self {
            Form::Text => json!({ "type": "string", "pattern": "\\S" }),
            Form::Texts(words) if words.is_empty() => {
                json!({ "type": "array", "items": { "type": "string" } })
            }
            Form::Texts(words) => json!({ "type": "array", "items": { "enum": words } }),
            Form::Flag => json!({ "type": "boolean" }),
            Form::Word(words) => json!({ "enum": words }),
            Form::Whole(limits) => whole(limits),
            // Each of these keywords speaks of values of one type alone.
            Form::Number(limits) => json!({
                "type": ["integer", "array", "string"],
                "minimum": limits.start(),
                "maximum": limits.end(),
                "items": whole(limits),
                "minItems": 1,
                "pattern": RANGE,
            }),
            Form::Bytes => defined("bytes"),
            Form::Time => defined("time"),
            Form::Times => defined("times"),
            Form::Table(keys) => table(keys),
            Form::Defined(name) => defined(name),
        }
    }
}

/// The schema of a table that may have these keys and no other.
pub(crate) fn table(keys: &[Asked]) -> Json {
    let properties: Map<String, Json> =
        keys.iter().map(|asked| (asked.key.to_owned(), asked.schema())).collect();
    let needed: Vec<&str> =
        keys.iter().filter(|asked| asked.needed).map(|asked| asked.key).collect();
    json!({
        "type": "object",
        "properties": properties,
        "required": needed,
        "additionalProperties": false,
    })
}

/// A reference to what the schema defines under a name.
pub(crate) fn defined(name: &str) -> Json {
    json!({ "$ref": format!("#/definitions/{name}") })
}

/// What times and sizes look like.
pub(crate) fn definitions() -> [(&'static str, Json); 3] {
    let either = |one: &str, about: &str| {
        let pattern = format!("^{one}(\\.\\.{one})?$");
        json!({ "type": "string", "pattern": pattern, "description": about })
    };
    let units = |units: &[&str]| format!(" *[0-9]+ *({}) *", units.join("|"));
    let time = time::pattern();
    let bytes = units(&number::UNITS.map(|(unit, _)| unit));
    [
        ("time", json!({ "type": "string", "pattern": format!("^{time}$") })),
        ("times", either(&time, "A time such as \"250ms\", or a range such as \"5s..20s\".")),
        ("bytes", either(&bytes, "A size such as \"200KiB\", or a range such as \"0B..1MiB\".")),
    ]
}
