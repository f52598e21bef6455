//! What a member counts of itself, since it started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::NodeError;
use super::repairs::Repairs;
use crate::command::{Applied, ResponseOp, TxnResponse};
use crate::mvcc::{Event, EventKind};
use crate::times::Times;

/// Entries that take longer to apply are slow.
///
/// # Source
/// etcd `embed/config.go`, `DefaultWarningApplyDuration`.
const SLOW: Duration = Duration::from_millis(100);

/// How often something happened.
#[derive(Debug, Default)]
pub struct Count(AtomicU64);

impl Count {
    /// It happened so many times more.
    pub fn add(&self, times: u64) {
        self.0.fetch_add(times, Ordering::Relaxed);
    }

    /// How often so far.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// See the head of the file.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Another member led.
    pub leader_changes: Count,
    /// A heartbeat of this leader was more than an interval late.
    pub late_heartbeats: Count,
    /// A proposal got no answer from the log.
    pub proposals_failed: Count,
    /// Committed entries that came together were slow to apply.
    pub slow_applies: Count,
    /// No quorum confirmed a read in time.
    pub slow_reads: Count,
    /// A read was given up for another reason.
    pub failed_reads: Count,
    /// A key was put.
    pub puts: Count,
    /// A key was deleted.
    pub deletes: Count,
    /// A range was read.
    pub ranges: Count,
    /// A transaction did more than one thing.
    pub txns: Count,
    /// A lease was granted.
    pub leases_granted: Count,
    /// This member, as leader, renewed a lease.
    pub leases_renewed: Count,
    /// A lease was revoked, or ran out.
    pub leases_revoked: Count,
    /// `/health` said yes.
    pub healthy: Count,
    /// It said no.
    pub unhealthy: Count,
    /// A leader's snapshot was not whole, or of an unknown format.
    pub snapshots_refused: Count,
    /// Another member's state added up to something else after the same entry.
    pub digests_differed: Count,
    /// Damage to log and state, and how it was mended.
    pub repairs: Repairs,
    /// How long the log took to make a group of entries durable.
    pub log_syncs: Times,
    /// How long the state took to become durable.
    pub state_syncs: Times,
    /// How long defragmentations took.
    pub defragmentations: Times,
    /// How long it took to send the whole state to a client or a peer.
    pub snapshots: Times,
}

impl Metrics {
    /// Keys were put or deleted.
    pub(super) fn changed(&self, changes: &[Event]) {
        let puts = changes.iter().filter(|change| change.kind == EventKind::Put).count();
        self.puts.add(puts as u64);
        self.deletes.add((changes.len() - puts) as u64);
    }

    /// Committed entries were applied in so much time.
    pub(super) fn applied_within(&self, time: Duration) {
        self.slow_applies.add(u64::from(time > SLOW));
    }

    /// A command was applied, with this answer.
    pub(super) fn answered(&self, answer: &Applied) {
        match answer {
            Applied::Txn(done) => self.transacted(done),
            Applied::LeaseGrant(_) => self.leases_granted.add(1),
            Applied::LeaseRevoke(_) | Applied::LeaseExpire(true) => self.leases_revoked.add(1),
            _ => {}
        }
    }

    /// A transaction was done. What it compared does not count.
    pub(crate) fn transacted(&self, done: &TxnResponse) {
        let (ranges, changes) = parts(done);
        self.ranges.add(ranges);
        self.txns.add(u64::from(ranges + changes > 1));
    }

    /// A read was not confirmed.
    pub(super) fn read_failed(&self, error: NodeError) {
        let reads = if error == NodeError::Timeout { &self.slow_reads } else { &self.failed_reads };
        reads.add(1);
    }
}

/// How many ranges a transaction read, and how many operations of it were others.
fn parts(done: &TxnResponse) -> (u64, u64) {
    done.responses.iter().fold((0, 0), |(ranges, changes), part| match part {
        ResponseOp::Range(_) => (ranges + 1, changes),
        ResponseOp::Put(_) | ResponseOp::DeleteRange(_) => (ranges, changes + 1),
        ResponseOp::Txn(inner) => {
            let (more_ranges, more_changes) = parts(inner);
            (ranges + more_ranges, changes + more_changes)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_slow_and_what_fails_is_counted_apart() {
        let metrics = Metrics::default();
        for millis in [1, 100, 101] {
            metrics.applied_within(Duration::from_millis(millis));
        }
        for error in [NodeError::Timeout, NodeError::Timeout, NodeError::Stopped] {
            metrics.read_failed(error);
        }
        let counts = [&metrics.slow_applies, &metrics.slow_reads, &metrics.failed_reads];
        assert_eq!(counts.map(Count::get), [1, 2, 1]);
    }
}
