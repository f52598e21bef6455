//! Mutations of lease operations.

use mettle_checker::history::*;

use super::case::{Case, Row};
use crate::world::error;

/// Returns the id and record index of each acknowledged lease grant whose lease cannot have been revoked.
fn granted(case: &Case) -> Vec<(i64, usize)> {
    let ended = |id: i64| {
        case.records.iter().any(|record| {
            record.request == Request::LeaseRevoke(LeaseRequest { id })
                && record.outcome != Outcome::Fail
        })
    };
    let grants = case.records.iter().enumerate().filter_map(|(place, record)| {
        let Some(Response::LeaseGrant(answer)) = &record.response else { return None };
        (!ended(answer.id)).then_some((answer.id, place))
    });
    grants.collect()
}

/// Returns the lease id and return time of the first successful revocation that did, or did not, delete keys.
fn revoked(case: &Case, deleted: bool) -> Option<(i64, u64)> {
    case.records.iter().find_map(|record| {
        let (Request::LeaseRevoke(lease), Outcome::Ok) = (&record.request, record.outcome) else {
            return None;
        };
        let revision = record.response.as_ref()?.header()?.revision;
        let made = case.store.changes(revision).next().is_some_and(|change| {
            change.now.is_deletion() && change.before.is_some_and(|was| was.lease == lease.id)
        });
        let claimed = case.records.iter().any(|other| {
            let header = other.response.as_ref().and_then(Response::header);
            header.is_some_and(|header| header.revision == revision)
                && matches!(other.request, Request::DeleteRange(_) | Request::Txn(_))
        });
        (made == deleted && !claimed).then_some((lease.id, record.return_ns?))
    })
}

/// The process id for added operations. It has no other operations.
const EXTRA_PROCESS: u64 = 99;

/// Appends a successful operation.
fn add(case: &mut Case, at: u64, request: Request, response: Response) {
    let id = case.fresh_id();
    case.records.push(Record::called(id, EXTRA_PROCESS, 1, at, request).ok(at + 1, response));
}

/// Appends an operation that failed with the error `text`.
fn add_rejected(case: &mut Case, at: u64, request: Request, text: &str) {
    let id = case.fresh_id();
    case.records
        .push(Record::called(id, EXTRA_PROCESS, 1, at, request).failed(at + 1, error(text)));
}

fn header(case: &Case, more: i64) -> Header {
    Header { revision: case.store.revision() + more, ..Header::default() }
}

/// Appends a put with `lease` at the end of the history.
fn put(case: &mut Case, lease: i64) -> Option<()> {
    let at = case.quiet_ns()?;
    let request = PutRequest { key: "k0".into(), lease, ..PutRequest::default() };
    let response = PutResponse { header: Some(header(case, 1)), prev_kv: None };
    add(case, at, Request::Put(request), Response::Put(response));
    (!case.has_unknown_outcome()).then_some(())
}

