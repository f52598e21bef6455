//! What responses and replayed revisions show about a lease id, and when.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Outcome, PlainOp, Record, Request, Response};
use crate::model::{Refusal, Store};

pub(crate) const EXISTS: &str = "etcdserver: lease already exists";

/// A TTL in seconds, and the time before which the lease must not expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Promise {
    pub(super) ttl: i64,
    pub(super) until_ns: u64,
}

/// Returns the time until which a grant or renewal guarantees the lease: call time + TTL - tolerance.
pub(crate) fn promised(record: &Record, ttl: i64, tolerance_ns: u64) -> u64 {
    let whole = u64::try_from(ttl).unwrap_or(0).saturating_mul(1_000_000_000);
    record.call_ns.saturating_add(whole).saturating_sub(tolerance_ns)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaseEventKind {
    Grant(Promise),
    Renew(Promise),
    Revoke,
    /// A put used the lease, or a grant was refused.
    Present,
    /// A request did not find the lease.
    Absent,
    /// The lease got its first key, so it cannot end without a revision.
    Attach,
    /// The lease lost its last key.
    Detach,
    /// The lease ended, which deleted its keys.
    End,
}

/// A step in the timeline of a lease id. It happened within both a range of times and a range of slots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event {
    pub(super) kind: LeaseEventKind,
    /// The id of the record; `None` if the event follows from the order of writes.
    pub(super) record: Option<u64>,
    pub(super) from_ns: u64,
    pub(super) by_ns: u64,
    pub(super) low: i64,
    pub(super) high: i64,
}

impl Event {
    pub(super) fn at(revision: i64, kind: LeaseEventKind, from_ns: u64) -> Self {
        let slot = revision.saturating_mul(2);
        Event { kind, record: None, from_ns, by_ns: u64::MAX, low: slot, high: slot }
    }

    pub(super) fn revision(&self) -> i64 {
        self.low / 2
    }
}

/// Calls `found` with each lease id that `record` is evidence about.
pub(super) fn of_record(record: &Record, tolerance_ns: u64, mut found: impl FnMut(i64, Event)) {
    const ANYWHERE: (i64, i64) = (0, i64::MAX);
    let header = record.response.as_ref().and_then(Response::header);
    let write = header.map_or(0, |header| header.revision.saturating_mul(2));
    let gap = write | 1;
    let mut add = |id, kind, (low, high)| {
        let (from_ns, by_ns) = (record.call_ns, record.return_ns.unwrap_or(u64::MAX));
        found(id, Event { kind, record: Some(record.id), from_ns, by_ns, low, high });
    };
    // A lease whose TTL was not recorded is assumed not to expire.
    let promise = |ttl| Promise {
        ttl,
        until_ns: if ttl > 0 { promised(record, ttl, tolerance_ns) } else { u64::MAX },
    };
    match (&record.request, &record.response) {
        (Request::LeaseGrant(grant), _) if record.outcome == Outcome::Unknown => {
            add(grant.id, LeaseEventKind::Grant(promise(grant.ttl.max(1))), ANYWHERE);
        }
        (Request::LeaseRevoke(lease), _) if record.outcome != Outcome::Fail => {
            add(lease.id, LeaseEventKind::Revoke, (gap, gap));
        }
        _ if record.outcome == Outcome::Unknown => {}
        (_, Some(Response::LeaseGrant(lease))) => {
            add(lease.id, LeaseEventKind::Grant(promise(lease.ttl)), (gap, gap));
        }
        // The header is read before the renewal, on a member that may lag.
        (_, Some(Response::LeaseKeepAlive(lease))) if lease.ttl > 0 => {
            add(lease.id, LeaseEventKind::Renew(promise(lease.ttl)), (gap, i64::MAX));
        }
        (_, Some(Response::LeaseKeepAlive(lease))) => {
            add(lease.id, LeaseEventKind::Absent, (gap, i64::MAX));
        }
        (_, Some(Response::LeaseTimeToLive(lease))) if lease.is_missing() => {
            add(lease.id, LeaseEventKind::Absent, ANYWHERE);
        }
        (Request::Put(put), Some(Response::Put(_))) => {
            add(put.lease, LeaseEventKind::Present, (write, write));
        }
        (Request::Txn(txn), Some(Response::Txn(response))) => {
            for (op, _) in txn.answered_ops(response) {
                if let PlainOp::Put(put) = op {
                    add(put.lease, LeaseEventKind::Present, (write, write));
                }
            }
        }
        (Request::LeaseGrant(grant), Some(Response::Error(error))) if error.message == EXISTS => {
            add(grant.id, LeaseEventKind::Present, ANYWHERE);
        }
        (request, Some(Response::Error(error)))
            if error.message == Refusal::LeaseNotFound.text() =>
        {
            let mut ids = named(request);
            ids.dedup();
            if let [id] = ids[..] {
                add(id, LeaseEventKind::Absent, ANYWHERE);
            }
        }
        _ => {}
    }
}

