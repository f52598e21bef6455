//! Generates lease grants, renewals, revocations and expiries.

use std::collections::BTreeMap;

use mettle_checker::history::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, Record, Request, Response,
};

use super::World;

/// The length of a tick in histories with leases. Long ticks let leases expire within a short history.
pub(crate) const TICK_NS: u64 = 20_000_000;
const SECOND: u64 = 1_000_000_000 / TICK_NS;

const NOT_FOUND: &str = "etcdserver: requested lease not found";

/// A live lease.
struct LiveLease {
    ttl: i64,
    /// The tick of its grant or last renewal.
    since: u64,
    /// The tick at which it expires, unless it is renewed.
    until: u64,
}

/// The lease state of the generator.
#[derive(Default)]
pub(crate) struct Leases {
    alive: BTreeMap<i64, LiveLease>,
    /// The last lease id that was requested.
    last: i64,
}

impl Leases {
    /// Returns whether a put with `lease` must be rejected.
    pub(super) fn refuses(&self, lease: i64) -> bool {
        lease != 0 && !self.alive.contains_key(&lease)
    }
}

impl World {
    /// Picks the lease for a put: none, a live one or, if `any` is set, possibly one that does not exist.
    pub(super) fn lease(&mut self, any: bool) -> i64 {
        if self.shape.leases == 0 || self.dice.chance(50) {
            return 0;
        }
        if any && self.dice.chance(30) {
            return self.number();
        }
        let alive: Vec<i64> = self.leases.alive.keys().copied().collect();
        match alive.len() {
            0 => 0,
            count => alive[self.dice.below(count as u64) as usize],
        }
    }

    fn number(&mut self) -> i64 {
        1 + self.dice.below(self.leases.last as u64 + 1) as i64
    }

    /// Generates a random lease request.
    pub(super) fn lease_request(&mut self) -> Request {
        let more = self.leases.last < self.shape.leases as i64;
        match self.dice.below(if self.shape.renewals { 8 } else { 5 }) {
            0..3 if more => {
                self.leases.last += 1;
                let ttl = 1 + self.dice.below(5) as i64;
                Request::LeaseGrant(LeaseGrantRequest { id: self.leases.last, ttl })
            }
            3 => {
                // Granting the id of a live lease must fail. The ids of ended leases are never reused.
                let alive = self.leases.alive.keys().next().copied();
                let id = alive.unwrap_or(0);
                match id {
                    0 => Request::LeaseRevoke(LeaseRequest { id: self.number() }),
                    id => Request::LeaseGrant(LeaseGrantRequest { id, ttl: 3 }),
                }
            }
            0..5 => Request::LeaseRevoke(LeaseRequest { id: self.number() }),
            5 => Request::LeaseKeepAlive(LeaseRequest { id: self.number() }),
            6 => {
                let keys = self.dice.chance(50);
                Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: self.number(), keys })
            }
            _ => Request::LeaseLeases(LeaseLeasesRequest {}),
        }
    }

    /// Expires every lease that is due by `now`.
    pub(super) fn expire(&mut self, now: u64) {
        while let Some((until, id)) =
            self.leases.alive.iter().map(|(id, state)| (state.until, *id)).min()
            && until <= now
        {
            self.leases.alive.remove(&id);
            let ended = self.store.execute(&Request::LeaseRevoke(LeaseRequest { id }));
            assert!(ended.is_ok(), "the model store never rejects a revocation");
            self.note(until);
        }
    }

    fn live(&mut self, ttl: i64, at: u64) -> LiveLease {
        let until = at + ttl as u64 * SECOND + self.dice.below(40);
        LiveLease { ttl, since: at, until }
    }

    /// Applies a lease request, or rejects a put with a missing lease. Returns `None` for any other request.
    pub(super) fn apply_lease(
        &mut self,
        request: &Request,
        at: u64,
    ) -> Option<Result<Response, &'static str>> {
        Some(match request {
            Request::LeaseGrant(grant) if self.leases.alive.contains_key(&grant.id) => {
                Err("etcdserver: lease already exists")
            }
            Request::LeaseGrant(grant) => {
                let state = self.live(grant.ttl, at);
                self.leases.alive.insert(grant.id, state);
                let header = Some(self.header());
                let (id, ttl) = (grant.id, grant.ttl);
                Ok(Response::LeaseGrant(LeaseGrantResponse { header, id, ttl }))
            }
            Request::LeaseRevoke(lease) => {
                if self.leases.alive.remove(&lease.id).is_none() {
                    return Some(Err(NOT_FOUND));
                }
                let _ = self.store.execute(request);
                self.note(at);
                let header = Some(self.header());
                Ok(Response::LeaseRevoke(LeaseRevokeResponse { header }))
            }
            Request::LeaseKeepAlive(lease) => {
                let ttl = self.leases.alive.get(&lease.id).map_or(0, |state| state.ttl);
                if ttl > 0 {
                    let state = self.live(ttl, at);
                    self.leases.alive.insert(lease.id, state);
                }
                let (header, id) = (Some(self.header()), lease.id);
                Ok(Response::LeaseKeepAlive(LeaseKeepAliveResponse { header, id, ttl }))
            }
            Request::LeaseTimeToLive(query) => {
                let mut answer = LeaseTimeToLiveResponse {
                    header: Some(self.header()),
                    id: query.id,
                    ttl: -1,
                    ..LeaseTimeToLiveResponse::default()
                };
                if let Some(state) = self.leases.alive.get(&query.id) {
                    let end = state.since + state.ttl as u64 * SECOND;
                    answer.ttl = (end.saturating_sub(at) / SECOND) as i64;
                    answer.granted_ttl = state.ttl;
                    if query.keys {
                        answer.keys = self.store.attached(query.id);
                    }
                }
                Ok(Response::LeaseTimeToLive(answer))
            }
            Request::LeaseLeases(_) => {
                let leases = self.leases.alive.keys().map(|id| LeaseStatus { id: *id }).collect();
                let header = Some(self.header());
                Ok(Response::LeaseLeases(LeaseLeasesResponse { header, leases }))
            }
            Request::Put(put) if self.leases.refuses(put.lease) => Err(NOT_FOUND),
            _ => return None,
        })
    }
}

/// Converts the timestamps from ticks to nanoseconds.
pub(super) fn stretch(records: &mut [Record]) {
    for record in records {
        record.call_ns *= TICK_NS;
        record.return_ns = record.return_ns.map(|at| at * TICK_NS);
    }
}
