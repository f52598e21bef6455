//! A point-in-time view of the whole store, for backups: all changes in revision order, and all leases.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::memory::State;
use super::read_state::ReadState;
use super::record::{Record, Revision};
use super::scan_check::ScanCursor;
use super::storage::guarded;
use super::{AppliedMark, Lease, Store, StoreError};
use crate::auth::Policy;
use crate::command::KeyValue;

/// An immutable view of all records and leases. The store must stay open while it is in use.
pub struct BackupView {
    readable: ReadState,
    leases: BTreeMap<i64, Lease>,
    policy: Arc<Policy>,
}

/// A store's position: its applied log entry and its revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorePosition {
    /// The last applied log entry.
    pub applied: AppliedMark,
    /// The current revision.
    pub revision: i64,
    /// The compact revision; -1 before the first compaction.
    pub compact_revision: i64,
}

impl Store {
    /// Returns an immutable view of the current records and leases.
    pub fn whole(&self) -> Result<BackupView, StoreError> {
        // The lock excludes the writer, so the leases and the records are from the same applied index.
        let memory = self.memory()?;
        Ok(BackupView {
            readable: ReadState::new(&memory),
            leases: memory.leases.granted().clone(),
            policy: Arc::clone(memory.auth.policy()),
        })
    }
}

impl BackupView {
    /// Returns the applied log entry and the revisions of this view.
    pub fn standing(&self) -> StorePosition {
        let State { applied, revision, compact_revision, .. } = self.readable.state;
        // etcd's format cannot hold a gap, so the history before it counts as compacted.
        let gap = self.readable.cluster.revision_gap();
        let compact_revision =
            if gap.is_empty() { compact_revision } else { compact_revision.max(gap.end) };
        StorePosition { applied, revision, compact_revision }
    }

    /// Returns all leases by id.
    pub fn leases(&self) -> &BTreeMap<i64, Lease> {
        &self.leases
    }

    /// Returns the users and roles.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns about `bytes_max` bytes of changes at the cursor `walk`; none at the end. A deletion has version 0.
    ///
    /// # Errors
    /// [`StoreError::Record`] if a record is corrupt. [`StoreError::Corrupt`], at the end, if a record is missing.
    pub fn changes(
        &self,
        walk: &mut ScanCursor,
        bytes_max: usize,
    ) -> Result<Vec<(Revision, KeyValue)>, StoreError> {
        let ReadState { records, index, is_removing, .. } = &self.readable;
        guarded(|| {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            records.scan(walk.rest(), &mut |revision, sealed| {
                walk.meet(revision)?;
                let record = Record::open(revision, sealed)?;
                if *is_removing && !index.holds(&record.key, revision) {
                    return Ok(true);
                }
                walk.count(revision, sealed);
                if self.readable.view().awaits_pruning(&record.key, revision) {
                    return Ok(true);
                }
                bytes += sealed.len();
                changes.push((revision, record.into_kv(revision.main)));
                let is_enough = bytes >= bytes_max;
                Ok(!is_enough)
            })?;
            if changes.is_empty() {
                walk.check(index)?;
            }
            Ok(changes)
        })
    }
}
