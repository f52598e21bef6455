//! Merges queued appends into one WAL batch.
//!
//! A leader's appends have one entry each, whereas a follower receives many per message. Any WAL batch may start a new
//! segment, which costs extra fsyncs, so appends that are queued together are written together.

use crate::consensus::types::{AppendBatch, Entry};

/// The batch merged so far. It carries the token of its last append.
pub(crate) struct BatchMerger {
    bytes_max: usize,
    batch: Option<AppendBatch>,
    bytes: usize,
}

impl BatchMerger {
    /// Creates a merger whose batches hold up to `bytes_max` bytes of entries.
    pub(crate) fn new(bytes_max: usize) -> BatchMerger {
        BatchMerger { bytes_max, batch: None, bytes: 0 }
    }

    /// Adds `next`. If it cannot be merged, returns the previous batch and starts a new one.
    pub(crate) fn add(&mut self, next: AppendBatch) -> Option<AppendBatch> {
        let bytes: usize = next.entries.iter().map(Entry::size).sum();
        crate::at_limit!("bound-wal-batch-bytes", self.bytes + bytes > self.bytes_max);
        match &mut self.batch {
            Some(batch) if self.bytes + bytes <= self.bytes_max && follows(batch, &next) => {
                batch.token = next.token;
                batch.hard_state = next.hard_state.or(batch.hard_state);
                batch.entries.extend(next.entries);
                self.bytes += bytes;
                None
            }
            _ => {
                self.bytes = bytes;
                self.batch.replace(next)
            }
        }
    }

    /// Takes the batch merged so far.
    pub(crate) fn take(&mut self) -> Option<AppendBatch> {
        self.batch.take()
    }
}

/// Returns whether `next` extends `batch` without overwriting entries or installing a snapshot.
fn follows(batch: &AppendBatch, next: &AppendBatch) -> bool {
    next.snapshot.is_none()
        && match (batch.entries.last(), next.entries.first()) {
            (Some(last), Some(first)) => first.index == last.index + 1,
            _ => true,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::{AppendToken, HardState, Index, Payload, SnapshotMark};

    fn batch(token: u64, indexes: std::ops::Range<Index>, commit: Option<Index>) -> AppendBatch {
        let entry = |index| Entry { term: 1, index, payload: Payload::Command(vec![0; 84].into()) };
        AppendBatch {
            token: AppendToken(token),
            hard_state: commit.map(|commit| HardState { term: 1, vote: 1, commit }),
            entries: indexes.map(entry).collect(),
            snapshot: None,
        }
    }

    #[test]
    fn consecutive_appends_merge_and_keep_the_last_token_and_hard_state() {
        let mut gathered = BatchMerger::new(1000);
        assert_eq!(gathered.add(batch(1, 1..3, Some(0))), None);
        assert_eq!(gathered.add(batch(2, 3..4, Some(2))), None);
        assert_eq!(gathered.add(batch(3, 4..5, None)), None);
        assert_eq!(gathered.take(), Some(batch(3, 1..5, Some(2))));
        assert_eq!(gathered.take(), None);
    }

    #[test]
    fn overwrite_snapshot_or_size_limit_starts_a_new_batch() {
        let mut gathered = BatchMerger::new(300);
        assert_eq!(gathered.add(batch(1, 1..3, None)), None);
        assert_eq!(gathered.add(batch(2, 2..3, None)), Some(batch(1, 1..3, None)), "overwrites");
        let restart = SnapshotMark { index: 9, ..SnapshotMark::default() };
        let installed = AppendBatch { snapshot: Some(restart), ..batch(3, 10..11, None) };
        assert_eq!(gathered.add(installed.clone()), Some(batch(2, 2..3, None)), "has a snapshot");
        assert_eq!(gathered.add(batch(4, 11..14, None)), Some(installed), "exceeds the size limit");
        assert_eq!(gathered.take(), Some(batch(4, 11..14, None)));
    }
}
