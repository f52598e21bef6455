//! A lease whose TTL has run out exists until it is revoked, and reports a negative TTL meanwhile.

use mettle_checker::history::{
    Header, History, LeaseGrantRequest, LeaseGrantResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, Origin, PutRequest, PutResponse, Record, Request, Response,
};
use mettle_checker::{Options, Verdict, check};

const SECOND: u64 = 1_000_000_000;
const LEASE: i64 = 7;
const TTL: i64 = 5;

/// Checks a grant, a query at `query_ns` that returns a negative TTL, and a successful put with the lease.
fn verdict(query_ns: u64, granted_ttl: i64) -> Verdict {
    let header = |revision| Some(Header { revision, ..Header::default() });
    let call = |id, at_ns, request, response| {
        Record::called(id, 1, 1, at_ns, request).ok(at_ns + 1, response)
    };
    let records = vec![
        call(
            0,
            0,
            Request::LeaseGrant(LeaseGrantRequest { id: LEASE, ttl: TTL }),
            Response::LeaseGrant(LeaseGrantResponse { header: header(1), id: LEASE, ttl: TTL }),
        ),
        call(
            1,
            query_ns,
            Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: LEASE, keys: false }),
            Response::LeaseTimeToLive(LeaseTimeToLiveResponse {
                header: header(1),
                id: LEASE,
                ttl: -1,
                granted_ttl,
                keys: Vec::new(),
            }),
        ),
        call(
            2,
            query_ns + 10,
            Request::Put(PutRequest { key: "a".into(), lease: LEASE, ..PutRequest::default() }),
            Response::Put(PutResponse { header: header(2), prev_kv: None }),
        ),
    ];
    check(&History { origin: Origin::default(), records }, &Options::default()).verdict
}

#[test]
fn an_overdue_lease_is_not_a_missing_one() {
    assert!(matches!(verdict(7 * SECOND, TTL), Verdict::Legal));
    assert!(matches!(verdict(7 * SECOND, 0), Verdict::Broken(_)), "a missing lease has returned");
}

#[test]
fn a_lease_is_not_overdue_within_its_ttl() {
    assert!(matches!(verdict(SECOND, TTL), Verdict::Broken(_)));
}
