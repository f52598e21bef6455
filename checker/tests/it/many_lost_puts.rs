//! Hundreds of lost puts in a row that no watcher saw, as an overload leaves them.

use mettle_checker::history::{
    ErrorAnswer, Header, History, Origin, PutRequest, RangeRequest, Record, Request, Response,
};
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

const KEYS: usize = 8;
const LOST: usize = 400;

/// So many of the lost puts were made.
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

/// The lost puts, and a few that keep a value and were never made. At the end the quorum shows all keys. A
/// member shows them at a `past` revision, as they were at revision `shown`.
fn history(past: i64, shown: i64) -> History {
    let (mut records, mut store) = (Vec::new(), Store::default());
    let call = |records: &[Record], request| {
        let id = records.len() as u64 + 1;
        Record::called(id, id, 1, 10 * id, request)
    };
    for number in 0..LOST {
        let request = put(number, number >= MADE && number % 2 == 0);
        if number < MADE {
            store.execute(&request).expect("a plain put");
        }
        let lost = ErrorAnswer { code: "DeadlineExceeded".to_owned(), message: String::new() };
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
            panic!("revision {shown} was not made");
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
fn puts_that_an_answer_shows_are_left_for_their_holes() {
    assert_eq!(verdict(0, 0), Verdict::Legal);
}

#[test]
fn what_a_member_shows_of_the_past_leads_the_search() {
    assert_eq!(verdict(200, 200), Verdict::Legal);
}

#[test]
fn a_member_that_shows_another_past_is_not_believed() {
    assert_ne!(verdict(200, 210), Verdict::Legal);
}
