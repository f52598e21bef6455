//! Converts between any message of the API and JSON as a history has it: bytes are text, or `{"base64": …}`.
//!
//! In a scenario, a string that begins with `$` is a reference, and `$$` begins one with a literal `$`.

use mettle_checker::history::Blob;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _, Value as Field,
};
use serde::Deserialize as _;
use serde_json::{Value, json};

/// Returns the value of a reference, which is given without its `$`. `null` leaves the field unset.
pub(crate) type Resolve<'a> = &'a (dyn Fn(&str) -> Result<Value, String> + Sync);

/// Returns the fields of a message that are set.
pub(crate) fn of(message: &DynamicMessage) -> Value {
    let fields = message.fields().map(|(field, value)| (name(&field), of_field(&field, value)));
    Value::Object(fields.collect())
}

/// Like etcd, a history keeps the capitals of `ID`, `TTL` and `URL`, and has snake case elsewhere.
fn name(field: &FieldDescriptor) -> String {
    let has_acronym =
        ["ID", "TTL", "URL"].iter().any(|acronym| field.json_name().contains(acronym));
    if has_acronym { field.json_name() } else { field.name() }.to_owned()
}

/// Returns the value at a path of field names and list indexes, such as `kvs.0.key`.
pub(crate) fn at_path(message: &DynamicMessage, path: &str) -> Option<Value> {
    if path.is_empty() {
        return Some(of(message));
    }
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    let field = field_named(&message.descriptor(), name).ok()?;
    let value = message.get_field(&field);
    let (value, rest) = match value.as_list() {
        Some(values) if !rest.is_empty() => {
            let (index, rest) = rest.split_once('.').unwrap_or((rest, ""));
            (values.get(index.parse::<usize>().ok()?)?, rest)
        }
        _ => (&*value, rest),
    };
    match value.as_message() {
        Some(message) => at_path(message, rest),
        None => rest.is_empty().then(|| of_field(&field, value)),
    }
}

fn of_field(field: &FieldDescriptor, value: &Field) -> Value {
    match value {
        Field::Bool(flag) => json!(flag),
        Field::I32(number) => json!(number),
        Field::I64(number) => json!(number),
        Field::U32(number) => json!(number),
        Field::U64(number) => json!(number),
        Field::String(text) => json!(text),
        Field::Bytes(bytes) => json!(Blob::from(&bytes[..])),
        Field::EnumNumber(number) => {
            let known = field.kind().as_enum().and_then(|values| values.get_value(*number));
            known.map_or(json!(number), |value| json!(value.name()))
        }
        Field::Message(message) => of(message),
        Field::List(values) => values.iter().map(|value| of_field(field, value)).collect(),
        other => json!(other.to_string()),
    }
}

/// Reads a request in the form that etcd's JSON gateway takes.
pub(super) fn from_gateway(message: &MessageDescriptor, text: &str) -> Result<Value, String> {
    let parsed = serde_json::from_str::<Value>(text)
        .and_then(|value| DynamicMessage::deserialize(message.clone(), value));
    let hint = if text.contains("\"$") { "; references work only in `request`" } else { "" };
    parsed.map(|message| escaped(of(&message))).map_err(|error| format!("`json`: {error}{hint}"))
}

/// Makes each string stand for itself.
pub(crate) fn escaped(value: Value) -> Value {
    match value {
        Value::String(text) if text.starts_with('$') => Value::String(format!("${text}")),
        Value::Array(values) => values.into_iter().map(escaped).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, value)| (name, escaped(value))).collect()
        }
        other => other,
    }
}

pub(super) fn references(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::String(text) => {
            found.extend(
                text.strip_prefix('$').filter(|rest| !rest.starts_with('$')).map(str::to_owned),
            );
        }
        Value::Array(values) => values.iter().for_each(|value| references(value, found)),
        Value::Object(fields) => fields.values().for_each(|value| references(value, found)),
        _ => {}
    }
}

/// Replaces a reference by its value. Its strings are escaped, so that they are no references again.
pub(crate) fn resolved(value: &Value, resolve: Resolve<'_>) -> Result<Value, String> {
    match value.as_str().and_then(|text| text.strip_prefix('$')) {
        Some(reference) if !reference.starts_with('$') => resolve(reference).map(escaped),
        _ => Ok(value.clone()),
    }
}

pub(crate) fn to_message(
    descriptor: &MessageDescriptor,
    value: &Value,
    resolve: Resolve<'_>,
) -> Result<DynamicMessage, String> {
    let not_a_table = || format!("{} must be a table", descriptor.name());
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, value) in value.as_object().ok_or_else(not_a_table)? {
        let field = field_named(descriptor, name)?;
        let value = match resolved(value, resolve)? {
            Value::Null => continue,
            Value::Array(values) if field.is_list() => {
                let values: Result<Vec<_>, _> =
                    values.iter().map(|value| resolved(value, resolve)).collect();
                let values = values?.into_iter().filter(|value| !value.is_null());
                Field::List(
                    values
                        .map(|value| to_field(&field, value, resolve))
                        .collect::<Result<_, _>>()?,
                )
            }
            _ if field.is_list() || field.is_map() => {
                return Err(format!("`{name}` must be a list"));
            }
            value => to_field(&field, value, resolve)?,
        };
        message.set_field(&field, value);
    }
    Ok(message)
}

