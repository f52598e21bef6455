//! Merges a later file over an earlier one, or a service over the one that it extends. Both have the long syntax.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// Marks a service whose `environment` Compose holds as a list, because it was written or merged as one. `!reset` then
/// finds no single variable in it.
pub(crate) const IS_LIST: &str = "x-environment-is-list";

/// Removes the value that these keys lead to.
pub(crate) fn remove(value: &mut Value, keys: &[String]) {
    let Some((last, parents)) = keys.split_last() else { return };
    if let [service @ .., key] = parents
        && key == "environment"
        && service.iter().fold(&*value, |value, key| &value[key])[IS_LIST] == true
    {
        return;
    }
    if let Some(Value::Object(fields)) =
        parents.iter().try_fold(value, |value, key| value.get_mut(key))
    {
        fields.remove(last);
    }
}

/// Merges mappings key by key, and appends to lists.
fn values(base: &mut Value, over: Value) {
    match (base, over) {
        (_, Value::Null) => {}
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                values(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(base), Value::Array(over)) => {
            let mut seen: BTreeSet<String> = base.iter().map(Value::to_string).collect();
            base.extend(over.into_iter().filter(|item| seen.insert(item.to_string())));
        }
        (base, over) => *base = over,
    }
}

pub(crate) fn services(base: &mut Value, over: Value) {
    let (Value::Object(fields), Value::Object(over)) = (&mut *base, &over) else {
        return values(base, over);
    };
    if fields.contains_key("environment") && over.contains_key("environment") {
        fields.insert(IS_LIST.to_owned(), true.into());
    }
    for (key, value) in over.clone() {
        match (key.as_str(), fields.entry(&key).or_insert(Value::Null), value) {
            ("command" | "entrypoint", old, new) => *old = new,
            (
                "environment" | "volumes" | "secrets" | "configs",
                Value::Object(old),
                Value::Object(new),
            ) => {
                old.extend(new);
            }
            (_, old, new) => {
                if key == "healthcheck" && new.get("test").is_some() {
                    remove(old, &["test".to_owned()]);
                }
                values(old, new);
            }
        }
    }
}

pub(crate) fn files(base: &mut Value, mut over: Value) {
    if let Some(Value::Object(all)) = over.as_object_mut().and_then(|it| it.remove("services")) {
        values(&mut base["services"], Map::new().into());
        for (name, service) in all {
            services(&mut base["services"][name], service);
        }
    }
    values(base, over);
}
