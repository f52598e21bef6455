//! Tests the import of etcd 3.7 robustness reports, and that exports meet the assumptions of etcd's validator.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::run_binary::{directory, expect, expect_of, run};

/// Returns a lease grant, a put with that lease, a keys-only read and a defragmentation.
fn operations() -> Vec<Value> {
    let put =
        json!({ "Key": "a", "Value": { "Value": "1" }, "LeaseID": 7_587_869_470_816_745_218_i64 });
    let range = json!({ "Start": "", "End": "", "Limit": 0, "KeysOnly": false });
    let put = json!({ "Type": "put-operation", "Range": range, "Put": put });
    let found =
        json!({ "KVs": [{ "Key": "a", "Value": {}, "ModRevision": 2, "Version": 1 }], "Count": 1 });
    let all = [
        (
            json!({ "Type": "leaseGrant", "LeaseGrant": { "LeaseID": put["Put"]["LeaseID"] } }),
            json!({ "LeaseGrant": { "LeaseID": 0 }, "Revision": 1 }),
        ),
        (
            json!({ "Type": "txn", "Txn": { "OperationsOnSuccess": [put] } }),
            json!({ "Txn": { "Results": [{ "KVs": null }] }, "Revision": 2 }),
        ),
        (
            json!({ "Type": "range", "Range": { "Start": "a", "End": "b", "KeysOnly": true } }),
            json!({ "Range": found, "Revision": 2 }),
        ),
        (
            json!({ "Type": "defragment", "Defragment": {} }),
            json!({ "Defragment": {}, "Revision": -1 }),
        ),
    ];
    let line = |(at, (input, output)): (i64, _)| json!({ "ClientId": 1, "Input": input, "Call": 10 * at, "Output": output, "Return": 10 * at + 10 });
    (0..).zip(all).map(line).collect()
}

fn watch() -> Value {
    let event = json!({ "Type": "put-operation", "Key": "a", "Value": { "Value": "1" }, "Revision": 2, "IsCreate": true });
    json!({ "Request": { "Key": "a", "Revision": 1, "WithPrevKV": true }, "Responses": [{ "Events": [event], "Revision": 2, "Time": 25 }] })
}

/// Writes a report, after applying `edit` to its operations and its watch.
fn report(name: &str, edit: impl FnOnce(&mut Vec<Value>, &mut Value)) -> PathBuf {
    let (mut operations, mut watch) = (operations(), watch());
    edit(&mut operations, &mut watch);
    let operations = operations.iter().map(Value::to_string).collect::<Vec<_>>().join("\n");
    directory(
        name,
        &[("client-1/operations.json", &operations), ("client-1/watch.json", &watch.to_string())],
    )
}

#[test]
fn a_current_report_is_legal() {
    expect(
        &report("today", |_, _| {}),
        &[],
        0,
        "3 operations ok, 0 failed, 0 unknown (0 of them took effect), 1 skipped",
    );
}

#[test]
fn an_absent_field_is_zero_where_the_report_has_that_field() {
    let without = |object: &mut Value, field: &str| {
        object.as_object_mut().expect("an object").remove(field);
    };
    let unmarked =
        report("unmarked", |_, watch| without(&mut watch["Responses"][0]["Events"][0], "IsCreate"));
    expect(&unmarked, &[], 1, "watch.is_create");
    let versionless = report("versionless", |all, _| {
        without(&mut all[2]["Output"]["Range"]["KVs"][0], "Version");
    });
    expect(&versionless, &[], 1, "version 0 of a, expected 1");
}

#[test]
fn an_unknown_field_is_skipped_only_if_it_is_zero() {
    let zero = json!({ "Flag": false, "Name": "", "Count": 0, "List": null });
    expect(&report("zero", |all, _| all[2]["Input"]["Range"]["Later"] = zero), &[], 0, "PASS");
    let set = report("set", |all, _| all[2]["Input"]["Range"]["CountOnly"] = json!(true));
    expect(&set, &[], 4, "operations.json:3: unknown field `CountOnly` is set");
}

