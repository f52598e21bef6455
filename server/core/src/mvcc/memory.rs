//! The store's in-memory state: revisions, index, leases, caches and compaction progress.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Cluster;
use super::compact::Pruning;
use super::digest_history::Checkpoints;
use super::index::Index;
use super::leases::Leases;
use super::proposals::Proposals;
use super::pruned_checksums::PrunedChecksums;
use super::range::View;
use super::record::Revision;
use super::record_cache::RecordCache;
use super::records::Records;
use super::write_back::DirtyMetadata;
use crate::auth::AuthState;

/// The index and term of the last applied log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AppliedMark {
    /// The applied index; 0 for none.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
}

/// The counters that are persisted atomically with the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) applied: AppliedMark,
    /// The current revision. It cannot be derived from the records, because the newest one may be compacted.
    pub(crate) revision: i64,
    /// The compact revision; -1 before the first compaction, as in etcd.
    pub(crate) compact_revision: i64,
    /// The log index at which this state was installed from a snapshot; 0 if it never was.
    pub(crate) installed: u64,
}

impl State {
    /// Asserts the invariants of a state that is read from or written to the file.
    pub(crate) fn check(&self) {
        let State { applied, revision, compact_revision, installed } = *self;
        assert!(revision >= 1, "revision {revision} is below the initial revision 1");
        assert!(
            compact_revision <= revision,
            "compact revision {compact_revision} exceeds revision {revision}"
        );
        assert!(compact_revision >= -1, "invalid compact revision {compact_revision}");
        let index = applied.index;
        assert!(installed <= index, "snapshot index {installed} exceeds applied index {index}");
    }

    /// Asserts that `next` is a valid successor of this state: no counter decreases.
    pub(crate) fn check_next(&self, next: &State) {
        next.check();
        let (before, after) = (self.applied.index, next.applied.index);
        assert!(before <= after, "applied index decreased from {before} to {after}");
        let (before, after) = (self.revision, next.revision);
        assert!(before <= after, "revision decreased from {before} to {after}");
        let (before, after) = (self.compact_revision, next.compact_revision);
        assert!(before <= after, "compact revision decreased from {before} to {after}");
        assert_eq!(self.installed, next.installed, "the installed snapshot index must not change");
    }

    pub(crate) fn fresh() -> State {
        State { applied: AppliedMark::default(), revision: 1, compact_revision: -1, installed: 0 }
    }
}

/// The writer's mutable in-memory state.
#[derive(Debug)]
pub(crate) struct Memory {
    pub(crate) index: Index,
    pub(crate) state: State,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) auth: Arc<AuthState>,
    pub(crate) proposals: Arc<Proposals>,
    pub(crate) leases: Leases,
    /// Set while the index still holds compacted changes.
    pub(crate) pruning: Option<Pruning>,
    /// Checksums pruned by the last compaction. `None` after a restart, or if they exceeded their memory limit.
    pub(crate) forgotten: Option<PrunedChecksums>,
    /// Compacted records that are still in the file.
    pub(crate) awaiting_removal: BTreeSet<Revision>,
    /// Cache of recently written or read records.
    pub(crate) values: RecordCache,
    pub(crate) records: Records,
    pub(crate) unwritten: DirtyMetadata,
    /// The last applied entry whose effects are durable in the state file.
    pub(crate) durable: AppliedMark,
    pub(crate) checkpoints: Checkpoints,
}

impl Memory {
    /// Returns a read view up to `revision`.
    pub(crate) fn view(&self, revision: i64) -> View<'_> {
        let Memory { index, state, cluster, values, records, pruning, .. } = self;
        let (is_removing, is_pruning) = (self.is_removing(), pruning.is_some());
        View { index, state, cluster, values, records, is_removing, is_pruning, revision }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(change: impl FnOnce(&mut State)) {
        let state = State { revision: 5, compact_revision: 3, ..State::fresh() };
        let mut next = state;
        state.check_next(&next);
        change(&mut next);
        state.check_next(&next);
    }

    #[test]
    #[should_panic(expected = "revision decreased from 5 to 4")]
    fn a_revision_never_goes_back() {
        broken(|next| next.revision = 4);
    }

    #[test]
    #[should_panic(expected = "compact revision decreased from 3 to 2")]
    fn compaction_never_goes_back() {
        broken(|next| next.compact_revision = 2);
    }

    #[test]
    #[should_panic(expected = "compact revision 6 exceeds revision 5")]
    fn the_compact_revision_cannot_exceed_the_revision() {
        broken(|next| next.compact_revision = 6);
    }

    #[test]
    #[should_panic(expected = "snapshot index 1 exceeds applied index 0")]
    fn the_snapshot_index_cannot_exceed_the_applied_index() {
        broken(|next| next.installed = 1);
    }
}
