//! Converts requests to and from their recorded form, in which data from earlier responses is stored symbolically.
//!
//! [`written`] and [`read`] are inverses if the client has seen the same responses. If it has seen different ones, the
//! request keeps its intent, such as "two revisions after that put" or "if the key is unchanged since I last read it".

use mettle_checker::history::{Blob, KeyValue, Request};
use mettle_scenarios::tape::Reference;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ClientView, values};

/// A field of a request that may be stored as a symbolic reference.
enum Part<'a> {
    /// A revision of the store.
    Revision,
    /// The value of a put.
    Value,
    /// A compare's operand: the key as the client last saw it, and the name of the compared field.
    Compared(Option<&'a KeyValue>, &'a str),
}

/// Returns the operation name and recorded JSON form of `request`, relative to what the client has seen.
pub(super) fn written(request: &Request, seen: &ClientView) -> (String, Value) {
    let mut content = json(request);
    visit(&mut content, seen, &mut |part, value| {
        if let Some(reference) = named(&part, value, seen) {
            *value = json(&reference);
        }
    });
    (request.op().name().to_owned(), content)
}

/// Rebuilds a request from its recorded form, resolving references against what the client has seen.
pub(super) fn read(op: &str, mut content: Value, seen: &ClientView) -> Result<Request, String> {
    visit(&mut content, seen, &mut |part, value| {
        if value.is_object()
            && let Ok(reference) = Reference::deserialize(&*value)
            && let Some(meaning) = meaning(&part, reference, seen)
        {
            *value = meaning;
        }
    });
    match op {
        "range" => parsed(content).map(Request::Range),
        "put" => parsed(content).map(Request::Put),
        "delete_range" => parsed(content).map(Request::DeleteRange),
        "txn" => parsed(content).map(Request::Txn),
        "compact" => parsed(content).map(Request::Compact),
        "lease_grant" => parsed(content).map(Request::LeaseGrant),
        "lease_revoke" => parsed(content).map(Request::LeaseRevoke),
        "lease_keep_alive" => parsed(content).map(Request::LeaseKeepAlive),
        "lease_time_to_live" => parsed(content).map(Request::LeaseTimeToLive),
        "lease_leases" => parsed(content).map(Request::LeaseLeases),
        _ => Err(format!(
            "unknown operation `{op}`; use range, put, delete_range, txn, compact or a lease operation such as lease_grant"
        )),
    }
}

fn json<T: Serialize>(value: &T) -> Value {
    serde_json::to_value(value).expect("requests serialize to JSON")
}

fn parsed<T: DeserializeOwned>(content: Value) -> Result<T, String> {
    serde_json::from_value(content).map_err(|error| error.to_string())
}

