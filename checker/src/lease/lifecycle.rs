//! The records of one lease id, and the earliest times at which the lease may expire.

use super::collect::revision;
use super::prior_state::LeaseEnd;
use crate::history::{Outcome, Record, Request, Response};
use crate::lease_timeline::promised;

/// The records that refer to one lease id.
#[derive(Debug, Default)]
pub(crate) struct Lease<'a> {
    /// Acknowledged and indeterminate grants.
    pub(crate) grants: Vec<&'a Record>,
    /// Acknowledged and indeterminate revocations.
    pub(crate) revocations: Vec<&'a Record>,
    /// Acknowledged renewals, each with the returned TTL in seconds.
    pub(crate) renewals: Vec<(&'a Record, i64)>,
    /// The call time of the first indeterminate or in-flight renewal, which may take effect at any later time.
    pub(crate) lost_renewal: Option<u64>,
    /// Acknowledged puts with this lease, each with its revision.
    pub(crate) puts: Vec<(i64, &'a Record)>,
    /// Whether the id was already in use: a key had the lease when recording began, or an earlier lease had the id.
    pub(crate) old: bool,
    /// How the lease ended, if it has definitely ended.
    pub(crate) over: Option<LeaseEnd>,
}

impl<'a> Lease<'a> {
    /// Returns the only grant; `None` if there are several, or if the lease predates the recording.
    pub(crate) fn grant(&self) -> Option<&'a Record> {
        match &self.grants[..] {
            [one] if !self.old => Some(one),
            _ => None,
        }
    }

    /// Returns the only grant called before `record` returned; `None` if there are several or none.
    pub(crate) fn grant_for(&self, record: &Record) -> Option<&'a Record> {
        let mut grants = self.grants.iter().copied();
        let first = grants.next().filter(|_| !self.old)?;
        let called =
            |grant: &Record| record.return_ns.is_none_or(|returned| grant.call_ns <= returned);
        (called(first) && !grants.any(called)).then_some(first)
    }

    /// Returns how many separate leases (incarnations) may have used this id.
    pub(crate) fn lives(&self) -> usize {
        self.grants.len() + usize::from(self.old)
    }

    /// Starts a new incarnation after the lease ended, dropping the already checked records of the previous one.
    pub(super) fn begin_again(&mut self, over: LeaseEnd) {
        let news = |record: &Record| record.call_ns >= over.looked;
        self.puts.retain(|(_, put)| news(put));
        self.renewals.retain(|(renewal, _)| news(renewal));
        self.revocations.retain(|revocation| news(revocation));
        self.grants.retain(|grant| news(grant));
        self.old |= !self.grants.is_empty();
        self.over = Some(over);
    }

    /// Returns the first acknowledged revocation.
    pub(crate) fn revoked(&self) -> Option<&'a Record> {
        self.revocations.iter().copied().find(|record| record.outcome == Outcome::Ok)
    }

    /// Returns the successful renewal with the highest revision, among those that must belong to the first grant.
    pub(crate) fn newest_renewal(&self) -> Option<&'a Record> {
        let renewed = self.renewals.iter().filter(|(_, ttl)| *ttl > 0).map(|(record, _)| *record);
        renewed
            .filter(|record| self.grant_for(record).is_some())
            .max_by_key(|record| revision(record))
    }

    /// Returns the earliest legal expiry; `None` if the granted TTL was not recorded, so that no expiry is assumed.
    pub(crate) fn expires(&self, tolerance_ns: u64) -> Option<Expiry<'a>> {
        let mut latest = Expiry { at_ns: 0, since: None };
        if self.lives() > 1 {
            return Some(latest); // A renewal may belong to any incarnation, so it gives no bound.
        }
        let first = self.grants.first().filter(|_| self.grants.len() == 1);
        for (record, ttl) in first.map(|grant| (*grant, granted(grant))).into_iter().chain(
            self.renewals
                .iter()
                .copied()
                .filter(|(record, ttl)| record.outcome == Outcome::Ok && *ttl > 0),
        ) {
            if ttl <= 0 {
                return None;
            }
            latest = latest.later(Expiry::promised(record, ttl, tolerance_ns));
        }
        Some(latest)
    }

    /// Returns the earliest expiry of each incarnation, sorted by time because expiries are interchangeable.
    pub(super) fn expiries(&self, tolerance_ns: u64) -> Vec<Expiry<'a>> {
        if self.lives() <= 1 {
            return self.expires(tolerance_ns).into_iter().collect();
        }
        let mut all: Vec<Expiry<'a>> = Vec::new();
        if self.old {
            all.push(Expiry { at_ns: 0, since: None });
        }
        for grant in &self.grants {
            if granted(grant) > 0 {
                all.push(Expiry::promised(grant, granted(grant), tolerance_ns));
            }
        }
        // A renewal that returned before the second grant was called belongs to the first incarnation.
        if let (Some(first), [grant, second, ..]) = (all.first_mut(), &self.grants[..])
            && first.since.is_some_and(|since| since.id == grant.id)
        {
            let own = self.renewals.iter().filter(|(renewal, ttl)| {
                *ttl > 0 && renewal.return_ns.is_some_and(|at| at < second.call_ns)
            });
            for (renewal, ttl) in own {
                *first = first.later(Expiry::promised(renewal, *ttl, tolerance_ns));
            }
        }
        all.sort_by_key(|expiry| expiry.at_ns);
        all
    }
}

/// The earliest time at which a lease may expire.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry<'a> {
    pub(crate) at_ns: u64,
    /// The grant or renewal that determines `at_ns`; `None` if the lease may expire at any time.
    pub(crate) since: Option<&'a Record>,
}

impl<'a> Expiry<'a> {
    fn promised(record: &'a Record, ttl: i64, tolerance_ns: u64) -> Self {
        Expiry { at_ns: promised(record, ttl, tolerance_ns), since: Some(record) }
    }

    /// Returns the later expiry, or `self` on a tie.
    fn later(self, other: Self) -> Self {
        if other.at_ns > self.at_ns { other } else { self }
    }
}

/// Returns a lower bound on the granted TTL in seconds; 0 if the TTL was not recorded.
pub(crate) fn granted(grant: &Record) -> i64 {
    match (&grant.request, &grant.response) {
        (_, Some(Response::LeaseGrant(answer))) => answer.ttl,
        (Request::LeaseGrant(request), _) => request.ttl.max(1),
        _ => 0,
    }
}
