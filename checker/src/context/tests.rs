//! Tests of the checks that depend on a context.

use super::*;
use crate::history::{
    Header, KeyValue, LeaseGrantRequest, LeaseGrantResponse, Origin, PutRequest, PutResponse,
    RangeRequest, RangeResponse, Request, Response, RpcError,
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
    examined(context, records).report.verdict.name()
}

/// Returns the excuses that make a history legal, or `None` if it is not.
fn excuses(context: &Context, records: &[Record]) -> Option<Vec<(&'static str, u64)>> {
    let Examination { report, skipped } = examined(context, records.to_vec());
    (report.verdict == Verdict::Legal).then(|| skipped.excuses().collect())
}

fn examined(context: &Context, records: Vec<Record>) -> Examination {
    let history =
        History { origin: Origin { start_revision: Some(1), ..Origin::default() }, records };
    let file = context.write(&history, Vec::new()).unwrap();
    let stored = Context::from_header(file.split(|it| *it == b'\n').next().unwrap()).unwrap();
    stored.unwrap().check(&history, &Options::default()).0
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
fn an_alarm_excuses_its_own_error_while_it_may_be_raised() {
    let refused = |code: &str, message: &str| {
        let error = RpcError { code: code.to_owned(), message: format!("etcdserver: {message}") };
        [put(0, "a", 2), called(1, put(1, "b", 3).request).failed(15, error)]
    };
    let full = refused("ResourceExhausted", "mvcc: database space exceeded");
    let corrupt = refused("DataLoss", "corrupt cluster");
    let quota_from = |ns| Context { quota_from_ns: Some(ns), ..Context::default() };
    let corrupt_from = |ns| Context { corrupt_from_ns: Some(ns), ..Context::default() };
    assert_eq!(excuses(&quota_from(15), &full), Some(vec![("no_space", 1)]));
    assert_eq!(excuses(&corrupt_from(15), &corrupt), Some(vec![("corrupt_alarm", 1)]));
    let quota_until = |ns| Context { quota_periods_ns: vec![0..ns, 90..99], ..quota_from(0) };
    assert_eq!(verdict(&quota_until(12), full.to_vec()), "legal");
    for (context, records) in [
        (quota_until(11), &full),
        (quota_from(16), &full),
        (quota_from(0), &corrupt),
        (corrupt_from(16), &corrupt),
        (corrupt_from(0), &full),
    ] {
        assert_eq!(verdict(&context, records.to_vec()), "broken");
    }
}

/// Returns the grant of a lease for 2 s, and a put with it.
fn leased_put() -> Vec<Record> {
    let granted = LeaseGrantResponse { header: Some(header(1)), id: 7, ttl: 2 };
    let grant = called(0, Request::LeaseGrant(LeaseGrantRequest { id: 7, ttl: 2 }));
    let mut write = put(1, "", 2);
    let Request::Put(request) = &mut write.request else { unreachable!() };
    request.lease = 7;
    vec![grant.ok(5, Response::LeaseGrant(granted)), write]
}

#[test]
fn only_a_member_that_runs_etcd_3_7_may_omit_a_lease() {
    let outcome = |reports: &[(u64, &str, u64)], keys_only| {
        let (mut context, mut records) = (Context::default(), leased_put());
        for &(member, version, at_ns) in reports {
            context.releases.report(member, version, at_ns);
        }
        records.push(read(2, 0, "", 2));
        let Request::Range(request) = &mut records[2].request else { unreachable!() };
        request.keys_only = keys_only;
        excuses(&context, &records)
    };
    let used = Some(vec![("keys_only_lease", 1)]);
    assert_eq!(outcome(&[(1, "3.7.1", 0)], true), used);
    assert_eq!(
        outcome(&[(1, "3.6.14", 0), (1, "3.7.1", 90)], true),
        used,
        "it may have been upgraded"
    );
    assert_eq!(outcome(&[(1, "3.6.14", 80), (1, "3.7.1", 90)], true), None, "it was not yet");
    assert_eq!(outcome(&[(1, "3.6.14", 0), (2, "3.7.1", 0)], true), None);
    assert_eq!(outcome(&[(1, "3.7.1", 0)], false), None);
    assert_eq!(outcome(&[], true), None);
}

#[test]
fn a_lease_ends_early_by_at_most_the_gain_of_clocks() {
    const SECOND: u64 = 1_000_000_000;
    let gone = RangeResponse { header: Some(header(3)), ..RangeResponse::default() };
    let mut records = leased_put();
    let call = Record::called(2, 3, 1, SECOND - 5, read(2, 0, "", 3).request);
    records.push(call.ok(SECOND, Response::Range(gone)));
    let gains = |clock_gain_ns| Context { clock_gain_ns, ..Context::default() };
    assert_eq!(excuses(&gains(SECOND), &records), Some(vec![("fast_clock", 1)]));
    assert_eq!(verdict(&gains(SECOND / 2), records), "broken");
}

#[test]
fn a_replacement_excuses_a_new_member_id_but_no_new_cluster_id() {
    let outcome = |replaced: Option<(u64, u64)>, ids: [(u64, u64); 2]| {
        let mut records = [put(0, "a", 2), put(1, "b", 3)];
        for (record, (cluster_id, member_id)) in records.iter_mut().zip(ids) {
            let Some(Response::Put(response)) = &mut record.response else { unreachable!() };
            response.header = response.header.map(|it| Header { cluster_id, member_id, ..it });
        }
        let (replaced, replaced_from_ns) = (replaced.is_some(), replaced.into_iter().collect());
        excuses(&Context { replaced, replaced_from_ns, ..Context::default() }, &records)
    };
    assert_eq!(outcome(Some((1, 15)), [(1, 5), (1, 5)]), Some(Vec::new()));
    assert_eq!(outcome(Some((1, 15)), [(1, 5), (1, 6)]), Some(vec![("replaced_member", 1)]));
    assert_eq!(outcome(Some((1, 15)), [(1, 5), (2, 6)]), None);
    for replaced in [None, Some((2, 15)), Some((1, 16))] {
        assert_eq!(outcome(replaced, [(1, 5), (1, 6)]), None);
    }
}
