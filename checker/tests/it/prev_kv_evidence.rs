//! Tests timed-out puts that are visible only as the `prev_kv` of later watch events.

use mettle_checker::history::{History, Limits, Reader};
use mettle_checker::{Options, Verdict, check};
use serde_json::{Value, json};

/// Each key gets a timed-out put, then an acknowledged one. A watcher receives only the acknowledged puts. The
/// `prev_kv` of its first event has `mod_revision` `first_shown`.
fn history(keys: i64, first_shown: i64) -> History {
    let (mut lines, mut events) = (vec![json!({"version": 1})], Vec::new());
    let mut record = |op: &str, request: Value, response: Option<Value>| {
        let id = lines.len();
        let mut line = json!({"id": id, "process": id, "member": 1, "op": op, "call_ns": 10 * id});
        line["request"] = request;
        line["outcome"] = json!("unknown");
        if op != "put" || response.is_some() {
            let took_ns = usize::from(op == "put");
            (line["outcome"], line["return_ns"]) = (json!("ok"), json!(10 * id + took_ns));
        }
        if let Some(response) = response {
            line["response"] = response;
        }
        lines.push(line);
    };
    for key in 0..keys {
        record("put", json!({"key": format!("k{key}"), "value": "lost"}), None);
    }
    for key in 0..keys {
        let (name, created, revision) = (format!("k{key}"), 2 + key, 2 + keys + key);
        let header = json!({"header": {"revision": revision}});
        record("put", json!({"key": name, "value": "answered"}), Some(header));
        let kv = |value, revision, version| json!({"key": name, "value": value, "create_revision": created, "mod_revision": revision, "version": version});
        let before = kv("lost", if key == 0 { first_shown } else { created }, 1);
        events.push(json!({"type": "PUT", "kv": kv("answered", revision, 2), "prev_kv": before}));
    }
    let watch = json!({"stream": 1, "key": "k", "range_end": "l", "start_revision": 2 + keys, "prev_kv": true});
    record("watch_create", watch, None);
    for (field, value) in [("created", json!(true)), ("events", json!(events))] {
        let response = json!({"header": {"revision": 1 + 2 * keys}, "watch_id": 0, field: value});
        record("watch_response", json!({"stream": 1}), Some(response));
    }
    let text = lines.iter().map(Value::to_string).collect::<Vec<_>>().join("\n") + "\n";
    let mut reader = Reader::new("shown".to_owned(), text.as_bytes(), Limits::default())
        .expect("the header parses");
    let records: Result<Vec<_>, _> = (&mut reader).collect();
    History { origin: reader.origin().clone(), records: records.expect("the records parse") }
}

#[test]
fn prev_kv_guides_the_search() {
    let few_steps = Options { steps: 5_000, ..Options::default() };
    assert_eq!(check(&history(40, 2), &few_steps).verdict, Verdict::Legal);
}

/// Uses few keys, because the search tries every order of the timed-out puts to refute the event.
#[test]
fn a_wrong_prev_kv_is_a_violation() {
    let verdict = check(&history(4, 3), &Options::default()).verdict;
    assert!(matches!(verdict, Verdict::Broken(_)), "{verdict:?}");
}
