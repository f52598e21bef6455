//! The keys and named values of scenario files, from their generated JSON schema.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::shapes;

const SCHEMA: &str = "scenarios/schema.json";

pub(crate) fn compare(old: &Path, new: &Path) -> Result<Vec<String>> {
    let read = |root: &Path| -> Result<_> {
        let schema = serde_json::from_slice(&std::fs::read(root.join(SCHEMA)).context(SCHEMA)?)?;
        let mut found = BTreeSet::new();
        keys(&schema, &schema, "", &[], &mut found);
        ensure!(!found.is_empty(), "{SCHEMA} has no keys");
        Ok(found)
    };
    let (before, after) = (read(old)?, read(new)?);
    eprintln!("api: {} scenario keys and values", before.len());
    Ok(shapes::missing(&before, &after)
        .map(|it| format!("scenario key `{it}` was removed"))
        .collect())
}

/// Collects names such as `cluster.members` and `fault[kill].target=leader`.
fn keys(root: &Value, node: &Value, path: &str, references: &[&str], found: &mut BTreeSet<String>) {
    if let Some(reference) = node["$ref"].as_str().filter(|it| !references.contains(it))
        && let Some(target) = root.pointer(reference.trim_start_matches('#'))
    {
        keys(root, target, path, &[references, &[reference]].concat(), found);
    }
    let list = |name: &str| node[name].as_array().into_iter().flatten();
    found.extend(list("enum").filter_map(Value::as_str).map(|it| format!("{path}={it}")));
    let elements = ["items", "additionalProperties"].into_iter().filter_map(|it| node.get(it));
    for other in list("anyOf").chain(list("oneOf")).chain(list("allOf")).chain(elements) {
        keys(root, other, path, references, found);
    }
    let mut path = path.to_owned();
    if let Some(kind) = node["properties"]["kind"]["const"].as_str() {
        // Every fault takes the same steps, so they are listed once.
        path = format!("{}[{kind}]", path.rsplit('.').next().unwrap_or_default());
        if !found.insert(path.clone()) {
            return;
        }
    }
    for (name, property) in node["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        keys(root, property, &path, references, found);
        found.insert(path);
    }
}
