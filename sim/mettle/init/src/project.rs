//! What the services of a Compose file share, and the forms of its values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::Value;

use crate::draft::Draft;
use crate::variables::Variables;

/// What the services share.
pub(crate) struct Project {
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
    pub(crate) variables: Variables,
    pub(crate) draft: Draft,
    /// The services that have each key that is not taken.
    pub(crate) unknown_keys: BTreeMap<String, Vec<String>>,
    /// The services that write to each volume.
    pub(crate) volume_users: BTreeMap<String, BTreeSet<String>>,
}

impl Project {
    pub(crate) fn ignore(&mut self, key: &str, service: &str) {
        self.unknown_keys.entry(key.to_owned()).or_default().push(service.to_owned());
    }
}

/// Returns a string, a number or a Boolean as text.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// Returns the items of a list, or a single value as one.
pub(crate) fn items(value: Option<Value>) -> Vec<Value> {
    match value {
        Some(Value::Array(items)) => items,
        None | Some(Value::Null) => Vec::new(),
        Some(other) => vec![other],
    }
}
