//! Describes the keys of a table and the types of their values, and converts them to JSON Schema.

use std::ops::RangeInclusive;

use serde_json::{Map, Value as Json, json};

use crate::{number, time};

/// The pattern of an integer range such as `1..40`.
const RANGE: &str = "^ *[0-9]+ *\\.\\. *[0-9]+ *$";

/// The declaration of one key in a table.
#[derive(Clone, Debug)]
pub(crate) struct KeySpec {
    pub(crate) key: &'static str,
    /// The default value, as text for documentation.
    pub(crate) default: Option<String>,
    pub(crate) description: &'static str,
    pub(crate) form: Form,
    needed: bool,
}

/// The type of a key's value.
#[derive(Clone, Debug)]
pub(crate) enum Form {
    /// A string that is not blank.
    Text,
    /// A list of strings from these allowed values. If no values are given, any string is allowed.
    Texts(Vec<&'static str>),
    /// A boolean.
    Flag,
    /// One of these strings.
    Word(Vec<String>),
    /// An integer in this range.
    Whole(RangeInclusive<u64>),
    /// An integer, a range or a list, within these limits.
    Number(RangeInclusive<u64>),
    /// A size or a range of sizes.
    Bytes,
    /// A time.
    Time,
    /// A time or a range of times.
    Times,
    /// A table with these keys.
    Table(Vec<KeySpec>),
    /// The type that the schema defines under this name.
    Defined(&'static str),
}

impl KeySpec {
    /// Declares an optional key.
    pub(crate) fn of(key: &'static str, form: Form) -> KeySpec {
        KeySpec { key, default: None, description: "", form, needed: false }
    }

    /// Declares a required key.
    pub(crate) fn needed(key: &'static str, form: Form) -> KeySpec {
        KeySpec { key, default: None, description: "", form, needed: true }
    }

    /// Sets the documented default.
    pub(crate) fn with_default(self, default: String) -> KeySpec {
        KeySpec { default: Some(default), ..self }
    }

    fn schema(&self) -> Json {
        let schema = self.form.schema();
        let Some(default) = &self.default else { return schema };
        let about = format!("{} Default: {default}.", self.description).trim_start().to_owned();
        match schema {
            // Editors ignore keywords next to a `$ref`.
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
            // Each keyword below applies to only one of the three types.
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

/// Returns the schema of a table that accepts only these keys.
pub(crate) fn table(keys: &[KeySpec]) -> Json {
    let properties: Map<String, Json> =
        keys.iter().map(|spec| (spec.key.to_owned(), spec.schema())).collect();
    let needed: Vec<&str> = keys.iter().filter(|spec| spec.needed).map(|spec| spec.key).collect();
    json!({
        "type": "object",
        "properties": properties,
        "required": needed,
        "additionalProperties": false,
    })
}

/// Returns a `$ref` to the named schema definition.
pub(crate) fn defined(name: &str) -> Json {
    json!({ "$ref": format!("#/definitions/{name}") })
}

/// Returns the schema definitions for times and sizes.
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
