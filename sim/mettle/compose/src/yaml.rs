//! Parses a Compose file, and notes the places of the tags `!reset` and `!override`.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use serde_saphyr::Tagged;

/// One document of a file.
pub(crate) struct Document {
    pub(crate) value: Value,
    /// The keys that lead to each value that discards what earlier files have said.
    pub(crate) replaced: Vec<Vec<String>>,
}

pub(crate) fn parse(text: &str) -> Result<Vec<Document>, String> {
    // Compose follows YAML 1.2, but also reads the numbers of 1.1. A file often has one anchor and many aliases.
    let options = serde_saphyr::options! {
        strict_booleans: true,
        legacy_octal_numbers: true,
        allow_numeric_underscores: true,
        budget: serde_saphyr::budget! { enforce_alias_anchor_ratio: false },
        with_snippet: false,
    };
    serde_saphyr::from_multiple_with_options(text, options)
        .map_err(|error| error.render_with_formatter(&serde_saphyr::UserMessageFormatter))
}

/// Returns a string, a number or a Boolean as text.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// Returns the text of a value that is set.
pub(crate) fn optional(value: &Value) -> Option<String> {
    Some(text(value)).filter(|text| !text.is_empty())
}

/// Reads a Boolean, which is a string if it comes from a variable.
pub(crate) fn flag(value: &Value) -> Option<bool> {
    optional(value).map(|text| ["true", "yes", "y", "on"].contains(&&*text.to_lowercase()))
}

/// Returns the items of a list, or a single value as one.
pub(crate) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        other => std::slice::from_ref(other),
    }
}

/// Returns the entries of a mapping. Any other value has none.
pub(crate) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

struct AnyValue;

#[allow(clippy::unnecessary_wraps, reason = "it is the result of each method of a visitor")]
fn plain<E>(value: impl Into<Value>) -> Result<Document, E> {
    Ok(Document { value: value.into(), replaced: Vec::new() })
}

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Document, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

impl<'de> Visitor<'de> for AnyValue {
    type Value = Document;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Document, E> {
        plain(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Document, E> {
        plain(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Document, E> {
        plain(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<Document, E> {
        plain(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<Document, E> {
        plain(value)
    }

    /// Compose passes `1.0` on as `1`.
    fn visit_f64<E>(self, value: f64) -> Result<Document, E> {
        plain(value.to_string())
    }

    fn visit_str<E>(self, value: &str) -> Result<Document, E> {
        plain(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Document, A::Error> {
        let mut items = Vec::new();
        while let Some(Tagged(Document { value, .. }, tag)) = list.next_element()? {
            items.extend((tag.as_deref() != Some("!reset")).then_some(value));
        }
        plain(items)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut mapping: A) -> Result<Document, A::Error> {
        let (mut fields, mut replaced) = (Map::new(), Vec::new());
        while let Some((key, Tagged(inner, tag))) =
            mapping.next_entry::<String, Tagged<Document>>()?
        {
            if let Some("!reset" | "!override") = tag.as_deref() {
                replaced.push(vec![key.clone()]);
            }
            replaced
                .extend(inner.replaced.into_iter().map(|path| [vec![key.clone()], path].concat()));
            if tag.as_deref() != Some("!reset") {
                fields.insert(key, inner.value);
            }
        }
        Ok(Document { value: fields.into(), replaced })
    }
}
