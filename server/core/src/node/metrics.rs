//! The node's counters and latency histograms, accumulated since the process started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::NodeError;
use super::integrity::repair_stats::Repairs;
use crate::command::{Applied, ResponseOp, TxnResponse};
use crate::histogram::Histogram;
use crate::mvcc::{Event, EventKind};

/// Threshold above which applying a batch counts as slow.
///
/// # Source
/// etcd `embed/config.go`, `DefaultWarningApplyDuration`.
const SLOW: Duration = Duration::from_millis(100);

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Increments the counter by `times`.
    pub fn add(&self, times: u64) {
        self.0.fetch_add(times, Ordering::Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The number of operations in progress.
#[derive(Debug, Default)]
pub struct InProgress(AtomicU64);

impl InProgress {
    /// Counts an operation until the result is dropped.
    pub(crate) fn enter(&self) -> impl Drop {
        struct Guard<'a>(&'a AtomicU64);
        impl Drop for Guard<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::Relaxed);
            }
        }
        self.0.fetch_add(1, Ordering::Relaxed);
        Guard(&self.0)
    }

    /// Returns the current number.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The node's metrics.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Leader changes seen.
    pub leader_changes: Counter,
    /// Heartbeats that this member, as leader, sent more than one interval late.
    pub late_heartbeats: Counter,
    /// Proposals that failed without a result, such as by timeout.
    pub proposals_failed: Counter,
    /// Batches of committed entries that were slow to apply.
    pub slow_applies: Counter,
    /// `ReadIndex` requests that timed out.
    pub slow_reads: Counter,
    /// `ReadIndex` requests that failed other than by timeout.
    pub failed_reads: Counter,
    /// Keys put.
    pub puts: Counter,
    /// Keys deleted.
    pub deletes: Counter,
    /// Range reads.
    pub ranges: Counter,
    /// Transactions with more than one operation.
    pub txns: Counter,
    /// Leases granted.
    pub leases_granted: Counter,
    /// Lease renewals served by this member as leader.
    pub leases_renewed: Counter,
    /// Leases revoked or expired.
    pub leases_revoked: Counter,
    /// Leases that expired.
    pub leases_expired: Counter,
    /// Watch events handed to client streams.
    pub events_sent: Counter,
    /// Proposals of this member that wait for their result.
    pub proposals_pending: InProgress,
    /// `Defragment` calls in progress.
    pub defragmenting: InProgress,
    /// Successful `/health` checks.
    pub healthy: Counter,
    /// Failed `/health` checks.
    pub unhealthy: Counter,
    /// Incoming snapshots rejected as incomplete, corrupt or of an unknown format.
    pub snapshots_refused: Counter,
    /// Published state digests that differed from this member's at the same index.
    pub digests_differed: Counter,
    /// Repairs of the WAL and the store, by method.
    pub repairs: Repairs,
    /// WAL fsync latency.
    pub log_syncs: Histogram,
    /// Store flush latency.
    pub state_syncs: Histogram,
    /// Defragmentation duration.
    pub defragmentations: Histogram,
    /// Time to send a snapshot to a client or a peer.
    pub snapshots: Histogram,
}

impl Metrics {
    /// Counts the puts and deletes in `changes`.
    pub(super) fn changed(&self, changes: &[Event]) {
        let puts = changes.iter().filter(|change| change.kind == EventKind::Put).count();
        self.puts.add(puts as u64);
        self.deletes.add((changes.len() - puts) as u64);
    }

    /// Counts a slow apply if a batch took longer than `SLOW`.
    pub(super) fn applied_within(&self, time: Duration) {
        self.slow_applies.add(u64::from(time > SLOW));
    }

    /// Updates the counters for the result of an applied command.
    pub(super) fn answered(&self, answer: &Applied) {
        match answer {
            Applied::Txn(done) => self.transacted(done),
            Applied::LeaseGrant(_) => self.leases_granted.add(1),
            Applied::LeaseRevoke(_) => self.leases_revoked.add(1),
            Applied::LeaseExpire(true) => {
                self.leases_revoked.add(1);
                self.leases_expired.add(1);
            }
            _ => {}
        }
    }

    /// Counts a transaction's operations, excluding its comparisons.
    pub fn transacted(&self, done: &TxnResponse) {
        let (ranges, changes) = parts(done);
        self.ranges.add(ranges);
        self.txns.add(u64::from(ranges + changes > 1));
    }

    /// Counts a failed `ReadIndex` request.
    pub(super) fn read_failed(&self, error: NodeError) {
        let reads = if error == NodeError::Timeout { &self.slow_reads } else { &self.failed_reads };
        reads.add(1);
    }
}

/// Returns the numbers of reads and of writes in a transaction, including nested ones.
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
    fn slow_and_failed_reads_are_counted_separately() {
        let metrics = Metrics::default();
        for millis in [1, 100, 101] {
            metrics.applied_within(Duration::from_millis(millis));
        }
        for error in [NodeError::Timeout, NodeError::Timeout, NodeError::Stopped] {
            metrics.read_failed(error);
        }
        let counts = [&metrics.slow_applies, &metrics.slow_reads, &metrics.failed_reads];
        assert_eq!(counts.map(Counter::get), [1, 2, 1]);
    }
}
