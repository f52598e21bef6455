//! Generates lease operations: grant, put with a lease, keep-alive, revoke and queries. Some leases expire.

use mettle_checker::history::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRequest, LeaseTimeToLiveRequest, PutRequest,
    Request, Response,
};

use super::{Draw, build};

/// A lease id that is never granted, so puts that use it are rejected.
pub(crate) const NO_SUCH_LEASE: i64 = 0x7e57;

/// Number of leased keys that a client chooses from: the first ones in key order among those that it has seen.
const LEASED_KEYS: u64 = 4;

/// One in this many leases has a negative id, which the API allows.
const NEGATIVE_ONE_IN: i64 = 4;

/// A lane that keeps one lease alive, as an etcd session does. An early expiry shows only on a lease that is in use.
#[derive(Debug, Default)]
pub(super) struct Holder {
    lease: Option<i64>,
}

impl Holder {
    pub(super) fn hear(&mut self, response: &Response) {
        match response {
            Response::LeaseGrant(granted) => self.lease = Some(granted.id),
            Response::LeaseKeepAlive(renewed) if renewed.ttl == 0 => self.lease = None,
            _ => {}
        }
    }
}

impl Draw<'_> {
    /// Generates a holder's next request. Now and then it takes a new lease, and lets the old one expire.
    pub(super) fn hold(&mut self, holder: &Holder) -> Request {
        match (holder.lease, self.stream.below(25)) {
            (None, _) | (_, 0) => Request::LeaseGrant(self.new_lease()),
            (Some(id), 1..=3) => Request::Put(PutRequest { lease: id, ..self.plain_put() }),
            (Some(id), 4) => Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true }),
            (Some(id), _) => Request::LeaseKeepAlive(LeaseRequest { id }),
        }
    }

    pub(super) fn lease(&mut self) -> Request {
        let known = self.seen.leases();
        let number = self.stream.below(known.len().max(1) as u64) as usize;
        let draw = self.stream.below(20);
        let Some(&id) = known.get(number).filter(|_| draw > 4) else {
            return Request::LeaseGrant(self.grant(draw));
        };
        match draw {
            5..=7 => self.leased_key(),
            8..=11 => Request::Put(PutRequest { lease: id, ..self.plain_put() }),
            12..=15 => Request::LeaseKeepAlive(LeaseRequest { id }),
            16 => Request::LeaseRevoke(LeaseRequest { id }),
            17 | 18 => {
                Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: self.percent(70) })
            }
            _ => Request::LeaseLeases(LeaseLeasesRequest {}),
        }
    }

    /// Generates a read of a leased key, or a put that keeps its lease.
    fn leased_key(&mut self) -> Request {
        let place = self.stream.below(LEASED_KEYS);
        let key = self.seen.leased(place as usize).cloned().unwrap_or_else(|| self.key());
        if self.percent(50) {
            return Request::Range(build::get(key));
        }
        Request::Put(PutRequest { ignore_lease: true, ..build::put(key, self.values.next()) })
    }

    /// Picks one of this client's leases, or rarely a nonexistent one. Returns 0 if the client has no leases.
    pub(super) fn a_lease(&mut self) -> i64 {
        let known = self.seen.leases();
        let place = self.stream.below(known.len().max(1) as u64) as usize;
        match known.get(place) {
            Some(_) if self.percent(5) => NO_SUCH_LEASE,
            Some(lease) => *lease,
            None => 0,
        }
    }

    pub(super) fn new_lease(&mut self) -> LeaseGrantRequest {
        let id = 1 + self.stream.below(i64::MAX as u64) as i64;
        // Derive the sign from the id: a separate draw would shift all later draws.
        let id = if id % NEGATIVE_ONE_IN == 0 { -id } else { id };
        LeaseGrantRequest { id, ttl: 1 + self.stream.below(self.longest_ttl_s) as i64 }
    }

    /// Generates a lease grant, occasionally with a duplicate id or an excessive TTL.
    fn grant(&mut self, draw: u64) -> LeaseGrantRequest {
        let LeaseGrantRequest { id, ttl } = self.new_lease();
        match (draw, self.seen.leases().first(), self.percent(20)) {
            (0, Some(&taken), _) => LeaseGrantRequest { id: taken, ttl },
            (1, _, true) => LeaseGrantRequest { id, ttl: 9_000_000_001 },
            _ => LeaseGrantRequest { id, ttl },
        }
    }
}
