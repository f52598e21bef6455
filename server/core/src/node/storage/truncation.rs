//! Log truncation policy: when to truncate the Raft log, and up to which index.
//!
//! The store is flushed every `snapshot_count` entries or 16 MiB of log. The log can then be truncated, except for
//! entries that a peer is known to lack: that peer would need a snapshot, and could then not return the results of its
//! clients' writes. The last 32 MiB are always kept, because a follower does not know its peers' match indexes and may
//! become the next leader. A single-member cluster keeps 4 MiB.
//!
//! The log is capped at 128 MiB: one minute of 5000 writes a second with 256-byte values. A large snapshot takes longer
//! to transfer, and its receiver would immediately need another. So from the start of a snapshot until the receiver has
//! caught up, the log may grow to one eighth of the store's size.

use crate::consensus::types::Index;
use crate::limits::LOG_BYTES_MAX;
use crate::{planted, probe};

/// Log growth, in bytes, that triggers a flush of the store.
const FLUSH_BYTES: usize = 16 << 20;
/// Caps `FLUSH_BYTES` on an arbiter, whose flushes write no keys and whose memory is mostly its log.
const ARBITER_FLUSH_BYTES: usize = 2 << 20;
/// Maximum size of the log tail that is kept even if no peer is known to need it, in bytes.
const RETAINED_BYTES_MAX: usize = 32 << 20;
/// Replaces `RETAINED_BYTES_MAX` in a single-member cluster.
const SINGLE_MEMBER_BYTES_MAX: usize = 4 << 20;
/// While a snapshot's receiver catches up, the log may grow to the store's size divided by this.
const STORE_SIZE_DIVISOR: u64 = 8;

/// Decides when to flush the store and where to truncate the log.
pub(crate) struct TruncationPolicy {
    every: u64,
    spared: u64,
    flush_bytes_max: usize,
    /// The applied index of the last completed flush.
    durable: Index,
    /// Log size after the last truncation, in bytes.
    bytes: usize,
    /// Whether a flush is in progress.
    flushing: bool,
    /// Whether a WAL segment is corrupt, so that all segments covered by the flushed store must be removed.
    is_damaged: bool,
    /// Number of snapshots being sent.
    snapshots: usize,
    /// Size of the log tail that is kept even if no peer is known to need it, in bytes.
    spared_bytes: usize,
    /// Current limit on the log size, in bytes.
    bytes_max: usize,
}

impl TruncationPolicy {
    /// Creates the policy for a store that is durable up to index `durable`. It flushes after `every` entries, and keeps
    /// up to `spared` for lagging peers.
    pub(crate) fn new(
        every: u64,
        spared: u64,
        is_keyless: bool,
        durable: Index,
    ) -> TruncationPolicy {
        TruncationPolicy {
            every,
            spared,
            flush_bytes_max: if is_keyless { ARBITER_FLUSH_BYTES } else { FLUSH_BYTES },
            durable,
            bytes: 0,
            flushing: false,
            is_damaged: false,
            snapshots: 0,
            spared_bytes: RETAINED_BYTES_MAX,
            bytes_max: LOG_BYTES_MAX,
        }
    }

    /// Returns whether to start a flush, given the applied index and the log size. Returns `false` while one is in
    /// progress.
    pub(crate) fn is_due(&mut self, applied: Index, log_bytes: usize) -> bool {
        let is_long = applied.saturating_sub(self.durable) > self.every;
        let growth = crate::threshold!(FLUSH_BYTES, 8 << 10).min(self.flush_bytes_max);
        (is_long || log_bytes > self.bytes + growth) && self.begins_flush()
    }

    /// Marks a flush as started. Returns `false` if one is already in progress.
    pub(crate) fn begins_flush(&mut self) -> bool {
        !std::mem::replace(&mut self.flushing, true)
    }

    /// Returns an index up to which the store is known to be durable.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// Sets the cluster size, which determines how much of the log is always kept.
    pub(crate) fn set_cluster_size(&mut self, members: usize) {
        self.spared_bytes = if members > 1 {
            RETAINED_BYTES_MAX
        } else {
            crate::threshold!(SINGLE_MEMBER_BYTES_MAX, 1024)
        };
    }

    /// Records the start of a snapshot transfer, and raises the log size limit to suit a store of `state_bytes`.
    pub(crate) fn snapshot_begun(&mut self, state_bytes: u64) {
        self.snapshots += 1;
        self.bytes_max = self.bytes_max.max((state_bytes / STORE_SIZE_DIVISOR) as usize);
    }

    /// Records that a snapshot transfer has completed or failed.
    pub(crate) fn snapshot_ended(&mut self) {
        self.snapshots -= 1;
    }

    /// Records that a WAL segment is corrupt.
    pub(crate) fn damaged(&mut self) {
        self.is_damaged = true;
    }

    /// Returns whether a corrupt segment requires truncating the WAL up to the flushed index, and clears that flag.
    pub(crate) fn takes_damage(&mut self) -> bool {
        std::mem::take(&mut self.is_damaged)
    }

