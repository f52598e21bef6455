//! Tests hundreds of consecutive timed-out puts that no watcher observed, as happens under overload.

use mettle_checker::history::{
    Header, History, Origin, PutRequest, RangeRequest, Record, Request, Response, RpcError,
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
