//! When one watcher misses an event, the checker must report only that, and not the events that were delivered.

use mettle_checker::history::{
    Event, EventType, Header, History, OnStream, Origin, PutRequest, PutResponse, Record, Request,
    Response, RpcError, WatchCreateRequest, WatchResponse,
};
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

fn put(value: &str) -> Request {
    Request::Put(PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() })
}

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

/// Three puts time out, and two of them produce revisions 2 and 3. An acknowledged put produces revision 4. Watcher 1
/// receives all events, and watcher 2 misses revision 3.
fn history(made: [&str; 2]) -> History {
    let mut records = Vec::new();
    let deliver = |records: &mut Vec<Record>, stream: u64, revision, events: Vec<Event>| {
        let id = records.len() as u64 + 1;
        let (header, created) = (header(revision), events.is_empty());
        let response = WatchResponse { header, created, events, ..Default::default() };
        let on = OnStream { id, process: stream, member: 1, at_ns: 10 * id, stream };
        records.push(Record::watch_response(on, response));
    };
    for stream in [1, 2] {
        let id = records.len() as u64 + 1;
        let create = WatchCreateRequest { stream, key: "k".into(), ..Default::default() };
        records.push(Record::sent(id, stream, 1, 10 * id, Request::WatchCreate(create)));
        deliver(&mut records, stream, 1, Vec::new());
    }
    for (id, value) in (5..).zip(["a", "b", "c"]) {
        let lost = RpcError { code: "DeadlineExceeded".to_owned(), message: String::new() };
        records.push(Record::called(id, id, 1, 10 * id, put(value)).unknown(lost));
    }
    let answer = Response::Put(PutResponse { header: Some(header(4)), prev_kv: None });
    records.push(Record::called(8, 8, 1, 80, put("last")).ok(81, answer));
    let mut store = Store::default();
    for (revision, value) in (2..).zip([made[0], made[1], "last"]) {
        store.execute(&put(value)).expect("a plain put succeeds");
        let kv = store.changes(revision).next().expect("the revision has a change").kv();
        let event = Event { kind: EventType::Put, kv, prev_kv: None, is_create: None };
        deliver(&mut records, 1, revision, vec![event.clone()]);
        if revision != 3 {
            deliver(&mut records, 2, revision, vec![event]);
        }
    }
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records }
}

#[test]
fn only_the_missing_event_is_found_whichever_lost_puts_were_made() {
    for made in [["a", "b"], ["c", "a"], ["b", "c"]] {
        let checks = check(&history(made), &Options::default()).checks;
        let broken = checks.iter().filter(|check| matches!(check.verdict, Verdict::Broken(_)));
        let names: Vec<&str> = broken.map(|check| check.name).collect();
        assert_eq!(names, ["watch.reliable"], "{made:?}");
    }
}
