//! When one watcher misses an event, the checker must report only that, and not the events that were delivered.

use mettle_checker::history::{
    DeleteRangeRequest, Event, EventType, Header, History, OnStream, Origin, PutRequest,
    PutResponse, Record, Request, Response, RpcError, WatchCreateRequest, WatchResponse,
};
use mettle_checker::model::{Change, Store};
use mettle_checker::{Options, Verdict, check};

fn put(key: &str, value: &str) -> Request {
    Request::Put(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
}

fn delete(key: &str, range_end: &str) -> Request {
    let (key, range_end) = (key.into(), range_end.into());
    Request::DeleteRange(DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() })
}

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

fn event(change: &Change<'_>) -> Event {
    let kind = if change.now.is_deletion() { EventType::Delete } else { EventType::Put };
    Event { kind, kv: change.kv(), prev_kv: None, is_create: None }
}

/// The writes in `lost` time out. Those at the indexes `made` produce the revisions from 2 on, and an acknowledged put
/// the last one. Watcher 1 receives all events, and watcher 2 misses revision 3.
fn history(lost: &[Request], made: &[usize]) -> History {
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
        let (key, range_end) = ("k".into(), "z".into());
        let create = WatchCreateRequest { stream, key, range_end, ..Default::default() };
        records.push(Record::sent(id, stream, 1, 10 * id, Request::WatchCreate(create)));
        deliver(&mut records, stream, 1, Vec::new());
    }
    for (id, write) in (5..).zip(lost) {
        let timeout = RpcError { code: "DeadlineExceeded".to_owned(), message: String::new() };
        records.push(Record::called(id, id, 1, 10 * id, write.clone()).unknown(timeout));
    }
    let (id, last) = (records.len() as u64 + 1, put("k", "last"));
    let response = PutResponse { header: Some(header(made.len() as i64 + 2)), prev_kv: None };
    let call = Record::called(id, id, 1, 10 * id, last.clone());
    records.push(call.ok(10 * id + 1, Response::Put(response)));
    let mut store = Store::default();
    for (revision, write) in (2..).zip(made.iter().map(|it| &lost[*it]).chain([&last])) {
        store.execute(write).expect("a plain write succeeds");
        let events: Vec<Event> = store.changes(revision).map(|it| event(&it)).collect();
        deliver(&mut records, 1, revision, events.clone());
        if revision != 3 {
            deliver(&mut records, 2, revision, events);
        }
    }
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records }
}

fn broken_checks(history: &History) -> Vec<&'static str> {
    let checks = check(history, &Options::default()).checks;
    let broken = checks.iter().filter(|check| matches!(check.verdict, Verdict::Broken(_)));
    broken.map(|check| check.name).collect()
}

#[test]
fn only_the_missing_event_is_found_whichever_lost_puts_were_made() {
    let lost = ["a", "b", "c"].map(|value| put("k", value));
    for made in [[0, 1], [2, 0], [1, 2]] {
        assert_eq!(broken_checks(&history(&lost, &made)), ["watch.reliable"], "{made:?}");
    }
}

#[test]
fn the_events_of_a_revision_choose_among_the_deletions_of_its_first_key() {
    let lost = [put("k", "a"), put("l", "b"), delete("k", ""), delete("k", "m")];
    assert_eq!(broken_checks(&history(&lost, &[0, 1, 3])), ["watch.reliable"]);
}
