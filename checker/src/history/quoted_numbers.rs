//! Reads 64-bit numbers that are written as strings, as etcd's JSON gateway and protobuf's JSON mapping write them.

use serde::de::DeserializeOwned;
use serde_json::{Number, Value};

/// The string-valued fields. A string of digits in any other field is parsed as a number.
const TEXT: [&str; 8] =
    ["key", "range_end", "value", "base64", "keys", "cancel_reason", "code", "message"];

/// Parses a request or a response. Plain numbers take the fast path.
pub(super) fn from_str<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text).or_else(|error| {
        if !error.to_string().starts_with("invalid type: string") {
            return Err(error);
        }
        let mut value: Value = serde_json::from_str(text)?;
        unquote(&mut value);
        serde_json::from_value(value)
    })
}

fn unquote(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Some(number) = text.parse::<Number>().ok().filter(|it| !it.is_f64()) {
                *value = Value::Number(number);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(unquote),
        Value::Object(fields) => {
            let others = fields.iter_mut().filter(|(name, _)| !TEXT.contains(&name.as_str()));
            others.for_each(|(_, field)| unquote(field));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
