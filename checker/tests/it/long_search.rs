//! A violation that needs no search is reported without waiting for one.

use mettle_checker::follow::{FollowOptions, Follower};
use mettle_checker::history::*;
use mettle_checker::{Options, Verdict, check};

/// Too many for a search that tries every order.
const UNKNOWN: i64 = 40;
/// The revision of the first acknowledged put.
const FIRST: i64 = UNKNOWN + 2;

fn put(key: &str, value: &str) -> Request {
    Request::Put(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
}

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

/// The version of `z` that the acknowledged put `number` stores.
fn version(number: i64) -> KeyValue {
    KeyValue {
        key: "z".into(),
        value: number.to_string().into(),
        create_revision: FIRST,
        mod_revision: FIRST + number,
        version: number + 1,
        lease: 0,
    }
}

/// Puts of unknown outcome, each of its own key, must fill all revisions before `FIRST`, but a count finds one key
/// too few. Three acknowledged puts of `z` follow; a watcher receives `events`, and a read returns `read`.
fn history(events: Vec<KeyValue>, read: KeyValue) -> History {
    let mut records = Vec::new();
    let mut call = |request, response| {
        let id = records.len() as u64 + 1;
        let record = Record::called(id, id, 1, 10 * id, request);
        records.push(match response {
            Some(response) => record.ok(10 * id + 1, response),
            None => record,
        });
    };
    for number in 0..UNKNOWN {
        call(put(&format!("k{number}"), ""), None);
    }
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() };
    let answer = RangeResponse { header: Some(header(FIRST - 1)), ..RangeResponse::default() };
    let count = Response::Range(RangeResponse { count: UNKNOWN - 1, ..answer });
    call(Request::Range(RangeRequest { count_only: true, ..all }), Some(count));
    for number in 0..3 {
        let answer = PutResponse { header: Some(header(FIRST + number)), prev_kv: None };
        call(put("z", &number.to_string()), Some(Response::Put(answer)));
    }
    let top = header(FIRST + 2);
    let answer = RangeResponse { header: Some(top), kvs: vec![read], count: 1, more: false };
    let get = RangeRequest { key: "z".into(), ..RangeRequest::default() };
    call(Request::Range(get), Some(Response::Range(answer)));
    let watch =
        WatchCreateRequest { stream: 1, key: "z".into(), start_revision: 2, ..Default::default() };
    records.push(Record::sent(100, 100, 1, 1_000, Request::WatchCreate(watch)));
    let event = |kv| Event { kind: EventType::Put, kv, prev_kv: None, is_create: None };
    for (id, events) in [(101, Vec::new()), (102, events.into_iter().map(event).collect())] {
        let response =
            WatchResponse { header: top, created: id == 101, events, ..Default::default() };
        let on = OnStream { id, process: 100, member: 1, at_ns: 10 * id, stream: 1 };
        records.push(Record::watch_response(on, response));
    }
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn without_another_violation_the_search_uses_its_budget() {
    let history = history([0, 1, 2].map(version).to_vec(), version(2));
    let report = check(&history, &Options { steps: 200_000, ..Options::default() });
    let Verdict::Unknown(found) = report.verdict else { panic!("{:?}", report.verdict) };
    assert!(found.reason.contains("ran out of steps"), "{found:?}");
}

#[test]
fn plain_violations_stop_the_search() {
    let garbage = KeyValue { value: "garbage".into(), ..version(2) };
    let events = |numbers: &[i64]| numbers.iter().copied().map(version).collect::<Vec<_>>();
    for (name, history) in [
        ("watch.unique", history(events(&[0, 1, 0]), version(2))),
        ("watch.reliable", history(events(&[0, 2]), version(2))),
        ("watch.event", history(vec![version(0), version(1), garbage.clone()], version(2))),
        ("linearizability", history(events(&[0, 1, 2]), version(1))),
        ("linearizability", history(events(&[0, 1, 2]), garbage.clone())),
    ] {
        let report = check(&history, &Options::default());
        assert!(matches!(&report.verdict, Verdict::Broken(it) if it.checker == name), "{report:?}");
        assert!(report.figures.steps < 500_000, "{name}: {} steps", report.figures.steps);
    }
}

#[test]
fn follow_mode_stops_the_search_too() {
    let History { origin, records } = history([0, 2].map(version).to_vec(), version(2));
    let mut follower = Follower::new(origin, FollowOptions::default());
    for record in records {
        follower.called_before(record.call_ns).expect("well formed");
        follower.push(record).expect("well formed");
    }
    let report = follower.finish().expect("well formed");
    assert!(matches!(report.verdict, Verdict::Broken(it) if it.checker == "watch.reliable"));
}