    /// Returns the last index to truncate after a flush up to `durable`. `held` is the lowest match index of the peers.
    /// `place_of_tail(n)` returns the index after which the log takes at most `n` bytes.
    pub(crate) fn truncation_index(
        &mut self,
        durable: Index,
        held: Index,
        place_of_tail: impl Fn(usize) -> Index,
    ) -> Index {
        self.flushing = false;
        self.durable = durable;
        let spared = durable.saturating_sub(self.spared).max(place_of_tail(self.spared_bytes));
        let spared = if planted!("wal_never_truncated") { 0 } else { spared };
        if held < spared {
            probe!("log kept for a follower");
        }
        let needs_more = place_of_tail(self.bytes_max)..place_of_tail(LOG_BYTES_MAX);
        if self.snapshots == 0 && !needs_more.contains(&held) {
            self.bytes_max = LOG_BYTES_MAX;
        }
        spared.min(held).max(place_of_tail(self.bytes_max)).min(durable)
    }

    /// Records the log size after a truncation attempt.
    pub(crate) fn done(&mut self, log_bytes: usize) {
        self.bytes = log_bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::{Entry, Payload};

    /// Returns a policy that always keeps `spared` entries and flushes every ten entries.
    fn cutting(spared: u64) -> TruncationPolicy {
        TruncationPolicy::new(10, spared, false, 4)
    }

    /// Returns `place_of_tail` for a log of `last` entries of 1 MiB each.
    fn mebibytes(last: Index) -> impl Fn(usize) -> Index {
        move |bytes_max| last.saturating_sub((bytes_max >> 20) as Index)
    }

    #[test]
    fn entries_are_kept_for_a_lagging_peer() {
        let mut cutting = cutting(3);
        let small = |_| 0;
        assert!(!cutting.is_due(14, 0));
        assert!(cutting.is_due(15, 0));
        assert!(!cutting.is_due(40, 0), "a flush is in progress");
        assert_eq!(cutting.truncation_index(40, Index::MAX, small), 37);
        assert!(!cutting.is_due(50, 0));
        assert!(cutting.is_due(51, 0));
        assert_eq!(cutting.truncation_index(51, 44, small), 44, "a peer still needs entry 45");
        assert!(!cutting.is_due(61, 0), "an untruncated log must not trigger a flush per entry");
        assert!(cutting.is_due(62, 0));
        assert_eq!(
            cutting.truncation_index(100_000, 44, small),
            44,
            "the log is below its size limit"
        );
    }

    #[test]
    fn a_minute_of_five_thousand_writes_a_second_is_kept() {
        let mut cutting = TruncationPolicy::new(10_000, u64::MAX, false, 0);
        // A key, a 256-byte value and the command overhead.
        let payload = Payload::Command(vec![0; 320].into());
        let bytes = Entry { term: 1, index: 1, payload }.held_bytes();
        let (away, now): (Index, Index) = (1_000, 1_000 + 60 * 5_000);
        let place_of_tail = |bytes_max| now.saturating_sub((bytes_max / bytes) as Index);
        assert_eq!(cutting.truncation_index(now, away, place_of_tail), away);
        let spared = now - cutting.truncation_index(now, Index::MAX, place_of_tail);
        assert!(spared > 10 * 5_000, "only {spared} entries are kept when no peer is known to lag");
    }

    #[test]
    fn the_log_outlasts_a_large_snapshot_within_a_part_of_the_state() {
        let mut cutting = cutting(3);
        cutting.snapshot_begun(8 << 30);
        assert_eq!(cutting.truncation_index(20, 10, mebibytes(20)), 10);
        assert_eq!(cutting.truncation_index(900, 10, mebibytes(900)), 10);
        cutting.snapshot_ended();
        assert_eq!(
            cutting.truncation_index(1000, 500, mebibytes(1000)),
            500,
            "the receiver is catching up"
        );
        assert_eq!(
            cutting.truncation_index(1100, 1050, mebibytes(1100)),
            1050,
            "the receiver has caught up"
        );
        assert_eq!(
            cutting.truncation_index(1500, 1050, mebibytes(1500)),
            1372,
            "the limit is 128 MiB again"
        );
        cutting.snapshot_begun(8 << 30);
        assert_eq!(
            cutting.truncation_index(3000, 1500, mebibytes(3000)),
            1976,
            "the raised limit is 1 GiB"
        );
    }

    #[test]
    fn large_entries_are_kept_by_their_bytes() {
        let mut cutting = cutting(5_000);
        assert!(!cutting.is_due(14, 15 << 20));
        assert!(cutting.is_due(14, 17 << 20));
        assert_eq!(cutting.truncation_index(17, Index::MAX, mebibytes(17)), 0);
        cutting.done(17 << 20);
        assert!(!cutting.is_due(27, 30 << 20));
        assert!(cutting.is_due(27, 34 << 20));
        assert_eq!(cutting.truncation_index(100, Index::MAX, mebibytes(100)), 68);
        assert_eq!(cutting.truncation_index(200, 80, mebibytes(200)), 80);
        assert_eq!(cutting.truncation_index(400, 80, mebibytes(400)), 272, "the limit is 128 MiB");
        cutting.set_cluster_size(1);
        assert_eq!(cutting.truncation_index(500, Index::MAX, mebibytes(500)), 496);
    }
}
