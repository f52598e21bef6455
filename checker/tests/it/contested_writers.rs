//! Tests timed-out deletes with overlapping ranges. The search must not use a delete for an early revision if a later
//! revision needs it.

use mettle_checker::history::{
    DeleteRangeRequest, Event, EventType, Header, History, OnStream, Origin, PutRequest,
    PutResponse, Record, Request, Response, RpcError, WatchCreateRequest, WatchResponse,
};
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

/// The number of timed-out deletes that cover both keys. The same number cover only `a`.
const EACH: usize = 20;

fn delete(key: &str, end: &str) -> Request {
    let (key, range_end) = (key.into(), end.into());
    Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
}

/// Builds a history that starts with the timed-out deletes, wide ranges first. Key `a` is then put and deleted `of_a`
/// times, and key `b` `of_b` times. A watcher receives every change.
fn history(of_a: usize, of_b: usize) -> History {
    let (key, range_end) = ("\0".into(), "\0".into());
    let create = WatchCreateRequest { stream: 1, key, range_end, ..Default::default() };
    let mut records = vec![Record::sent(1, 1, 1, 10, Request::WatchCreate(create))];
    let deliver = |records: &mut Vec<Record>, revision, events: Vec<Event>| {
        let id = records.len() as u64 + 1;
        let header = Header { revision, ..Header::default() };
        let response =
            WatchResponse { header, created: events.is_empty(), events, ..Default::default() };
        let on = OnStream { id, process: 1, member: 1, at_ns: 10 * id, stream: 1 };
        records.push(Record::watch_response(on, response));
    };
    let call = |records: &[Record], request| {
        let id = records.len() as u64 + 1;
        Record::called(id, id, 1, 10 * id, request)
    };
    deliver(&mut records, 1, Vec::new());
    for end in ["c", "a"] {
        for number in 0..EACH {
            let lost = RpcError { code: "DeadlineExceeded".to_owned(), message: String::new() };
            records.push(call(&records, delete("a", &format!("{end}{number}"))).unknown(lost));
        }
    }
    let mut store = Store::default();
    for key in [vec!["a"; of_a], vec!["b"; of_b]].concat() {
        let put = Request::Put(PutRequest { key: key.into(), ..PutRequest::default() });
        let record = call(&records, put.clone());
        let return_ns = record.call_ns + 1;
        store.execute(&put).expect("a plain put succeeds");
        let header = Some(Header { revision: store.revision(), ..Header::default() });
        records.push(record.ok(return_ns, Response::Put(PutResponse { header, prev_kv: None })));
        store.execute(&delete(key, "")).expect("a plain delete succeeds");
        let top = store.revision();
        for (revision, kind) in [(top - 1, EventType::Put), (top, EventType::Delete)] {
            let kv = store.changes(revision).next().expect("the revision has a change").kv();
            deliver(
                &mut records,
                revision,
                vec![Event { kind, kv, prev_kv: None, is_create: None }],
            );
        }
    }
    History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records }
}

fn verdict(of_a: usize, of_b: usize) -> Verdict {
    check(&history(of_a, of_b), &Options { steps: 100_000, ..Options::default() }).verdict
}

#[test]
fn early_holes_leave_the_wide_deletions_to_later_holes() {
    assert_eq!(verdict(EACH, EACH), Verdict::Legal);
}

#[test]
fn one_deletion_more_than_the_wide_ones_can_make_is_refuted() {
    let verdict = verdict(EACH - 1, EACH + 1);
    assert!(matches!(verdict, Verdict::Broken(_)), "{verdict:?}");
}
