//! Generates lease operations: grant, put with a lease, keep-alive, revoke and queries. Some leases expire.

use mettle_checker::history::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRequest, LeaseTimeToLiveRequest, PutRequest,
    RangeRequest, Request,
};

use super::Draw;

/// A lease id that is never granted, so puts that use it are rejected.
pub(super) const NO_SUCH_LEASE: i64 = 0x7e57;

/// Maximum TTL of generated leases (s). Short enough that unrenewed leases expire during the run.
pub const LONGEST_TTL: u64 = 8;

/// Number of leased keys that a client chooses from: the first ones in key order among those that it has seen.
const LEASED_KEYS: u64 = 4;

/// One in this many leases has a negative id, which the API allows.
const NEGATIVE_ONE_IN: i64 = 4;

impl Draw<'_> {
    pub(super) fn lease(&mut self) -> Request {
        let known = self.seen.leases();
        let number = self.stream.below(known.len().max(1) as u64) as usize;
        let draw = self.stream.below(20);
        let Some(&id) = known.get(number).filter(|_| draw > 4) else {
            return Request::LeaseGrant(self.grant(draw));
        };
        match draw {
            5..=7 => self.leased_key(),
            8..=11 => {
                let put =
                    PutRequest { key: self.key(), value: self.values.next(), ..Default::default() };
                Request::Put(PutRequest { lease: id, ..put })
            }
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
        let key = match self.seen.leased(place as usize) {
            Some(key) => key.clone(),
            None => self.key(),
        };
        if self.percent(50) {
            return Request::Range(RangeRequest { key, ..RangeRequest::default() });
        }
        let value = self.values.next();
        Request::Put(PutRequest { key, value, ignore_lease: true, ..PutRequest::default() })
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

    /// Generates a lease grant, occasionally with a duplicate id or an excessive TTL.
    fn grant(&mut self, draw: u64) -> LeaseGrantRequest {
        let id = 1 + self.stream.below(i64::MAX as u64) as i64;
        // Derive the sign from the id: a separate draw would shift all later draws.
        let id = if id % NEGATIVE_ONE_IN == 0 { -id } else { id };
        let ttl = 1 + self.stream.below(LONGEST_TTL) as i64;
        match (draw, self.seen.leases().first(), self.percent(20)) {
            (0, Some(&taken), _) => LeaseGrantRequest { id: taken, ttl },
            (1, _, true) => LeaseGrantRequest { id, ttl: 9_000_000_001 },
            _ => LeaseGrantRequest { id, ttl },
        }
    }
}