/// Calls `change` on every referenceable field of a request, including nested transactions and compares.
fn visit(content: &mut Value, seen: &ClientView, change: &mut impl FnMut(Part<'_>, &mut Value)) {
    match content {
        Value::Array(elements) => {
            for element in elements {
                visit(element, seen, change);
            }
        }
        Value::Object(fields) => {
            // Only a compare has a target.
            let compares = fields.contains_key("target");
            let key = fields.get("key").and_then(|key| Blob::deserialize(key).ok());
            let kv = key.and_then(|key| seen.key(&key));
            for (name, value) in fields {
                match name.as_str() {
                    "key" | "range_end" => {}
                    "version" | "create_revision" | "mod_revision" | "value" if compares => {
                        change(Part::Compared(kv, name), value);
                    }
                    "value" => change(Part::Value, value),
                    "revision"
                    | "min_mod_revision"
                    | "max_mod_revision"
                    | "min_create_revision"
                    | "max_create_revision" => change(Part::Revision, value),
                    _ => visit(value, seen, change),
                }
            }
        }
        _ => {}
    }
}

/// Returns the version or revision field `name` of `kv`.
fn field(kv: &KeyValue, name: &str) -> i64 {
    match name {
        "version" => kv.version,
        "create_revision" => kv.create_revision,
        _ => kv.mod_revision,
    }
}

/// Returns the symbolic reference for a field, or `None` if the field must be stored literally.
fn named(part: &Part<'_>, value: &Value, seen: &ClientView) -> Option<Reference> {
    match *part {
        Part::Revision => seen.named(value.as_i64()?),
        Part::Value => {
            let value = Blob::deserialize(value).ok()?;
            let (begin, block) = values::folded(&value)?;
            Some(Reference::Long(begin, json(&block), value.len() as u64))
        }
        Part::Compared(kv, "value") => {
            (json(&kv?.value) == *value).then_some(Reference::LastSeen(0))
        }
        Part::Compared(kv, name) => {
            let more = value.as_i64()? - field(kv?, name);
            (0..=1).contains(&more).then_some(Reference::LastSeen(more))
        }
    }
}

/// Resolves `reference`, or returns `None` if it is not valid for this field.
fn meaning(part: &Part<'_>, reference: Reference, seen: &ClientView) -> Option<Value> {
    Some(match (part, reference) {
        (Part::Value, Reference::Long(begin, block, bytes)) => {
            let block = Blob::deserialize(&block).ok().filter(|block| !block.is_empty())?;
            json(&Blob::from(values::unfolded(begin, &block, bytes as usize)))
        }
        (Part::Compared(kv, "value"), Reference::LastSeen(_)) => {
            json(&kv.map(|kv| kv.value.clone()).unwrap_or_default())
        }
        (Part::Compared(kv, name), Reference::LastSeen(more)) => {
            Value::from(kv.map_or(0, |kv| field(kv, name)) + more)
        }
        (Part::Revision, reference) => Value::from(seen.meaning(&reference)?),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{
        Header, Operand, RangeRequest, RangeResponse, Response, TxnRequest,
    };
    use mettle_scenarios::settings::{Calls, OpWeights, Traffic, Values};
    use mettle_scenarios::tape::StepName;
    use mettle_world::host::ClientNumber;
    use mettle_world::stream::Streams;

    use super::super::{Generator, LaneNumber, build};
    use super::*;

    /// Returns a range response at `revision`, with one key that was last modified at that revision.
    fn answer(key: &str, revision: i64) -> Response {
        let value = Blob::from(format!("v{revision}"));
        let (mod_revision, create_revision) = (revision, revision / 2 + 1);
        let version = revision % 5 + 1;
        let key = Blob::from(key);
        let kv = KeyValue { key, value, mod_revision, create_revision, version, lease: 0 };
        let header = Some(Header { revision, ..Header::default() });
        Response::Range(RangeResponse { header, kvs: vec![kv], more: false, count: 1 })
    }

    fn step(ordinal: u64) -> StepName {
        StepName { client: 1, lane: 0, ordinal }
    }

    #[test]
    fn replay_with_the_same_responses_rebuilds_the_same_requests() {
        let weights = OpWeights { large_txn: 2, malformed: 1, odd: 1, ..OpWeights::usual() };
        let values = Values { most: 5000, binary_permille: 300, ..Values::default() };
        let traffic =
            Traffic { keys: 20, weights, values, calls: Calls::default(), ..Traffic::default() };
        let lane = LaneNumber { client: ClientNumber::traffic(1), lane: 0 };
        let mut generator = Generator::new(Streams::new(5), lane, &traffic);
        let mut seen = ClientView::default();
        let mut references = 0;
        for ordinal in 1..1500 {
            let operation = generator.next_operation(&seen);
            let (op, content) = written(&operation.request, &seen);
            let text = content.to_string();
            let bytes = text.len();
            assert!(
                bytes < 60_000,
                "long values must be recorded compactly, but got {bytes} bytes"
            );
            let words = ["after", "newest", "compacted", "last_seen", "long"];
            references += words.iter().filter(|it| text.contains(&format!("{{\"{it}\":"))).count();
            assert_eq!(read(&op, content, &seen), Ok(operation.request));
            let revision = ordinal as i64 * 3;
            seen.hear(step(ordinal), &answer(&format!("k{:04}", ordinal % 20), revision));
            seen.hear_compacted(revision / 3);
        }
        assert!(references > 500, "{references}");
    }

    #[test]
    fn replay_with_different_responses_preserves_intent() {
        let mut seen = ClientView::default();
        for ordinal in 1..10 {
            seen.hear(step(ordinal), &answer("k", 10 * ordinal as i64));
        }
        let past = RangeRequest { revision: 52, ..RangeRequest::default() };
        let compare = build::equals("k".into(), Operand::ModRevision(90));
        let unchanged = TxnRequest { compare: vec![compare], ..TxnRequest::default() };
        let past = written(&Request::Range(past), &seen);
        let unchanged = written(&Request::Txn(unchanged), &seen);

        // Replay without step 5 and with different revision numbers.
        let mut seen = ClientView::default();
        seen.hear(step(4), &answer("k", 7));
        seen.hear(step(9), &answer("k", 12));
        let Ok(Request::Range(past)) = read(&past.0, past.1.clone(), &seen) else {
            panic!("{past:?}")
        };
        assert_eq!(past.revision, 9, "expected the revision of step 4, plus 2");
        let Ok(Request::Txn(txn)) = read(&unchanged.0, unchanged.1, &seen) else { panic!() };
        assert_eq!(txn.compare[0].operand, Operand::ModRevision(12));
    }

    #[test]
    fn invalid_recorded_requests_are_rejected() {
        let read = |op, text| read(op, serde_json::from_str(text).unwrap(), &ClientView::default());
        assert!(read("put", r#"{"key":"k","value":{"long":["1.1.1:",".",9]}}"#).is_ok());
        for (op, text) in [
            ("get", "{}"),
            ("range", r#"{"kye":"k"}"#),
            ("range", r#"{"revision":{"last_seen":1}}"#),
            ("put", r#"{"value":{"long":["","",9]}}"#),
        ] {
            assert!(read(op, text).is_err(), "{op} {text}");
        }
    }
}
