//! Corrupts each field of a response. The fields come from the response's deserializer, so a new one is included,
//! even if no generator sets it.

use mettle_checker::history::Response;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};

/// Returns copies of `response` that differ in one field, each with the path of that field.
pub(crate) fn variants(response: &Response) -> Vec<(String, Response)> {
    match response {
        Response::Range(it) => of(it, Response::Range),
        Response::Put(it) => of(it, Response::Put),
        Response::DeleteRange(it) => of(it, Response::DeleteRange),
        Response::Txn(it) => of(it, Response::Txn),
        Response::Compact(it) => of(it, Response::Compact),
        Response::LeaseGrant(it) => of(it, Response::LeaseGrant),
        Response::LeaseRevoke(it) => of(it, Response::LeaseRevoke),
        Response::LeaseKeepAlive(it) => of(it, Response::LeaseKeepAlive),
        Response::LeaseTimeToLive(it) => of(it, Response::LeaseTimeToLive),
        Response::LeaseLeases(it) => of(it, Response::LeaseLeases),
        Response::Watch(it) => of(it, Response::Watch),
        Response::Error(it) => of(it, Response::Error),
    }
}

fn of<T: Serialize + DeserializeOwned + PartialEq>(
    original: &T,
    wrap: fn(T) -> Response,
) -> Vec<(String, Response)> {
    let root = json!(original);
    let parse = |path: &str, new: Value| {
        let mut root = root.clone();
        let (parent, name) = path.rsplit_once('/').expect("a path has a parent");
        match root.pointer_mut(path) {
            Some(old) => *old = new,
            None => root.pointer_mut(parent).expect("the parent exists")[name] = new,
        }
        from_value::<T>(root)
    };
    let (mut found, mut paths) = (Vec::new(), vec![String::new()]);
    while let Some(path) = paths.pop() {
        let old = root.pointer(&path).unwrap_or(&Value::Null);
        if let Value::Object(fields) = old {
            // The error about an unknown field lists the known ones.
            let error = parse(&format!("{path}/?"), json!(0))
                .err()
                .expect("unknown fields are rejected")
                .to_string();
            let omitted =
                error.split('`').skip(3).step_by(2).filter(|name| !fields.contains_key(*name));
            paths.extend(
                fields
                    .keys()
                    .map(String::as_str)
                    .chain(omitted)
                    .map(|name| format!("{path}/{name}")),
            );
        }
        paths
            .extend((0..old.as_array().map_or(0, Vec::len)).map(|index| format!("{path}/{index}")));
        if !path.is_empty() {
            let before = found.len();
            let valid = replacements(old).into_iter().filter_map(|new| parse(&path, new).ok());
            found.extend(valid.filter(|new| new != original).map(|new| (path.clone(), wrap(new))));
            assert!(
                old.is_object() || found.len() > before,
                "no replacement has the type of {path}"
            );
        }
    }
    found
}

fn replacements(old: &Value) -> Vec<Value> {
    match old {
        Value::Null => {
            let responses = json!([{"response_put": {}}]);
            vec![json!(true), json!(7), json!("a"), json!({}), json!([{}]), json!(["a"]), responses]
        }
        Value::Bool(it) => vec![json!(!it)],
        Value::Number(it) => {
            it.as_i64().into_iter().flat_map(|it| [json!(it - 1), json!(it + 1)]).collect()
        }
        Value::String(_) => vec![json!("b"), json!(if old == "PUT" { "DELETE" } else { "PUT" })],
        Value::Array(all) if all.is_empty() => replacements(&Value::Null),
        Value::Array(all) => vec![json!(all[1..]), json!([&all[..], &all[..1]].concat())],
        Value::Object(_) => vec![Value::Null],
    }
}
