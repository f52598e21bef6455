//! The header revision of a successful renewal must precede the revocation of its lease.

use mettle_checker::follow::{FollowOptions, Follower};
use mettle_checker::history::{
    DeleteRangeRequest, DeleteRangeResponse, Header, History, LeaseGrantRequest,
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseRequest, LeaseRevokeResponse, Origin,
    PutRequest, PutResponse, Record, Request, Response, RpcError,
};
use mettle_checker::{Options, Verdict, check};

const LEASE: i64 = 7;
const TTL: i64 = 60;

/// Starts a record. The call time is also its id and its process.
fn called(at: u64, request: Request) -> Record {
    Record::called(at, at, 1, at, request)
}

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

fn grant(at: u64, revision: i64) -> Record {
    let response = LeaseGrantResponse { header: Some(header(revision)), id: LEASE, ttl: TTL };
    called(at, Request::LeaseGrant(LeaseGrantRequest { id: LEASE, ttl: TTL }))
        .ok(at + 5, Response::LeaseGrant(response))
}

fn put(at: u64, key: &str, lease: i64, revision: i64) -> Record {
    let response = PutResponse { header: Some(header(revision)), prev_kv: None };
    called(at, Request::Put(PutRequest { key: key.into(), lease, ..PutRequest::default() }))
        .ok(at + 5, Response::Put(response))
}

fn delete(at: u64) -> Record {
    let request = DeleteRangeRequest { key: "lock".into(), ..DeleteRangeRequest::default() };
    called(at, Request::DeleteRange(request))
}

fn revoke(at: u64, revision: i64) -> Record {
    let response = LeaseRevokeResponse { header: Some(header(revision)) };
    called(at, Request::LeaseRevoke(LeaseRequest { id: LEASE }))
        .ok(at + 5, Response::LeaseRevoke(response))
}

/// Returns a renewal that is called just before the revocation at time 40, and returns at `until`.
fn renew(until: u64, revision: i64) -> Record {
    let response = LeaseKeepAliveResponse { header: Some(header(revision)), id: LEASE, ttl: TTL };
    called(39, Request::LeaseKeepAlive(LeaseRequest { id: LEASE }))
        .ok(until, Response::LeaseKeepAlive(response))
}

/// Returns whether `rest` fails the check, after a grant and a put with the lease at revision 2. Asserts that follow
/// mode and the full check agree.
fn is_broken(rest: Vec<Record>) -> bool {
    let mut records = vec![grant(10, 1), put(20, "lock", LEASE, 2)];
    records.extend(rest);
    let origin = Origin { start_revision: Some(1), ..Origin::default() };
    let options = FollowOptions { window: 1, ..FollowOptions::default() };
    let mut follower = Follower::new(origin.clone(), options);
    for record in &records {
        follower.called_before(record.call_ns).expect("a consistent history");
        follower.settle().expect("a consistent history");
        follower.push(record.clone()).expect("a consistent history");
    }
    let followed = follower.finish().expect("a consistent history").verdict;
    let whole = check(&History { origin, records }, &Options::default()).verdict;
    assert_eq!(whole.name(), followed.name(), "{whole:?} {followed:?}");
    if let Verdict::Broken(violation) = &whole {
        assert!(violation.reason.contains("had already ended the lease at revision"), "{whole:?}");
    }
    whole != Verdict::Legal
}

#[test]
fn a_renewal_at_or_after_the_revision_that_deleted_the_keys_is_broken() {
    // In the slow case, the renewal returns only after follow mode has checked the revocation.
    for until in [58, 200] {
        for (revision, expected) in [(2, false), (3, true), (4, true)] {
            let mut rest = vec![renew(until, revision), revoke(40, 3)];
            rest.extend((0..4_u64).map(|n| put(50 + 10 * n, "other", 0, 4 + n as i64)));
            assert_eq!(is_broken(rest), expected, "revision {revision}, until {until}");
        }
    }
}

#[test]
fn a_renewal_may_share_the_revision_of_a_revocation_without_keys() {
    let header = Some(header(3));
    let deleted = DeleteRangeResponse { header, deleted: 1, ..DeleteRangeResponse::default() };
    let deleted = delete(30).ok(35, Response::DeleteRange(deleted));
    let lost = delete(30).unknown(RpcError { code: String::new(), message: String::new() });
    for deletion in [deleted, lost] {
        assert!(!is_broken(vec![deletion, renew(58, 3), revoke(40, 3)]));
    }
}

#[test]
fn a_renewal_may_belong_to_a_later_grant_of_the_same_id() {
    let rest = vec![renew(90, 4), revoke(40, 3), grant(50, 3), put(60, "other", 0, 4)];
    assert!(!is_broken(rest));
}
