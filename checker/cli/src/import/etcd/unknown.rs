//! Handles request fields added by newer etcd versions. Go writes them into every request, so zero values must be
//! accepted. Any other value could change the request's meaning, so it is rejected.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// Absorbs a struct's unknown fields via `#[serde(flatten)]`, and fails if any of them is non-zero.
#[derive(Default)]
pub(crate) struct Unknown;

impl<'de> Deserialize<'de> for Unknown {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let fields = BTreeMap::<String, Value>::deserialize(from)?;
        match fields.iter().find(|(_, value)| !is_zero(value)) {
            Some((name, _)) => Err(D::Error::custom(format!("unknown field `{name}` is set"))),
            None => Ok(Unknown),
        }
    }
}

impl Serialize for Unknown {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_map(Some(0))?.end()
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_zero),
    }
}
