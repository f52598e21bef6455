//! Tests each rejection reason with a request that justifies it and one that does not.

use super::*;
use crate::history::{
    Blob, DeleteRangeRequest, LeaseGrantRequest, PutRequest, PutResponse, RangeRequest, Request,
    RequestOp, TxnRequest,
};

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() }
}

fn delete(key: &str, range_end: &str) -> RequestOp {
    let (key, range_end) = (key.into(), range_end.into());
    RequestOp::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
}

fn txn(success: Vec<RequestOp>) -> Request {
    Request::Txn(TxnRequest { success, ..TxnRequest::default() })
}

fn puts(keys: &[&str]) -> Vec<RequestOp> {
    keys.iter().map(|key| RequestOp::Put(put(key, "1"))).collect()
}

fn refused(request: Request, text: &str, settings: &ClusterSettings) -> Option<String> {
    let code = code_of(text).unwrap_or_default().to_owned();
    let error = RpcError { code, message: text.to_owned() };
    let record = Record::called(1, 1, 1, 10, request).failed(20, error);
    Found::default().look(&record, settings).map(|violation| violation.reason)
}

/// Returns the validation errors that the check accepts for `request`; empty if the request is valid.
fn legal_errors(request: &Request, settings: &ClusterSettings) -> Vec<&'static str> {
    let texts = Invalid::ALL.map(Invalid::text);
    texts.into_iter().filter(|text| refused(request.clone(), text, settings).is_none()).collect()
}

#[test]
fn only_the_first_validation_error_is_legal() {
    let settings = ClusterSettings { max_txn_ops: 3, ..ClusterSettings::default() };
    let range = |key: &str| Request::Range(RangeRequest { key: key.into(), ..Default::default() });
    let own = |put| Request::Put(put);
    let keeps = PutRequest { ignore_value: true, ..put("a", "1") };
    let leased = PutRequest { ignore_lease: true, lease: 7, ..put("a", "") };
    let grant = |ttl| Request::LeaseGrant(LeaseGrantRequest { id: 1, ttl });
    let inner = |ops| RequestOp::Txn(TxnRequest { success: ops, ..TxnRequest::default() });
    let both = TxnRequest { success: puts(&["a"]), failure: puts(&["a"]), ..Default::default() };
    let cases: Vec<(Request, &[&str])> = vec![
        (range("a"), &[]),
        (range(""), &["etcdserver: key is not provided"]),
        (own(put("", "1")), &["etcdserver: key is not provided"]),
        (own(put("a", "1")), &[]),
        (own(keeps), &["etcdserver: value is provided"]),
        (own(leased), &["etcdserver: lease is provided"]),
        (txn(puts(&["a", "b"])), &[]),
        (txn(puts(&["a", "b", "c", "d"])), &["etcdserver: too many operations in txn request"]),
        (txn(puts(&["a", "", "c", "d"])), &["etcdserver: too many operations in txn request"]),
        (txn(puts(&["a", "a"])), &["etcdserver: duplicate key given in txn request"]),
        (txn(vec![inner(puts(&["a"]))]), &[]),
        (
            txn(vec![inner(puts(&["a", "b", "c"]))]),
            &["etcdserver: too many operations in txn request"],
        ),
        (txn(vec![RequestOp::Txn(both.clone())]), &[]),
        (
            txn([vec![RequestOp::Txn(both)], puts(&["a"])].concat()),
            &["etcdserver: duplicate key given in txn request"],
        ),
        (
            txn([puts(&["b"]), vec![delete("a", "c")]].concat()),
            &["etcdserver: duplicate key given in txn request"],
        ),
        (txn([puts(&["c"]), vec![delete("a", "c")]].concat()), &[]),
        (grant(9_000_000_000), &[]),
        (grant(9_000_000_001), &["etcdserver: too large lease TTL"]),
    ];
    for (request, texts) in cases {
        assert_eq!(legal_errors(&request, &settings), texts, "{request:?}");
    }
}

/// Etcd's interval tree may or may not match the first key of an empty interval, so both outcomes are legal.
#[test]
fn an_empty_interval_may_count_or_not() {
    let settings = ClusterSettings::default();
    let request = txn([puts(&["a"]), vec![delete("a", "\0")]].concat());
    assert_eq!(
        legal_errors(&request, &settings),
        ["etcdserver: duplicate key given in txn request"]
    );
    let answer = PutResponse::default();
    let answered = Record::called(1, 1, 1, 10, request).ok(20, Response::Put(answer));
    assert_eq!(Found::default().look(&answered, &settings), None);
}

