//! Compaction: history below a revision becomes unreadable at once. Then the index forgets it, and then its records
//! go, both step by step: no write waits for more than a step.

use super::Writer;
use super::forgotten::Forgotten;
use super::memory::Memory;
use super::range::View;
use super::record::Revision;
use crate::command::Rejected;
use crate::probe;

/// With so many records to remove, the steps grow with the writes. The usual steps take a second for as many.
const LARGE_BACKLOG: usize = if cfg!(test) { 200 } else { 100_000 };

/// The index has begun to forget, and is not done.
///
/// Members take their steps at their own pace, so their indexes differ meanwhile. And no record is removed: the
/// file keeps all that the index had before, and the digest of that.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forgetting {
    /// The last compaction that the index has done whole; -1 for none.
    pub(crate) done: i64,
    /// The digest of what was forgotten since.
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
        if memory.forgetting.is_none() {
            memory.forgetting = Some(Forgetting { done, forgotten: 0 });
            memory.forgotten = Some(Forgotten::since(done));
        }
        memory.forget_some(self.compaction_step);
        Ok(memory.state.revision)
    }
}

impl Memory {
    /// How many changes the next step beside the writer forgets, and how many records it removes.
    ///
    /// Each new record needs one turn to be forgotten and another to be removed, since nothing is removed while the
    /// index forgets. So a step that takes two more for each new record outruns any writer, however often it compacts.
    pub(crate) fn step(&self, usual: usize) -> usize {
        let is_behind = self.awaiting_removal.len() >= LARGE_BACKLOG;
        if is_behind { usual + 2 * self.records.recent().len() } else { usual }
    }

    /// Has the index forget about so many unreachable changes, if there are any.
    pub(crate) fn forget_some(&mut self, step: usize) {
        let Some(Forgetting { forgotten, .. }) = &mut self.forgetting else { return };
        let before = self.index.digest();
        let gone = self.index.compact_some(self.state.compact_revision, step);
        *forgotten = forgotten.wrapping_add(before.wrapping_sub(self.index.digest()));
        if gone.len() < step {
            self.forgetting = None;
        } else {
            probe!("index forgets in another step");
        }
        self.forgotten = self.forgotten.take().and_then(|forgotten| forgotten.with(&gone));
        self.awaiting_removal.extend(gone.iter().map(|entry| entry.revision));
    }

    /// Whether unreachable records still lie in the file.
    pub(crate) fn is_removing(&self) -> bool {
        self.forgetting.is_some() || !self.awaiting_removal.is_empty()
    }

    /// The unreachable records that go next, at most so many. The oldest go first: a start that found a put without
    /// the deletion behind it would bring the key back.
    pub(crate) fn next_removed(&self, step: usize) -> Vec<Revision> {
        let step = if self.forgetting.is_some() { 0 } else { step };
        let removed: Vec<Revision> = self.awaiting_removal.iter().copied().take(step).collect();
        if let Some(last) = removed.last() {
            let compacted = self.state.compact_revision;
            assert!(last.main <= compacted, "{last} is removed, compacted at {compacted}");
        }
        if removed.len() < self.awaiting_removal.len() {
            probe!("compaction takes another step");
        }
        removed
    }
}

impl View<'_> {
    /// Whether a change that the index holds is unreachable, and only waits to be forgotten.
    pub(super) fn is_to_be_forgotten(&self, key: &[u8], revision: Revision) -> bool {
        let compacted = self.state.compact_revision;
        let is_kept =
            || self.index.get(key, compacted).is_some_and(|kept| kept.revision == revision);
        self.is_forgetting && revision.main < compacted && !is_kept()
    }
}
