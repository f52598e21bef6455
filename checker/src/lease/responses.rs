//! Checks individual lease responses against the recorded grants, renewals and revocations.

use std::fmt::Write as _;

use super::check::Check;
use super::describe::{asked, at};
use super::lifecycle::{Lease, granted};
use super::violation::{Checked, wrong};
use crate::display;
use crate::history::{
    LeaseKeepAliveResponse, LeaseTimeToLiveResponse, Outcome, Record, Request, Response,
};
use crate::lease_timeline::{EXISTS, named};

pub(crate) const NOT_FOUND: &str = "etcdserver: requested lease not found";

impl Check<'_, '_> {
    /// Checks the response of one record.
    pub(super) fn record(&self, record: &Record) -> Checked {
        match (&record.request, &record.response) {
            (Request::LeaseGrant(request), Some(Response::LeaseGrant(answer))) => {
                let other = request.id != 0 && request.id != answer.id;
                let short = answer.ttl != 0 && answer.ttl < request.ttl;
                if other || short || answer.id == 0 {
                    let why = if other {
                        "the id differs from the requested one"
                    } else if short {
                        "the TTL is shorter than requested"
                    } else {
                        "the lease id is missing"
                    };
                    let what = format!(
                        "{} {} with lease {} for {} s: {why}",
                        display::describe(record),
                        at(record),
                        answer.id,
                        answer.ttl
                    );
                    return wrong(what, &[record]);
                }
                Ok(())
            }
            (Request::LeaseKeepAlive(request), Some(Response::LeaseKeepAlive(answer))) => {
                about(request.id, answer.id, record)?;
                if answer.ttl <= 0 {
                    return self.absent(request.id, record);
                }
                self.renewed(record, answer)
            }
            (Request::LeaseTimeToLive(request), Some(Response::LeaseTimeToLive(answer))) => {
                about(request.id, answer.id, record)?;
                if answer.is_missing() {
                    return self.absent(request.id, record);
                }
                if answer.ttl < 0 && !self.may_have_expired(request.id, record) {
                    let what =
                        format!("{}, {}, found the lease overdue", asked(record), at(record));
                    return self.was_there(what, request.id, record);
                }
                if !request.keys && !answer.keys.is_empty() {
                    let what = format!(
                        "{}, {}, lists keys although they were not requested",
                        display::describe(record),
                        at(record)
                    );
                    return wrong(what, &[record]);
                }
                self.left(record, answer)
            }
            (_, Some(Response::LeaseLeases(answer))) => {
                for lease in &answer.leases {
                    self.known(lease.id, record)?;
                }
                Ok(())
            }
            (request, Some(Response::Error(error))) if record.outcome == Outcome::Fail => {
                match (&error.message[..], request) {
                    (NOT_FOUND, _) => self.refused(record),
                    (EXISTS, Request::LeaseGrant(request)) => self.exists(request.id, record),
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    /// Checks that a renewal resets the lease to its full granted TTL.
    ///
    /// # Source
    /// etcd `lease/lessor.go`, `Renew`.
    fn renewed(&self, record: &Record, answer: &LeaseKeepAliveResponse) -> Checked {
        let lease = self.leases.all.get(&answer.id);
        let Some(grant) = lease.and_then(|lease| lease.grant_for(record)) else { return Ok(()) };
        let given = granted(grant);
        if grant.outcome != Outcome::Ok || given <= 0 || answer.ttl == given {
            return Ok(());
        }
        let what = format!(
            "{} {} with a TTL of {} s, but {} granted {given} s",
            display::describe(record),
            at(record),
            answer.ttl,
            asked(grant)
        );
        wrong(what, &[record, grant])
    }

    /// Checks a response that reports a lease as missing: the lease must be absent at some point during the call.
    fn absent(&self, id: i64, record: &Record) -> Checked {
        if self.may_be_absent(id, record) {
            return Ok(());
        }
        let what = format!("{}, {}, did not find the lease", asked(record), at(record));
        self.was_there(what, id, record)
    }

    /// Reports a response that did not find a lease although the lease cannot have ended by then.
    fn was_there(&self, mut what: String, id: i64, record: &Record) -> Checked {
        let mut evidence = vec![record];
        if let Some(lease) = self.leases.all.get(&id) {
            let (life, told) = lease.life(self.tolerance_ns);
            what += ", but the lease cannot have ended by then: ";
            what += &life;
            evidence.extend(told);
            if let Some(later) = self.alive_after(lease, record) {
                what += "; a later operation shows that it still existed: ";
                let when = display::relative(later, record);
                let _ = write!(what, "{}, {when}", display::describe(later));
                evidence.push(later);
            }
        }
        evidence.dedup_by_key(|record| record.id);
        wrong(what, &evidence)
    }

    fn may_be_absent(&self, id: i64, record: &Record) -> bool {
        let Some((lease, _)) = self.only_grant(id, record) else { return true };
        let is_revoked = lease.revocations.iter().any(|end| Some(end.call_ns) <= record.return_ns);
        self.alive_after(lease, record).is_none()
            && (is_revoked || self.may_have_expired(id, record))
    }

    /// Returns a lease and its grant, if exactly one can have affected `record`, and that was acknowledged before it.
    fn only_grant(&self, id: i64, record: &Record) -> Option<(&Lease<'_>, &Record)> {
        let lease = self.leases.all.get(&id).filter(|lease| !lease.old)?;
        let mut grants =
            lease.grants.iter().copied().filter(|grant| Some(grant.call_ns) <= record.return_ns);
        let (Some(grant), None) = (grants.next(), grants.next()) else { return None };
        (grant.outcome == Outcome::Ok && grant.return_ns < Some(record.call_ns))
            .then_some((lease, grant))
    }

    /// Returns whether a lease's time may have run out by the time that `record` returned.
    fn may_have_expired(&self, id: i64, record: &Record) -> bool {
        let Some((lease, grant)) = self.only_grant(id, record) else { return true };
        let renewals = lease.renewals.iter().copied().filter(|(renewal, _)| {
            Some(renewal.call_ns) <= record.return_ns && lease.grant_for(renewal).is_some()
        });
        let alone = Lease { grants: vec![grant], renewals: renewals.collect(), ..Lease::default() };
        alone
            .expires(self.tolerance_ns)
            .is_some_and(|expiry| Some(expiry.at_ns) <= record.return_ns)
    }

    /// Returns a record called after `record` returned that proves the same lease still existed.
    fn alive_after<'a>(&self, lease: &Lease<'a>, record: &Record) -> Option<&'a Record> {
        let later = |other: &&Record| {
            self.leases.has_settled(other)
                && Some(other.call_ns) > record.return_ns
                && lease.grant_for(other).is_some()
        };
        let mut puts = lease.puts.iter().map(|(_, put)| *put);
        let renewed = lease.renewals.iter().filter(|(_, ttl)| *ttl > 0);
        let mut renewed = renewed.map(|(renewal, _)| *renewal);
        let put = puts.find(later);
        put.or_else(|| renewed.find(later)).or_else(|| lease.revoked().filter(later))
    }

    /// Checks a "lease not found" error: at least one lease in the request must possibly have been absent.
    fn refused(&self, record: &Record) -> Checked {
        let asked_for = named(&record.request);
        if asked_for.iter().any(|id| self.may_be_absent(*id, record)) {
            return Ok(());
        }
        let what = format!("{}, {}, was rejected with \"{NOT_FOUND}\"", asked(record), at(record));
        self.was_there(what, asked_for.first().copied().unwrap_or(0), record)
    }

    /// Checks a "lease already exists" error: an earlier grant must have used the same id.
    fn exists(&self, id: i64, record: &Record) -> Checked {
        let lease = self.leases.all.get(&id);
        let other = lease.is_some_and(|lease| {
            lease.old || lease.grants.iter().any(|grant| Some(grant.call_ns) <= record.return_ns)
        });
        let over = lease.and_then(|lease| {
            let grants = lease.grants.iter();
            let called = grants.filter(|grant| Some(grant.call_ns) <= record.return_ns).count();
            lease.revoked().filter(|_| called == 1 && !lease.old)
        });
        let over = over.filter(|end| end.return_ns < Some(record.call_ns));
        // If the lease expired, accept the error without comparing it with the expiry time.
        let expired = self.leases.before.over.get(&id).is_some_and(|over| over.by.is_some());
        let other = other || expired || self.leases.may_inherit();
        if other && over.is_none() {
            return Ok(());
        }
        let mut evidence = vec![record];
        let why = match over {
            Some(end) => {
                evidence.push(end);
                format!(
                    "{} had already ended it ({})",
                    display::describe(end),
                    display::relative(end, record)
                )
            }
            None => "no client had requested a lease with that id by then".to_owned(),
        };
        let what = format!(
            "{}, {}, was rejected with \"{EXISTS}\", but the lease did not exist at any point \
             during the call: {why}",
            asked(record),
            at(record)
        );
        wrong(what, &evidence)
    }

    /// Checks that a listed lease was granted.
    fn known(&self, id: i64, record: &Record) -> Checked {
        let lease = self.leases.all.get(&id);
        let granted = lease.is_some_and(|lease| {
            lease.old || lease.grants.iter().any(|grant| Some(grant.call_ns) <= record.return_ns)
        });
        let granted = granted || self.leases.before.over.contains_key(&id);
        // An indeterminate grant with a server-chosen id may have created any lease.
        let nameless = self.leases.nameless.is_some_and(|at| Some(at) <= record.return_ns);
        if granted || !self.leases.granted || nameless {
            return Ok(());
        }
        let what = format!(
            "{}, {}, includes lease {id}, which no client had requested or been granted by then",
            display::describe(record),
            at(record)
        );
        wrong(what, &[record])
    }

    /// Checks a TTL query. The remaining TTL must not exceed the granted TTL plus the extension that a new leader
    /// adds (observed with etcd 3.4.23), and every listed key must have been put with the lease.
    fn left(&self, record: &Record, answer: &LeaseTimeToLiveResponse) -> Checked {
        let before = self.leases.before;
        let over = before.over.get(&answer.id);
        let lease = self.leases.all.get(&answer.id);
        let grants = lease.into_iter().flat_map(|lease| lease.grants.iter().copied());
        let grants = grants.filter(|grant| Some(grant.call_ns) <= record.return_ns);
        // The TTL of each grant, or 0 if it is unknown.
        let given = grants.clone().map(|grant| match grant.outcome {
            Outcome::Ok => granted(grant),
            _ => 0,
        });
        let mut given = given.chain(over.map(|over| over.granted)).peekable();
        let known = given.peek().is_some() && !before.old.contains(&answer.id);
        let other = known && given.all(|given| given != 0 && given != answer.granted_ttl);
        if answer.ttl > answer.granted_ttl + before.extension_s || other {
            let grant = grants.clone().next();
            let given = over.map_or_else(|| grant.map_or(0, granted), |over| over.granted);
            let what = format!(
                "{} {} with a remaining TTL of {} s and a granted TTL of {} s",
                display::describe(record),
                at(record),
                answer.ttl,
                answer.granted_ttl
            );
            return match grant {
                Some(grant) => {
                    let what = format!("{what}, but {} granted {given} s", asked(grant));
                    wrong(what, &[record, grant])
                }
                None => wrong(what + ": more than the lease was granted", &[record]),
            };
        }
        // The checker does not retain the keys of an ended lease, so it cannot check them.
        let mut keys = answer.keys.iter().filter(|_| over.is_none());
        match keys.find(|key| !self.leases.ever_attached(answer.id, key)) {
            Some(key) => {
                let what = format!(
                    "{}, {}, lists key {} as attached, but no client put that key with \
                     lease {}",
                    display::describe(record),
                    at(record),
                    display::short(key),
                    answer.id
                );
                wrong(what, &[record])
            }
            None => Ok(()),
        }
    }
}

/// Checks that a response carries the requested lease id.
fn about(wanted: i64, told: i64, record: &Record) -> Checked {
    if wanted == told {
        return Ok(());
    }
    let what =
        format!("{}, {}, reports on lease {told} instead", display::describe(record), at(record));
    wrong(what, &[record])
}