#[test]
fn size_limit_counts_keys_and_values() {
    let settings = ClusterSettings { max_request_bytes: 1_000, ..ClusterSettings::default() };
    let own = |bytes: usize| Request::Put(put("a", &"x".repeat(bytes)));
    let too_large = ["etcdserver: request is too large"];
    assert!(legal_errors(&own(100), &settings).is_empty());
    assert_eq!(legal_errors(&own(990), &settings), too_large, "encoding may add over ten bytes");
    let answered = |bytes| {
        let record = Record::called(1, 1, 1, 10, own(bytes));
        let record = record.ok(20, Response::Put(PutResponse::default()));
        Found::default().look(&record, &settings).map(|violation| violation.reason)
    };
    assert_eq!(answered(990), None);
    let reason = answered(1_001).unwrap_or_default();
    assert!(reason.contains("larger than 1000 bytes: it should have been rejected"), "{reason}");
    let key = Blob::from("x".repeat(2_000));
    let read = Request::Range(RangeRequest { key, ..RangeRequest::default() });
    assert!(legal_errors(&read, &settings).is_empty(), "a read is not written to the log");
}

#[test]
fn setting_errors_are_legal_only_if_enabled() {
    let believing =
        ClusterSettings { auth: true, quota: true, corrupt: true, ..ClusterSettings::default() };
    let space = "etcdserver: mvcc: database space exceeded";
    let texts = [
        space,
        "etcdserver: permission denied",
        "etcdserver: user name is empty",
        "etcdserver: invalid auth token",
        "etcdserver: corrupt cluster",
    ];
    for text in texts {
        let own = || Request::Put(put("a", "1"));
        assert!(refused(own(), text, &ClusterSettings::default()).is_some(), "{text}");
        assert_eq!(refused(own(), text, &believing), None, "{text}");
    }
    let read = Request::Range(RangeRequest { key: "a".into(), ..RangeRequest::default() });
    assert!(refused(read, space, &believing).is_some(), "the quota does not apply to reads");
}

#[test]
fn rejection_must_apply_to_the_request() {
    let settings = ClusterSettings::default();
    let own = |put: PutRequest| Request::Put(put);
    let missing = "etcdserver: key not found";
    let lease = "etcdserver: requested lease not found";
    let keeps = PutRequest { ignore_value: true, ..put("a", "") };
    assert_eq!(refused(own(keeps), missing, &settings), None, "left to the linearizability check");
    assert!(refused(own(put("a", "1")), missing, &settings).is_some());
    assert_eq!(refused(own(PutRequest { lease: 7, ..put("a", "1") }), lease, &settings), None);
    assert!(refused(own(put("a", "1")), lease, &settings).is_some());
    assert_eq!(refused(own(put("a", "1")), "never sent", &settings), None);
    let error = RpcError { code: "Internal".to_owned(), message: lease.to_owned() };
    let leased = own(PutRequest { lease: 7, ..put("a", "1") });
    let record = Record::called(1, 1, 1, 10, leased).failed(20, error);
    let reason = Found::default().look(&record, &settings).map(|violation| violation.reason);
    assert!(reason.is_some_and(|reason| reason.contains("and code Internal")));
}

/// The wrong code makes the outcome indeterminate, but the response is still a violation.
#[test]
fn known_message_with_wrong_code_is_a_violation() {
    let settings = ClusterSettings::default();
    let look = |code: &str, message: &str| {
        let error = RpcError { code: code.to_owned(), message: message.to_owned() };
        let record = Record::called(1, 1, 1, 10, Request::Put(put("", "1"))).unknown(error);
        Found::default().look(&record, &settings).map(|violation| violation.reason)
    };
    let reason = look("Unavailable", "etcdserver: key is not provided").unwrap_or_default();
    assert!(reason.contains("and code Unavailable, but etcd sends InvalidArgument"), "{reason}");
    assert_eq!(look("Unavailable", "etcdserver: request timed out"), None);
    assert_eq!(look("", "etcdserver: key is not provided"), None, "no code was recorded");
}
