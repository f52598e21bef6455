//! What the state added up to after some of the last entries, for members to compare.
//!
//! The digest covers all that the log decides: records, revisions, leases, members, alarms, and which proposals were
//! applied. Whoever changes what it covers, or how, raises the kind in [`Statement`](crate::command::Statement).

use std::collections::VecDeque;
use std::sync::Arc;

use super::Store;
use super::memory::Memory;
use super::mix::mixed;
use crate::command::Lineage;

/// Every so many entries there is one. The numbers between them tell the kinds of statements apart.
pub(crate) const DIGEST_EVERY: u64 = 64;
/// So many are remembered.
const MOST: usize = 64;

/// Entries, each with the digest of the state after it. In memory only: a member that starts again begins anew.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checkpoints(Arc<VecDeque<(u64, u64)>>);

impl Memory {
    /// An entry was applied. An index that still forgets is further at one member than at another, so it gives no
    /// digest.
    pub(super) fn note_checkpoint(&mut self) {
        let index = self.state.applied.index;
        if !index.is_multiple_of(DIGEST_EVERY) || self.forgetting.is_some() {
            return;
        }
        let digest = self.digest();
        let remembered = Arc::make_mut(&mut self.checkpoints.0);
        if remembered.len() == MOST {
            remembered.pop_front();
        }
        remembered.push_back((index, digest));
    }

    fn origin(&self) -> u64 {
        if self.state.revision == 1 && self.leases.granted().is_empty() {
            return Lineage::EMPTY;
        }
        mixed([self.index.digest(), self.state.revision as u64, self.leases.digest()]) | 2
    }

    /// Visits no record and no lease: their sums are kept while they change.
    fn digest(&self) -> u64 {
        let rest = postcard::to_stdvec(&(&*self.cluster, &*self.proposals))
            .expect("values of ours always serialize");
        mixed([
            self.index.digest(),
            self.state.revision as u64,
            self.state.compact_revision as u64,
            self.leases.digest(),
            u64::from(crc32c::crc32c(&rest)),
        ])
    }
}

impl Store {
    /// The lineage of the entries that were applied.
    pub fn lineage(&self) -> Lineage {
        let cluster = self.cluster();
        Lineage::among(&cluster.published).unwrap_or_else(|| {
            // Each member publishes itself at its start. Until then, the store is the one that the log began with.
            let memory = self.memory().ok().filter(|_| cluster.published.is_empty());
            Lineage { origin: memory.map_or(0, |memory| memory.origin()), ..Lineage::default() }
        })
    }
}

impl Checkpoints {
    /// The digest after an entry, if it is remembered.
    pub(crate) fn after(&self, index: u64) -> Option<u64> {
        self.0.iter().find(|(after, _)| *after == index).map(|(_, digest)| *digest)
    }

    /// The last entry that has a digest.
    pub(crate) fn newest(&self) -> Option<(u64, u64)> {
        self.0.back().copied()
    }
}