pub(crate) const ROWS: &[Row] = &[
    Row {
        name: "J16 lease expired early",
        checker: "lease",
        alter: |case| {
            if case.has_unknown_outcome() {
                return None;
            }
            let (id, _) = granted(case).into_iter().find(|(id, _)| {
                let mut all = 2..case.store.revision();
                all.any(|revision| {
                    let claimed = case.records.iter().any(|record| {
                        let header = record.response.as_ref().and_then(Response::header);
                        header.is_some_and(|header| header.revision == revision)
                            && matches!(record.request, Request::DeleteRange(_) | Request::Txn(_))
                    });
                    let mut changes = case.store.changes(revision);
                    !claimed
                        && changes.all(|change| {
                            change.now.is_deletion()
                                && change.before.is_some_and(|was| was.lease == *id)
                        })
                })
            })?;
            for record in &mut case.records {
                match &mut record.response {
                    Some(Response::LeaseGrant(answer)) if answer.id == id => answer.ttl += 1_000,
                    Some(Response::LeaseKeepAlive(answer)) if answer.id == id && answer.ttl > 0 => {
                        answer.ttl += 1_000;
                    }
                    _ => {}
                }
            }
            case.records.retain(|record| !matches!(record.request, Request::LeaseTimeToLive(_)));
            Some(())
        },
    },
    Row {
        name: "J17 key outlives its lease",
        checker: "lease",
        alter: |case| {
            let (quiet, end) = (case.quiet_ns()?, case.quiet_end_ns()?);
            let key = Blob::from("held");
            let granted = LeaseGrantResponse { header: Some(header(case, 0)), id: 900, ttl: 5 };
            let grant = Request::LeaseGrant(LeaseGrantRequest { id: 900, ttl: 5 });
            add(case, quiet - 5, grant, Response::LeaseGrant(granted));
            let put = PutRequest { key: key.clone(), lease: 900, ..PutRequest::default() };
            let done = PutResponse { header: Some(header(case, 1)), prev_kv: None };
            add(case, quiet + 5, Request::Put(put), Response::Put(done));
            let revision = case.store.revision() + 1;
            let kv = KeyValue {
                key: key.clone(),
                create_revision: revision,
                mod_revision: revision,
                version: 1,
                lease: 900,
                ..KeyValue::default()
            };
            let range = RangeRequest { key, ..RangeRequest::default() };
            let header = Some(header(case, 1));
            let found = RangeResponse { header, kvs: vec![kv], count: 1, more: false };
            add(case, end, Request::Range(range), Response::Range(found));
            (!case.has_unknown_outcome()).then_some(())
        },
    },
    Row {
        name: "put with a revoked lease",
        checker: "lease",
        alter: |case| {
            let (lease, _) = revoked(case, false)?;
            put(case, lease)
        },
    },
    Row {
        name: "put with a lease whose revocation deleted keys",
        checker: "linearizability",
        alter: |case| {
            let (lease, _) = revoked(case, true)?;
            put(case, lease)
        },
    },
    Row {
        name: "put with a lease that was never granted",
        checker: "lease",
        alter: |case| {
            granted(case).first()?;
            put(case, 77_777)
        },
    },
    Row {
        name: "put rejected although its lease exists",
        checker: "lease",
        alter: |case| {
            let long = |(_, place): &(i64, usize)| match &case.records[*place].request {
                Request::LeaseGrant(grant) => grant.ttl > 3,
                _ => false,
            };
            let (lease, place) = granted(case).into_iter().find(long)?;
            let at = case.records[place].return_ns? + 1;
            let request = PutRequest { key: "k0".into(), lease, ..PutRequest::default() };
            add_rejected(case, at, Request::Put(request), "etcdserver: requested lease not found");
            Some(())
        },
    },
    Row {
        name: "revocation does not delete a key",
        checker: "linearizability",
        alter: |case| {
            let (lease, _) = revoked(case, true)?;
            let revoke = Request::LeaseRevoke(LeaseRequest { id: lease });
            let record = case
                .records
                .iter_mut()
                .find(|record| record.request == revoke && record.outcome == Outcome::Ok)?;
            let Some(Response::LeaseRevoke(answer)) = &mut record.response else { return None };
            answer.header.as_mut()?.revision -= 1;
            (!case.has_unknown_outcome()).then_some(())
        },
    },
    Row {
        name: "renewal after revocation",
        checker: "lease",
        alter: |case| {
            let (id, at) = revoked(case, false)?;
            let answer = LeaseKeepAliveResponse { header: None, id, ttl: 3 };
            let request = Request::LeaseKeepAlive(LeaseRequest { id });
            add(case, at + 1, request, Response::LeaseKeepAlive(answer));
            Some(())
        },
    },
    Row {
        name: "lease not found right after its grant",
        checker: "lease",
        alter: |case| {
            let long = |(_, place): &(i64, usize)| match &case.records[*place].request {
                Request::LeaseGrant(grant) => grant.ttl > 3,
                _ => false,
            };
            let (id, place) = granted(case).into_iter().find(long)?;
            let at = case.records[place].return_ns? + 1;
            let answer = LeaseKeepAliveResponse { header: None, id, ttl: 0 };
            let request = Request::LeaseKeepAlive(LeaseRequest { id });
            add(case, at, request, Response::LeaseKeepAlive(answer));
            Some(())
        },
    },
    Row {
        name: "lease overdue right after its grant",
        checker: "lease",
        alter: |case| {
            let (id, place) = *granted(case).first()?;
            let at = case.records[place].return_ns? + 1;
            let Some(Response::LeaseGrant(grant)) = &case.records[place].response else {
                return None;
            };
            let granted_ttl = Some(grant.ttl).filter(|ttl| *ttl > 3)?;
            let answer = LeaseTimeToLiveResponse { id, ttl: -1, granted_ttl, ..Default::default() };
            let request = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
            add(case, at, request, Response::LeaseTimeToLive(answer));
            Some(())
        },
    },
    Row {
        name: "renewal with a shorter TTL than granted",
        checker: "lease",
        alter: |case| {
            let (id, place) = *granted(case).first()?;
            let at = case.records[place].return_ns? + 1;
            let Some(Response::LeaseGrant(grant)) = &case.records[place].response else {
                return None;
            };
            let answer = LeaseKeepAliveResponse { header: None, id, ttl: grant.ttl - 1 };
            if answer.ttl < 1 {
                return None;
            }
            let request = Request::LeaseKeepAlive(LeaseRequest { id });
            add(case, at, request, Response::LeaseKeepAlive(answer));
            Some(())
        },
    },
    Row {
        name: "TTL response for another lease",
        checker: "lease",
        alter: |case| {
            case.time_left(|answer| answer.ttl >= 0)?.id += 1;
            Some(())
        },
    },
    Row {
        name: "TTL response with unrequested keys",
        checker: "lease",
        alter: |case| {
            let id = case.time_left(|answer| !answer.keys.is_empty())?.id;
            for record in &mut case.records {
                if let Request::LeaseTimeToLive(asked) = &mut record.request {
                    asked.keys &= asked.id != id;
                }
            }
            Some(())
        },
    },
    Row {
        name: "lease revoked twice",
        checker: "lease",
        alter: |case| {
            let (id, _) = revoked(case, false)?;
            let at = case.quiet_ns()?;
            let answer = LeaseRevokeResponse { header: Some(header(case, 0)) };
            let request = Request::LeaseRevoke(LeaseRequest { id });
            add(case, at, request, Response::LeaseRevoke(answer));
            (!case.has_unknown_outcome()).then_some(())
        },
    },
    Row {
        name: "lease granted twice",
        checker: "lease",
        alter: |case| {
            // A slow grant leaves time for the first lease to expire, which would make the second grant legal.
            let slow = |record: &Record| match (&record.request, record.return_ns) {
                (Request::LeaseGrant(request), Some(at)) => {
                    at - record.call_ns + 200_000_000 > request.ttl as u64 * 1_000_000_000
                }
                _ => true,
            };
            let granted = granted(case);
            let (_, place) = *granted.iter().find(|(_, place)| !slow(&case.records[*place]))?;
            let grant = case.records[place].clone();
            if case.store.revision() < 2 {
                return None;
            }
            add(case, grant.return_ns? + 1, grant.request, grant.response?);
            let last = case.records.last_mut()?;
            // Make both grants concurrent, so that no other operation falls between them.
            (last.call_ns, last.return_ns) = (grant.call_ns, grant.return_ns);
            Some(())
        },
    },
    Row {
        name: "grant with a shorter TTL than requested",
        checker: "lease",
        alter: |case| {
            let (_, place) = *granted(case).first()?;
            match &mut case.records[place].request {
                Request::LeaseGrant(request) => request.ttl += 10,
                _ => return None,
            }
            Some(())
        },
    },
    Row {
        name: "remaining TTL exceeds the granted TTL",
        checker: "lease",
        alter: |case| {
            let answer = case.time_left(|answer| answer.ttl >= 0)?;
            answer.ttl = answer.granted_ttl + 51;
            Some(())
        },
    },
    Row {
        name: "TTL response lists an unattached key",
        checker: "lease",
        alter: |case| {
            case.time_left(|answer| !answer.keys.is_empty())?.keys.push("nobody".into());
            Some(())
        },
    },
    Row {
        name: "lease list includes a lease that was never granted",
        checker: "lease",
        alter: |case| {
            let at = case.quiet_ns()?;
            granted(case).first()?;
            let leases = vec![LeaseStatus { id: 4_444 }];
            let answer = LeaseLeasesResponse { header: None, leases };
            let request = Request::LeaseLeases(LeaseLeasesRequest {});
            add(case, at, request, Response::LeaseLeases(answer));
            Some(())
        },
    },
    Row {
        name: "grant rejected although the id is free",
        checker: "lease",
        alter: |case| {
            let at = case.quiet_ns()?;
            let request = Request::LeaseGrant(LeaseGrantRequest { id: 4_444, ttl: 5 });
            add_rejected(case, at, request, "etcdserver: lease already exists");
            Some(())
        },
    },
    Row {
        name: "deletions of one revision split across responses",
        checker: "watch.atomic",
        alter: |case| {
            let (place, at) = case.pair()?;
            let response = case.response(place);
            if response.events[at].kind == EventType::Put {
                return None;
            }
            let mut first = response.clone();
            response.events.drain(..=at);
            first.events.truncate(at + 1);
            case.insert_response(place, first);
            Some(())
        },
    },
];