fn field_named(message: &MessageDescriptor, name: &str) -> Result<FieldDescriptor, String> {
    message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name)).ok_or_else(
        || {
            let names: Vec<String> = message.fields().map(|field| self::name(&field)).collect();
            let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            format!("{} has no field `{name}`; it has {names}", message.name())
        },
    )
}

fn to_field(
    field: &FieldDescriptor,
    mut value: Value,
    resolve: Resolve<'_>,
) -> Result<Field, String> {
    if let Value::String(text) = &mut value
        && text.starts_with("$$")
    {
        text.remove(0);
    }
    // The gateway writes 64-bit numbers as strings.
    let digits = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (converted, wanted) = match field.kind() {
        Kind::Message(message) => return to_message(&message, &value, resolve).map(Field::Message),
        Kind::Bool => (value.as_bool().map(Field::Bool), "true or false".to_owned()),
        Kind::String => {
            (value.as_str().map(|text| Field::String(text.to_owned())), "text".to_owned())
        }
        Kind::Bytes => (
            Blob::deserialize(&value).ok().map(|bytes| Field::Bytes(bytes.to_vec().into())),
            "text, or { base64 = \"…\" }".to_owned(),
        ),
        Kind::Enum(values) => {
            let named = values.get_value_by_name(&digits).map(|value| value.number());
            let names: Vec<String> = values.values().map(|value| value.name().to_owned()).collect();
            (
                named.or(digits.parse().ok()).map(Field::EnumNumber),
                format!("one of {}", names.join(", ")),
            )
        }
        Kind::Int64 => (digits.parse().ok().map(Field::I64), "a number".to_owned()),
        Kind::Uint64 => (digits.parse().ok().map(Field::U64), "a number from 0".to_owned()),
        Kind::Int32 => (digits.parse().ok().map(Field::I32), "a number".to_owned()),
        Kind::Uint32 => (digits.parse().ok().map(Field::U32), "a number from 0".to_owned()),
        _ => (None, "left out".to_owned()),
    };
    converted.ok_or_else(|| format!("`{}` must be {wanted}", name(field)))
}

/// Describes the first field of `expected` that `actual` does not have. A list must have the same length.
pub(crate) fn difference(
    expected: &Value,
    actual: &DynamicMessage,
    resolve: Resolve<'_>,
) -> Result<Option<String>, String> {
    for (name, wanted) in expected.as_object().into_iter().flatten() {
        let field = field_named(&actual.descriptor(), name)?;
        let found = actual.get_field(&field);
        if let Some(what) = field_difference(&field, wanted, &found, resolve)? {
            return Ok(Some(format!("{name}{what}")));
        }
    }
    Ok(None)
}

fn field_difference(
    field: &FieldDescriptor,
    wanted: &Value,
    found: &Field,
    resolve: Resolve<'_>,
) -> Result<Option<String>, String> {
    let wanted = resolved(wanted, resolve)?;
    match (&wanted, found) {
        (_, Field::Message(message)) => {
            Ok(difference(&wanted, message, resolve)?.map(|what| format!(".{what}")))
        }
        (Value::Array(wanted), Field::List(found)) if wanted.len() == found.len() => {
            for (index, (wanted, found)) in wanted.iter().zip(found).enumerate() {
                if let Some(what) = field_difference(field, wanted, found, resolve)? {
                    return Ok(Some(format!(".{index}{what}")));
                }
            }
            Ok(None)
        }
        (Value::Array(wanted), Field::List(found)) => {
            Ok(Some(format!(" has the length {}, expected {}", found.len(), wanted.len())))
        }
        _ => Ok((to_field(field, wanted.clone(), resolve)? != *found)
            .then(|| format!(" is {}, expected {wanted}", of_field(field, found)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::show::DESCRIPTORS;

    #[test]
    fn a_response_needs_only_the_fields_that_are_expected() {
        let descriptor =
            DESCRIPTORS.get_message_by_name("etcdserverpb.MemberListResponse").unwrap();
        let resolve = &|reference: &str| Ok(json!(reference.len()));
        let listed = json!({"members": [{"ID": "$m1", "name": "$$x", "isLearner": true}]});
        let actual = to_message(&descriptor, &listed, resolve).unwrap();
        assert_eq!(of(&actual)["members"][0], json!({"ID": 2, "name": "$x", "is_learner": true}));
        assert_eq!(at_path(&actual, "members.0.isLearner"), Some(json!(true)));
        assert_eq!(at_path(&actual, "members.1.ID"), None);
        let differs = |members| difference(&json!({"members": members}), &actual, resolve).unwrap();
        assert_eq!(differs(json!([{"ID": "2", "peerURLs": []}])), None);
        assert_eq!(
            differs(json!([{"isLearner": false}])).unwrap(),
            "members.0.isLearner is true, expected false"
        );
        assert_eq!(differs(json!([])).unwrap(), "members has the length 1, expected 0");
    }
}
