//! Incremental compaction.
//!
//! History below the compact revision becomes unreadable immediately. It is then pruned from the index, and after that
//! its records are removed from the file. Both phases run in steps, so that no write waits for more than one step.
//!
//! Steps follow time rather than log entries, or an idle cluster would never finish.

use super::Writer;
use super::memory::Memory;
use super::pruned_checksums::PrunedChecksums;
use super::range::View;
use super::record::Revision;
use crate::command::Rejected;
use crate::probe;

/// Once this many records await removal, steps grow with the write rate. Default steps remove as many in about 1 s.
const LARGE_BACKLOG: usize = if cfg!(test) { 200 } else { 100_000 };

/// The progress of pruning compacted changes from the index.
///
/// Members prune at different rates, so their indexes differ in the meantime. No record is removed until pruning ends:
/// the file keeps all records of the unpruned index, and its digest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pruning {
    /// The revision of the last fully pruned compaction; -1 for none.
    pub(crate) done: i64,
    /// The digest of the changes pruned since then.
    pub(crate) forgotten: u64,
}

impl Writer<'_> {
    /// Makes history below `revision` unreadable.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<i64, Rejected> {
        let memory = &mut *self.memory;
        if revision <= memory.state.compact_revision {
            return Err(Rejected::Compacted);
        }
        if revision > memory.state.revision {
            return Err(Rejected::FutureRevision);
        }
        let done = std::mem::replace(&mut memory.state.compact_revision, revision);
        if memory.pruning.is_none() {
            memory.pruning = Some(Pruning { done, forgotten: 0 });
            memory.forgotten = Some(PrunedChecksums::since(done));
        }
        memory.prune_step(self.compaction_step);
        Ok(memory.state.revision)
    }
}

impl Memory {
    /// Returns how many changes the next background compaction step prunes or removes.
    ///
    /// Each new record costs one unit of work to prune and another to remove, and the two phases do not overlap. So two
    /// extra units per new record keep up with any write rate, however often clients compact.
    pub(crate) fn step(&self, base_step: usize) -> usize {
        let is_behind = self.awaiting_removal.len() >= crate::threshold!(LARGE_BACKLOG, 4);
        if is_behind { base_step + 2 * self.records.recent().len() } else { base_step }
    }

    /// Prunes about `step` compacted changes from the index, if any remain.
    pub(crate) fn prune_step(&mut self, step: usize) {
        let Some(Pruning { forgotten, .. }) = &mut self.pruning else { return };
        let before = self.index.digest();
        let gone = self.index.compact_some(self.state.compact_revision, step);
        *forgotten = forgotten.wrapping_add(before.wrapping_sub(self.index.digest()));
        if gone.len() < step {
            self.pruning = None;
        } else {
            probe!("index compaction takes another step");
        }
        self.forgotten = self.forgotten.take().and_then(|forgotten| forgotten.with(&gone));
        self.awaiting_removal.extend(gone.iter().map(|entry| entry.revision));
    }

    /// Returns whether the file still contains compacted records.
    pub(crate) fn is_removing(&self) -> bool {
        self.pruning.is_some() || !self.awaiting_removal.is_empty()
    }

    /// Returns up to `step` compacted records to remove next, oldest first. If a tombstone were removed before the put
    /// that it deletes, a restart would resurrect the key.
    pub(crate) fn next_removed(&self, step: usize) -> Vec<Revision> {
        let step = if self.pruning.is_some() { 0 } else { step };
        let removed: Vec<Revision> = self.awaiting_removal.iter().copied().take(step).collect();
        if let Some(last) = removed.last() {
            let compacted = self.state.compact_revision;
            assert!(
                last.main <= compacted,
                "removing revision {last} above compact revision {compacted}"
            );
        }
        if removed.len() < self.awaiting_removal.len() {
            probe!("compaction takes another step");
        }
        removed
    }
}

impl View<'_> {
    /// Returns whether a change in the index is compacted but not pruned yet.
    pub(super) fn awaits_pruning(&self, key: &[u8], revision: Revision) -> bool {
        let compacted = self.state.compact_revision;
        let is_kept =
            || self.index.get(key, compacted).is_some_and(|kept| kept.revision == revision);
        self.is_pruning && revision.main < compacted && !is_kept()
    }
}
