//! The workload of one client on an existing cluster. It uses only keys under the run's prefix, the client's own
//! leases, and revisions that the run itself wrote.

use std::sync::Arc;

use mettle_checker::history::{
    Blob, LeaseGrantRequest, LeaseRequest, Operand, Outcome, PutRequest, RangeRequest, Request,
    RequestOp, Response, TxnRequest,
};
use mettle_checker::model::Span;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::{Stream, Streams};

use super::{Shared, unique};
use crate::generator::build;

/// Seconds by which a lease's TTL exceeds the run. No lease expires during the run, and a leaked one does eventually.
const LEASE_MARGIN_S: u64 = 300;

/// The state that a client keeps between calls.
struct Workload<'a> {
    run: &'a Shared,
    number: u16,
    random: Stream,
    writes: u64,
    /// The key that the client read last, and its `mod_revision`.
    seen: Option<(Blob, i64)>,
    /// A lease whose grant was acknowledged.
    lease: Option<i64>,
}

/// Sends requests until the workload ends.
pub(super) async fn client(run: Arc<Shared>, number: u16) {
    let mut client = run.client(ClientNumber::traffic(number));
    let random = Streams::new(run.spec.seed).open("endpoints", number.into(), 0);
    let mut workload = Workload { run: &run, number, random, writes: 0, seen: None, lease: None };
    let traffic = &run.spec.traffic;
    while run.has_traffic() {
        let member =
            Member::first().later(workload.random.below(run.endpoints.into()), run.endpoints);
        let request = workload.next();
        let called = client.call(member, request.clone(), traffic.deadline_ns).await;
        match (&request, called.response()) {
            (_, Some(Response::Range(range))) => {
                workload.seen = range.kvs.last().map(|kv| (kv.key.clone(), kv.mod_revision));
            }
            (_, Some(Response::LeaseGrant(granted))) => workload.lease = Some(granted.id),
            (Request::LeaseRevoke(LeaseRequest { id }), Some(_)) => {
                run.leases().remove(id);
            }
            // The grant may have failed because the id belongs to another client, so never revoke it.
            (Request::LeaseGrant(grant), None) if called.outcome == Outcome::Fail => {
                run.leases().remove(&grant.id);
            }
            _ => {}
        }
        client.pause(workload.random.below(2 * traffic.pace_ns + 1)).await;
    }
}

impl Workload<'_> {
    fn next(&mut self) -> Request {
        let number = self.random.below(self.run.spec.traffic.keys);
        let key = Blob::from(format!("{}k{number}", self.run.prefix));
        match (self.random.below(20), self.seen.clone()) {
            (0..6, _) => Request::Put(self.put(key)),
            (6..8, _) => Request::Range(self.run.list()),
            (8, _) => Request::Range(RangeRequest { serializable: true, ..self.run.list() }),
            (9, Some((_, revision))) => {
                Request::Range(RangeRequest { revision, ..self.run.list() })
            }
            (10..13, seen) => {
                let (key, revision) = seen.unwrap_or((key, 0));
                self.compare_and_put(key, revision)
            }
            (13, _) => Request::DeleteRange(build::delete(Span::one(&key), true)),
            (14, _) => self.grant_or_revoke(),
            _ => Request::Range(build::get(key)),
        }
    }

    fn put(&mut self, key: Blob) -> PutRequest {
        self.writes += 1;
        let value = Blob::from(format!("{}.{}", self.number, self.writes));
        let lease = self.lease.filter(|_| self.random.below(3) == 0).unwrap_or(0);
        PutRequest { key, value, lease, prev_kv: true, ..PutRequest::default() }
    }

    fn compare_and_put(&mut self, key: Blob, revision: i64) -> Request {
        let compare = vec![build::equals(key.clone(), Operand::ModRevision(revision))];
        let success = vec![RequestOp::Put(self.put(key.clone()))];
        let failure = vec![RequestOp::Range(build::get(key))];
        Request::Txn(TxnRequest { compare, success, failure })
    }

    fn grant_or_revoke(&mut self) -> Request {
        if let Some(id) = self.lease.take() {
            return Request::LeaseRevoke(LeaseRequest { id });
        }
        // The client chooses the id, so that it can revoke a lease whose grant got no response.
        let id = (unique() >> 1 | 1) as i64;
        self.run.leases().insert(id);
        let ttl = (self.run.spec.duration_ns + self.run.spec.converge_ns) / SECOND + LEASE_MARGIN_S;
        Request::LeaseGrant(LeaseGrantRequest { id, ttl: ttl as i64 })
    }
}
