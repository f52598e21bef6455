//! Tests hundreds of consecutive timed-out puts that no watcher observed, as happens under overload.

use mettle_checker::history::{
    Event, Header, History, OnStream, Origin, PutRequest, RangeRequest, RangeResponse, Record,
    Request, Response, RpcError, WatchCreateRequest, WatchResponse,
};
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

const KEYS: usize = 8;
const LOST: usize = 400;

/// The number of timed-out puts that took effect.
const MADE: usize = 320;

fn put(number: usize, ignore_value: bool) -> Request {
    let key = format!("k{}", number * number / 7 % KEYS).as_str().into();
    let value = if ignore_value { String::new() } else { format!("v{number}") };
    Request::Put(PutRequest {
        key,
        value: value.as_str().into(),
        ignore_value,
        ..Default::default()
    })
}

/// Builds the timed-out puts; some of those that never take effect use `ignore_value`. A linearizable read of all keys
/// follows, then a serializable read at revision `past` that returns the contents of revision `shown`.
fn history(past: i64, shown: i64) -> History {
    let (mut records, mut store) = (Vec::new(), Store::default());
    let call = |records: &[Record], request| {
        let id = records.len() as u64 + 1;
        Record::called(id, id, 1, 10 * id, request)
    };
    for number in 0..LOST {
        let request = put(number, number >= MADE && number % 2 == 0);
        if number < MADE {
            store.execute(&request).expect("a plain put succeeds");
        }
        let lost = RpcError { code: "DeadlineExceeded".to_owned(), message: String::new() };
        records.push(call(&records, request).unknown(lost));
    }
    for (revision, shown) in [(0, 0), (past, shown)] {
        let all = |revision| {
            let (key, range_end, serializable) = ("\0".into(), "\0".into(), revision > 0);
            Request::Range(RangeRequest {
                key,
                range_end,
                revision,
                serializable,
                ..Default::default()
            })
        };
        let Ok(Response::Range(mut answer)) = store.execute(&all(shown)) else {
            panic!("revision {shown} does not exist");
        };
        answer.header = Some(Header { revision: store.revision(), ..Header::default() });
        let record = call(&records, all(revision));
        let return_ns = record.call_ns + 1;
        records.push(record.ok(return_ns, Response::Range(answer)));
    }
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records }
}

fn verdict(past: i64, shown: i64) -> Verdict {
    check(&history(past, shown), &Options { steps: 100_000, ..Options::default() }).verdict
}

#[test]
fn observed_puts_are_reserved_for_their_revisions() {
    assert_eq!(verdict(0, 0), Verdict::Legal);
}

#[test]
fn a_serializable_read_of_the_past_guides_the_search() {
    assert_eq!(verdict(200, 200), Verdict::Legal);
}

#[test]
fn a_wrong_read_of_the_past_is_not_legal() {
    assert_ne!(verdict(200, 210), Verdict::Legal);
}

/// All puts time out. A watcher sees the last ones, but a compaction has hidden the first `GAP` from it.
fn watched_after_a_gap(wrong_version: i64) -> Verdict {
    const GAP: usize = 40;
    let (mut records, mut store, mut events) = (Vec::new(), Store::default(), Vec::new());
    for number in 0..MADE {
        let request = put(number, false);
        store.execute(&request).expect("a plain put succeeds");
        let change = store.changes(store.revision()).next().expect("a put changes its key");
        events.extend((number >= GAP).then(|| Event { kv: change.kv(), ..Event::default() }));
        records.push(Record::called(number as u64, number as u64, 1, 10, request));
    }
    events[0].kv.version += wrong_version;
    let header = Header { revision: store.revision(), ..Header::default() };
    let on = |id| OnStream {
        id: LOST as u64 + id,
        process: LOST as u64,
        member: 1,
        at_ns: 20 + id,
        stream: 1,
    };
    let (key, range_end, start_revision) = ("k".into(), "l".into(), GAP as i64 + 2);
    let watch =
        WatchCreateRequest { stream: 1, key, range_end, start_revision, ..Default::default() };
    let response = WatchResponse { header, ..WatchResponse::default() };
    records.push(Record::sent(LOST as u64, LOST as u64, 1, 20, Request::WatchCreate(watch)));
    records
        .push(Record::watch_response(on(1), WatchResponse { created: true, ..response.clone() }));
    records.push(Record::watch_response(on(2), WatchResponse { events, ..response }));
    let read = Request::Range(RangeRequest { key: "z".into(), ..RangeRequest::default() });
    let answer = Response::Range(RangeResponse { header: Some(header), ..Default::default() });
    records.push(Record::called(2 * LOST as u64, 2 * LOST as u64, 1, 30, read).ok(31, answer));
    let origin = Origin { start_revision: Some(1), ..Origin::default() };
    check(&History { origin, records }, &Options { steps: 100_000, ..Options::default() }).verdict
}

#[test]
fn later_watch_events_guide_the_search_through_a_gap() {
    assert_eq!(watched_after_a_gap(0), Verdict::Legal);
    assert_ne!(watched_after_a_gap(1), Verdict::Legal);
}
