//! Tests for scripted workloads and explicit fault ids.

use serde_json::json;

use crate::tape::{StepPurpose, Tape};
use crate::time::SECOND;
use crate::{LoadError, Scenario, parse};

const PUT: &str = "[[operation]]\nput = { key = 'a' }\n";

fn read(body: &str) -> Result<Scenario, LoadError> {
    parse("x.toml", "x", &format!("title = 't'\nwhy = 'w'\n[cluster]\n{body}\n"), &[])
}

/// Asserts that the last line of `body` gets an error whose text contains `expected`.
fn refused(body: &str, expected: &str) {
    let error = read(body).unwrap_err().to_string();
    let place = format!("x.toml:{}:", body.lines().count() + 3);
    assert!(error.starts_with(&place) && error.contains(expected), "{error}");
    assert!(error.contains("\n  remedy: "), "{error}");
}

#[test]
fn traffic_is_drawn_unless_the_file_says_otherwise() {
    assert_eq!(read("").unwrap().tape, None);
    assert_eq!(read("[traffic]\ndrawn = false").unwrap().tape, Some(Tape::default()));
    refused(&format!("{PUT}at = '1s'\n[traffic]\ndrawn = true"), "has a scripted workload");
}

#[test]
fn a_request_for_the_arbiter_gets_a_warning() {
    let warnings =
        |member| read(&format!("arbiter = 1\n{PUT}at = '1s'\nmember = {member}")).unwrap().warnings;
    assert!(warnings(3)[0].problem.starts_with("m3 is the arbiter"));
    assert_eq!(warnings(2), []);
}

#[test]
fn operations_are_sorted_by_time_and_numbered_by_lane() {
    let body = format!(
        "{PUT}at = '4s'\n{PUT}at = '1s'\n{PUT}at = '2s'\nname = '1l1.9'\n\
         {PUT}at = '3s'\nname = '2.5'\n{PUT}at = '5s'\nclient = 2"
    );
    let steps = read(&body).unwrap().tape.unwrap().steps;
    let names: Vec<String> = steps.iter().map(|step| step.name.to_string()).collect();
    assert_eq!(names, ["1.1", "1l1.9", "2.5", "1.2", "2.6"]);
    assert_eq!((steps[0].member, steps[0].at_ns, steps[0].deadline_ns), (1, SECOND, 2 * SECOND));
}

#[test]
fn every_key_of_a_tape_is_read() {
    let body = "[[operation]]\nat = '7ns'\nmember = 3\ndeadline = '9ns'\nhurried = true\n\
                abandoned = '8ns'\naim = 'refusal'\n\
                range = { key = 'a', keys_only = true, revision = { after = ['1.1', -2] } }\n\
                [[watch]]\nat = '2s'\nwatcher = 4\nmember = 2\nwatch = { cancel = true }\n\
                [[watch]]\nat = '1s'\nwatcher = 4\nwatch = {}";
    let Tape { steps, watches, .. } = read(body).unwrap().tape.unwrap();
    let step = &steps[0];
    assert_eq!((step.at_ns, step.member, step.deadline_ns), (7, 3, 9));
    assert_eq!((step.hurried, step.abandoned_ns, step.aim), (true, Some(8), StepPurpose::Refusal));
    let request = json!({ "key": "a", "keys_only": true, "revision": { "after": ["1.1", -2] } });
    assert_eq!((step.op.as_str(), &step.request), ("range", &request));
    let places: Vec<_> = watches.iter().map(|it| (it.watcher, it.ordinal, it.member)).collect();
    assert_eq!(places, [(4, 1, 1), (4, 2, 2)]);
    assert_eq!(watches[1].watch, json!({ "cancel": true }));
}

#[test]
fn a_watch_may_begin_when_the_traffic_ends() {
    let tape = read("[[watch]]\nat = '30s'\nwatch = {}").unwrap().tape.unwrap();
    assert_eq!(tape.watches[0].at_ns, 30 * SECOND);
    refused("[[watch]]\nwatch = {}\nat = '30001ms'", "but the traffic lasts only 30s");
}

#[test]
fn an_invalid_operation_is_refused_at_its_line() {
    let put = format!("{PUT}at = '1s'\n");
    refused(&format!("{PUT}at = '30s'"), "starts at 30s, but the traffic lasts only 30s");
    refused(&format!("{PUT}at = '1s..2s'"), "`at` is a range");
    refused(&format!("{put}member = 4"), "goes to m4, but the cluster size is 3");
    refused(&format!("members = [1, 3]\n{put}member = 2"), "goes to m2");
    refused(&format!("{put}txn = {{}}"), "two requests: `put` and `txn`");
    refused(&format!("{put}get = {{}}"), "unknown key `get` in [[operation]]");
    refused(&format!("{put}name = 'first'"), "`first` is not an operation name");
    refused(&format!("{put}name = '0.1'"), "the client or lane in `0.1` is out of range");
    refused(&format!("{put}client = 1\nname = '1.1'"), "`name` and `client` both");
    refused(&format!("{put}{put}name = '1.1'"), "two operations are named `1.1`");
    refused("[[operation]]\nat = '1s'\nput = 'a'", "`put` is a string");
    refused("[[operation]]\nat = '1s'\nput = { lease = 1.5 }", "`lease` is a decimal number");
    refused("[[watch]]\nwatch = {}\nat = '1m'", "the watch starts at 1m");
    for (body, expected) in [
        (PUT, "`at` is missing in [[operation]]"),
        ("[[operation]]\nat = '1s'", "the operation has no request"),
        ("[[watch]]\nat = '1s'", "`watch` is missing in [[watch]]"),
    ] {
        let error = read(body).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn only_a_scripted_workload_may_end_before_the_first_election() {
    let warnings = |text| read(text).unwrap().warnings.len();
    assert_eq!(warnings("[traffic]\nduration = '500ms'"), 1);
    assert_eq!(warnings("[traffic]\nduration = '500ms'\ndrawn = false"), 0);
}

#[test]
fn fault_ids_must_be_unique() {
    let first = "[[fault]]\nkind = 'kill'\nid = 7\n";
    assert_eq!(read(first).unwrap().faults[0].id, Some(7));
    refused(&format!("{first}[[fault.then]]\nkind = 'kill'\nid = 7"), "two faults have this `id`");
    refused(&format!("[swarm]\n{}", first.trim_end()), "cannot be combined with");
    let error = read(&format!("{first}[[fault]]\nkind = 'kill'")).unwrap_err().to_string();
    assert!(error.contains("this one has none"), "{error}");
}