/// Returns the ids of the leases that a request revokes or attaches keys to.
pub(crate) fn named(request: &Request) -> Vec<i64> {
    match request {
        Request::LeaseRevoke(lease) => vec![lease.id],
        _ => request.lease_puts().map(|put| put.lease).collect(),
    }
}

/// The indeterminate write that made a revision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Filled {
    /// The lease that it ended.
    pub(crate) ended: Option<i64>,
    /// The earliest call of such a request.
    pub(crate) call_ns: u64,
}

/// Returns, by lease id and newest first, the events of the revisions of `store` after `base`.
pub(super) fn of_order(
    store: &Store,
    base: i64,
    filled: &BTreeMap<i64, Filled>,
) -> BTreeMap<i64, Vec<Event>> {
    let mut events: BTreeMap<i64, Vec<Event>> = BTreeMap::new();
    let mut keys: BTreeMap<i64, i64> = BTreeMap::new();
    for revision in (base + 1..=store.revision()).rev() {
        let (mut gains, mut used) = (BTreeMap::<i64, i64>::new(), BTreeSet::new());
        let write = filled.get(&revision);
        for change in store.changes(revision) {
            let before = change.before.map_or(0, |version| version.lease);
            for (id, gain) in [(before, -1), (change.now.lease, 1)] {
                if id != 0 {
                    *gains.entry(id).or_default() += gain;
                }
            }
            used.extend(write.map(|_| change.now.lease));
        }
        for (id, gain) in gains {
            let count = keys.entry(id).or_insert_with(|| store.attached(id).len() as i64);
            let own = events.entry(id).or_default();
            let kind = match (*count - gain, *count) {
                (0, 1..) => Some(LeaseEventKind::Attach),
                (1.., 0) if write.is_some_and(|it| it.ended == Some(id)) => {
                    Some(LeaseEventKind::End)
                }
                (1.., 0) => Some(LeaseEventKind::Detach),
                _ => None,
            };
            let from_ns = write.filter(|_| used.contains(&id)).map_or(0, |it| it.call_ns);
            let kinds =
                kind.into_iter().chain(used.contains(&id).then_some(LeaseEventKind::Present));
            own.extend(kinds.map(|kind| Event::at(revision, kind, from_ns)));
            *count -= gain;
        }
    }
    events
}

/// When each revision after `base` can have been made. The last entry is for the first unobserved revision.
#[derive(Debug)]
pub(crate) struct Clock {
    pub(crate) base: i64,
    pub(crate) from_ns: Vec<u64>,
    pub(crate) by_ns: Vec<u64>,
}

impl Clock {
    fn index(&self, revision: i64) -> Option<usize> {
        usize::try_from(revision.saturating_sub(self.base + 1)).ok()
    }

    /// Returns the earliest time at which the store can have reached `revision`.
    pub(super) fn earliest(&self, revision: i64) -> u64 {
        self.index(revision).map_or(0, |index| self.from_ns[index.min(self.from_ns.len() - 1)])
    }

    /// Narrows the times of `event` to those of its slots.
    pub(super) fn narrow(&self, event: &mut Event) {
        event.from_ns = event.from_ns.max(self.earliest(event.revision()));
        let next = self.index(event.high.saturating_add(1) / 2);
        if let Some(by_ns) = next.and_then(|index| self.by_ns.get(index)) {
            event.by_ns = event.by_ns.min(*by_ns);
        }
    }

    /// Returns an event that lets a lease lose its keys in an unobserved revision.
    pub(super) fn unseen(&self) -> Event {
        Event::at(self.base + self.from_ns.len() as i64, LeaseEventKind::Detach, 0)
    }
}