#[test]
fn a_report_whose_operations_all_timed_out_is_unknown() {
    let report = report("timeouts", |all, watch| {
        for operation in all {
            operation["Output"] = json!({ "Error": "context deadline exceeded" });
        }
        watch["Responses"] = Value::Null;
    });
    expect(&report, &[], 3, "no operation succeeded");
}

#[test]
fn reports_below_one_directory_are_checked_in_turn() {
    report("results/TestA/1", |_, _| {});
    let second = report("results/TestB/2", |all, _| all[2]["Output"]["Range"]["Count"] = json!(2));
    let (code, text) = run(second.ancestors().nth(2).expect("the report is under `results`"), &[]);
    assert!(
        code == 1
            && text.lines().any(|it| it.starts_with("PASS") && it.contains("TestA/1"))
            && text.split("BROKEN").nth(1).is_some_and(|it| it.contains("TestB/2")),
        "{text}"
    );
}

#[test]
fn a_read_of_keys_only_may_omit_the_lease_in_etcd_3_7() {
    let history = |options: &str, lease: i64| {
        let line = |id: u64, op: &str, request: &str, response: &str| {
            format!(
                r#"{{"id":{id},"process":1,"op":"{op}","call_ns":{id}0,"return_ns":{id}5,"outcome":"ok","request":{{{request}}},"response":{{{response}}}}}"#
            )
        };
        let kv = format!(
            r#"{{"key":"a","create_revision":2,"mod_revision":2,"version":1,"lease":{lease}}}"#
        );
        [
            r#"{"version":1}"#.to_owned(),
            line(
                1,
                "lease_grant",
                r#""ID":7,"TTL":60"#,
                r#""header":{"revision":1},"ID":7,"TTL":60"#,
            ),
            line(2, "put", r#""key":"a","lease":7"#, r#""header":{"revision":2}"#),
            line(
                3,
                "range",
                &format!(r#""key":"a"{options}"#),
                &format!(r#""header":{{"revision":2}},"kvs":[{kv}],"count":1"#),
            ),
        ]
        .join("\n")
    };
    let keys_only = r#","keys_only":true"#;
    for (options, lease, code) in
        [(keys_only, 0, 0), (keys_only, 7, 0), (keys_only, 8, 1), ("", 0, 1)]
    {
        expect_of("keys-only", &history(options, lease), &["--server-release=3.7.1"], code, "");
    }
    let cases: [(&[&str], i32, &str); 6] = [
        (&["--server-release=3.7"], 0, "excused      keys_only_lease ×1"),
        (&["--server-release=3.7", "--json"], 0, r#""excuses":{"keys_only_lease":1}"#),
        (&["--server-release=3.7", "--follow", "--until-end"], 0, "keys_only_lease ×1"),
        (&["--server-release=3.6.14"], 1, "lease"),
        (&["--server-release=new"], 4, "expected a version"),
        (&[], 0, "excused      keys_only_lease ×1"),
    ];
    for (flags, code, words) in cases {
        expect_of("keys-only", &history(keys_only, 0), flags, code, words);
    }
}

#[test]
fn an_export_meets_the_assumptions_of_etcds_validation() {
    let source = report("to-export", |_, _| {});
    let target = source.join("exported");
    expect(&source, &["--export", "etcd", target.to_str().expect("UTF-8")], 0, "");
    expect(&target, &[], 0, "PASS");
    let files = std::fs::read_dir(&target)
        .expect("test file I/O succeeds")
        .map(|it| it.expect("the directory can be listed").path().join("operations.json"));
    let text: String = files.filter_map(|file| std::fs::read_to_string(file).ok()).collect();
    let lines: Vec<Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let of = |kind: &'static str| lines.iter().filter(move |line| line["Input"]["Type"] == kind);
    assert!(
        of("range").any(|line| line["Output"]["Revision"] == 1),
        "the export must contain a read of the empty store"
    );
    assert_eq!(
        of("leaseGrant").map(|line| &line["Output"]["LeaseGrant"]["LeaseID"]).collect::<Vec<_>>(),
        [0]
    );
    let mut returned = BTreeMap::new();
    for line in &lines {
        let [client, call, end] =
            ["ClientId", "Call", "Return"].map(|field| line[field].as_i64().expect("a number"));
        assert!(returned.insert(client, end).unwrap_or(0) < call && call < end, "{line}");
    }
}
