//! Checks that a lease expires if no client renews it during a long fault-free period.

use super::collect::Leases;
use super::lifecycle::{Lease, granted};
use super::violation::{Checked, wrong};
use crate::display;
use crate::history::{KeyValue, Outcome, Record, Request, Response, is_local};

const SECOND_NS: u64 = 1_000_000_000;

/// How long after its TTL a lease may take to expire. Etcd guarantees no limit: an election restarts the TTL, and
/// the server scans for expired leases twice a second and revokes them in batches.
const GRACE_NS: u64 = 10 * SECOND_NS;

/// Checks that no read returns a lease's key after a fault-free period longer than the TTL plus `GRACE_NS`.
pub(super) fn live<'a>(
    records: impl Iterator<Item = &'a Record> + Clone,
    leases: &Leases<'_>,
    tolerance_ns: u64,
) -> Checked {
    let quiet = records.clone().filter(|record| {
        matches!(record.request, Request::Quiesced(_)) && record.outcome == Outcome::Ok
    });
    for quiet in quiet {
        for record in records.clone().filter(|record| Some(record.call_ns) >= quiet.return_ns) {
            if record.outcome != Outcome::Ok || is_local(&record.request) {
                continue;
            }
            for kv in shown(record).iter().filter(|_| leases.has_settled(record)) {
                let lease = leases.all.get(&kv.lease).filter(|_| kv.lease != 0);
                if lease.is_some_and(|lease| has_unknown_deadline(lease, quiet)) {
                    leases.excused.borrow_mut().insert(kv.lease);
                    continue;
                }
                let Some(lease) = lease.filter(|lease| over(lease, quiet)) else { continue };
                let since_quiet = quiet.return_ns..=record.return_ns;
                if lease.grants.iter().any(|grant| since_quiet.contains(&Some(grant.call_ns))) {
                    continue;
                }
                let (life, told) = lease.life(tolerance_ns);
                let waited = quiet.return_ns.unwrap_or(0) - quiet.call_ns;
                let what = format!(
                    "{} returned key {} with lease {}, which should have expired: {life}; from {} there \
                     were no faults for {}, and the {} began {} after that",
                    display::describe(record),
                    display::short(&kv.key),
                    kv.lease,
                    display::time(quiet.call_ns),
                    display::duration(waited),
                    display::noun(record),
                    display::duration(record.call_ns - quiet.return_ns.unwrap_or(0)),
                );
                let evidence = std::iter::once(record).chain(told).chain([quiet]);
                return wrong(what, &evidence.collect::<Vec<_>>());
            }
        }
    }
    Ok(())
}

/// Returns whether a grant or renewal may have taken effect at an unknown time before the end of a quiet period.
fn has_unknown_deadline(lease: &Lease<'_>, quiet: &Record) -> bool {
    let lost = lease.grants.iter().filter(|grant| grant.outcome != Outcome::Ok);
    let mut lost = lost.map(|grant| grant.call_ns).chain(lease.lost_renewal);
    lease.old
        || lease.grants.is_empty() && lease.renewals.is_empty()
        || lost.any(|call_ns| Some(call_ns) < quiet.return_ns)
}

/// Returns whether a lease must have expired by the end of a quiet period.
fn over(lease: &Lease<'_>, quiet: &Record) -> bool {
    let Some(until) = quiet.return_ns else { return false };
    let waited = until.saturating_sub(quiet.call_ns);
    let given = lease.grants.iter().map(|grant| (*grant, granted(grant)));
    // A renewal called after the period cannot have kept the lease alive.
    let renewed = lease.renewals.iter().copied().filter(|(_, ttl)| *ttl > 0);
    let mut all = given.chain(renewed).filter(|(record, _)| record.call_ns < until).peekable();
    all.peek().is_some()
        && all.all(|(record, ttl)| {
            let known = record.outcome == Outcome::Ok && record.return_ns <= Some(quiet.call_ns);
            let whole = u64::try_from(ttl).map_or(0, |ttl| ttl.saturating_mul(SECOND_NS));
            known && whole != 0 && whole.saturating_add(GRACE_NS) <= waited
        })
}

fn shown(record: &Record) -> &[KeyValue] {
    match (&record.request, &record.response) {
        (Request::Range(request), Some(Response::Range(range))) if request.revision <= 0 => {
            &range.kvs
        }
        _ => &[],
    }
}
