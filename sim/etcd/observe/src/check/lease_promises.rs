//! Checks that the replicated lease table would let any leader keep every lease for as long as was promised.
//!
//! A grant promises its TTL from the time at which a member first applies it, and a renewal from the time at which its
//! request arrived. An expiry ends a lease at once, and a checkpoint lets a new leader end it after the remaining TTL.
//! Neither may cut a promise short, whichever of the two comes first.

use std::collections::BTreeMap;

use mettle_checker::display::time;
use mettle_platform::hook::{RaftEvent, StorageEvent};
use mettle_scenarios::checks;
use mettle_scenarios::time::{MILLISECOND, SECOND};

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

#[derive(Debug, Default)]
struct LeasePromises {
    /// The end of the log of the epoch's first leader. Entries up to it may have been applied long ago.
    inherited: Option<u64>,
    /// The latest lease of each id.
    leases: BTreeMap<i64, Lease>,
}

#[derive(Debug, Default)]
struct Lease {
    /// The last entry that changed it. Each member reports that entry, and only the first counts.
    index: u64,
    /// A renewal from before this time may be for an earlier lease of the same id (ns).
    since_ns: u64,
    promised_ns: u64,
    /// Whether that entry is an expiry or a checkpoint, and the time at which it lets the lease end (ns).
    end: Option<(&'static str, u64)>,
}

fn after(from_ns: u64, seconds: i64) -> u64 {
    from_ns.saturating_add(seconds.max(0).unsigned_abs().saturating_mul(SECOND))
}

impl LeasePromises {
    /// Returns the lease that an entry changes, unless the entry was applied before.
    fn changed(&mut self, id: i64, index: u64, now_ns: u64) -> Option<&mut Lease> {
        self.inherited.filter(|inherited| index > *inherited)?;
        let lease = self.leases.entry(id).or_insert(Lease { since_ns: now_ns, ..Lease::default() });
        (index > lease.index).then(|| {
            lease.index = index;
            lease
        })
    }

    /// Returns the id of the lease that the event has changed.
    fn follow(&mut self, event: &StorageEvent<'_>, now_ns: u64) -> Option<i64> {
        match *event {
            StorageEvent::LeaseStored { index, id, granted, ttl, remaining } => {
                let lease = self.changed(id, index, now_ns)?;
                if granted == index {
                    (lease.since_ns, lease.promised_ns) = (now_ns, after(now_ns, ttl));
                }
                lease.end = (remaining > 0).then(|| ("checkpoint", after(now_ns, remaining)));
                Some(id)
            }
            StorageEvent::LeaseExpired { index, id } => {
                self.changed(id, index, now_ns)?.end = Some(("expiry", now_ns));
                Some(id)
            }
            StorageEvent::LeaseRenewed { id, ttl, requested_ns } if ttl > 0 => {
                let lease = self.leases.get_mut(&id).filter(|it| it.since_ns < requested_ns)?;
                lease.promised_ns = lease.promised_ns.max(after(requested_ns, ttl));
                Some(id)
            }
            _ => None,
        }
    }
}

register!(LeasePromises, Epoch, rank = 310);

impl Check for LeasePromises {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        if let Event::Raft(RaftEvent::Tick(own)) = event
            && own.leader == own.id
        {
            self.inherited.get_or_insert(own.last);
        }
        let Event::Storage(event) = event else { return None };
        let id = self.follow(event, at.now_ns)?;
        let Lease { index, promised_ns, end, .. } = self.leases[&id];
        at.cases.add(checks::LEASE_PROMISED, true);
        let (entry, end_ns) = end?;
        let is_early = promised_ns.saturating_sub(end_ns) > at.model.clock_gain_ns() + MILLISECOND;
        report_if(is_early, checks::LEASE_PROMISED, || {
            let (promised, end) = (time(promised_ns), time(end_ns));
            format!(
                "lease {id:x} is promised until {promised}, but the {entry} in entry {index} ends it at {end}"
            )
        })
    }

    fn reports_once(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use mettle_platform::hook::RaftState;

    use super::*;
    use crate::fixture::{FOLLOWS, Fixture};

    fn stored(index: u64, remaining: i64) -> StorageEvent<'static> {
        StorageEvent::LeaseStored { index, id: 1, granted: 10, ttl: 5, remaining }
    }

    /// Returns whether these events, each at its second, break a promise of a lease that was granted for 5 s.
    fn breaks(events: &[(u64, StorageEvent<'_>)]) -> bool {
        let mut run = Fixture::of::<LeasePromises>();
        run.raft(&[RaftEvent::Tick(RaftState { leader: 1, ..FOLLOWS })]);
        [(0, stored(10, 0))].iter().chain(events).any(|(second, event)| {
            run.now_ns = second * SECOND;
            run.check([Event::Storage(event)]) == [checks::LEASE_PROMISED]
        })
    }

    #[test]
    fn neither_an_expiry_nor_a_checkpoint_may_cut_a_promise_short() {
        let expired = StorageEvent::LeaseExpired { index: 20, id: 1 };
        let renewed = (3, StorageEvent::LeaseRenewed { id: 1, ttl: 5, requested_ns: 3 * SECOND });
        assert!(!breaks(&[(4, stored(10, 0)), (5, expired)]), "another member applies the grant");
        assert!(breaks(&[(4, expired)]) && breaks(&[renewed, (7, expired)]));
        assert!(breaks(&[(2, stored(11, 2))]) && breaks(&[(2, stored(11, 3)), renewed]));
        assert!(!breaks(&[(2, stored(11, 3)), (3, stored(12, 0)), renewed, (8, expired)]));
    }
}
