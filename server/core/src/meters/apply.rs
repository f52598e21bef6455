//! Measures the commands of a batch as they are applied.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Meters, Operation};
use crate::command::{Applied, Body, MemberChange, MemberChangeKind, Rejected};

/// Times consecutive commands with one clock reading each: a command begins when the previous one ends.
pub(crate) struct BatchTimer<'a> {
    meters: &'a Meters,
    last: Instant,
}

impl Meters {
    pub(crate) fn batch(&self) -> BatchTimer<'_> {
        BatchTimer { meters: self, last: self.now() }
    }

    pub(crate) fn count_put_bytes(&self, bytes: usize) {
        self.readings.put_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// As in etcd, only the leader counts a promotion, so that the sum over all members counts it once.
    fn count_promotion(&self, result: &Result<Applied, Rejected>) {
        if !self.is_leader.load(Ordering::Relaxed) {
            return;
        }
        if let Err(reason) = result {
            let mut failures = self.readings.promotion_failures.lock().expect("lock poisoned");
            *failures.entry(format!("etcdserver: {reason}")).or_default() += 1;
        } else {
            self.readings.promotions.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl BatchTimer<'_> {
    pub(crate) fn applied(&mut self, body: &Body, result: &Result<Applied, Rejected>) {
        let began = std::mem::replace(&mut self.last, self.meters.now());
        let readings = &self.meters.readings;
        // etcd does not count a compacted revision as a failure.
        let is_success = matches!(result, Ok(_) | Err(Rejected::Compacted));
        readings.applies.get(Operation::of(body), is_success).record(self.last - began);
        match body {
            Body::Compact(_) if result.is_ok() => self.meters.compaction_applied(began),
            Body::LeaseGrant(grant) if result.is_ok() => {
                readings.lease_ttls.record(Duration::from_secs(grant.ttl.unsigned_abs()));
            }
            Body::Member(MemberChange { kind: MemberChangeKind::Promote(_), .. }) => {
                self.meters.count_promotion(result);
            }
            _ => {}
        }
    }
}
