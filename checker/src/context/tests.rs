//! Tests of the checks that depend on a context.

use super::*;
use crate::history::{
    Header, KeyValue, Origin, PutRequest, PutResponse, RangeRequest, RangeResponse, Request,
    Response, RpcError,
};

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

/// Operation `id` lasts from `10 * id + 1` to `10 * id + 5`.
fn called(id: u64, request: Request) -> Record {
    Record::called(id, id + 1, 1, 10 * id + 1, request)
}

fn put(id: u64, value: &str, revision: i64) -> Record {
    let request = PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() };
    let response = PutResponse { header: Some(header(revision)), ..PutResponse::default() };
    called(id, Request::Put(request)).ok(10 * id + 5, Response::Put(response))
}

fn read(id: u64, at: i64, value: &str, revision: i64) -> Record {
    let request = RangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        revision: at,
        ..RangeRequest::default()
    };
    let kv = KeyValue {
        key: "k".into(),
        value: value.into(),
        create_revision: 2,
        mod_revision: revision,
        version: revision - 1,
        lease: 0,
    };
    let response =
        RangeResponse { header: Some(header(revision)), kvs: vec![kv], count: 1, more: false };
    called(id, Request::Range(request)).ok(10 * id + 5, Response::Range(response))
}

fn verdict(context: &Context, records: Vec<Record>) -> &'static str {
    let history =
        History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records };
    let file = context.write(&history, Vec::new()).unwrap();
    let stored = Context::from_header(file.split(|it| *it == b'\n').next().unwrap()).unwrap();
    stored.unwrap().check(&history, &Options::default()).0.report.verdict.name()
}

#[test]
fn each_epoch_is_checked_from_the_store_that_it_inherits() {
    let first = Epoch { opened_ns: Some(0), ended_ns: Some(20), ..Epoch::default() };
    let second = Epoch {
        began_ns: 20,
        opened_ns: Some(40),
        store: Some((3, 2)),
        inherited: Some((2, 0)),
        ..Epoch::default()
    };
    let restored = Context { epochs: vec![first, second], ..Context::default() };
    let records = |saved, last| {
        vec![
            put(0, "a", 2),
            put(1, "b", 3),
            read(2, 2, saved, 2),
            read(3, 0, saved, 2),
            put(4, "c", 3),
            read(5, 0, last, 3),
        ]
    };
    assert_eq!(verdict(&restored, records("a", "c")), "legal");
    assert_eq!(verdict(&Context::default(), records("a", "c")), "broken", "nothing was restored");
    assert_eq!(verdict(&restored, records("x", "c")), "broken", "the backup had another value");
    assert_eq!(verdict(&restored, records("a", "b")), "broken", "a discarded write returned");
}

#[test]
fn an_outsider_is_excused_only_for_its_own_calls_in_its_period() {
    let with = |member, until_ns, diverged_ns| {
        let outsiders = vec![Outsider { member, from_ns: 10, until_ns, diverged_ns }];
        let epoch = Epoch { opened_ns: Some(0), outsiders, ..Epoch::default() };
        Context { epochs: vec![epoch], ..Context::default() }
    };
    let at_m3 = |record| Record { member: 3, ..record };
    let stale = vec![put(0, "a", 2), put(1, "b", 3), at_m3(read(2, 0, "a", 2))];
    assert_eq!(verdict(&with(3, None, None), stale.clone()), "legal");
    assert_eq!(verdict(&with(2, None, None), stale.clone()), "broken", "another member");
    assert_eq!(verdict(&with(3, Some(20), None), stale), "broken", "it had returned");
    let forwarded = vec![put(0, "a", 2), at_m3(put(1, "b", 3)), read(2, 0, "b", 3)];
    assert_eq!(verdict(&with(3, None, None), forwarded.clone()), "legal");
    assert_eq!(verdict(&with(3, None, Some(15)), forwarded), "broken", "it had another history");
}

#[test]
fn a_quota_error_is_legal_only_after_its_cause() {
    let message = "etcdserver: mvcc: database space exceeded".to_owned();
    let error = RpcError { code: "ResourceExhausted".to_owned(), message };
    let records = vec![put(0, "a", 2), called(1, put(1, "b", 3).request).failed(15, error)];
    let from = |ns| Context { quota_from_ns: Some(ns), ..Context::default() };
    assert_eq!(verdict(&from(12), records.clone()), "legal");
    assert_eq!(verdict(&from(16), records), "broken");
}
