//! Immutable views of the store, which the writer publishes to concurrent readers.
//!
//! A published view forces the writer to copy the index nodes that it changes. So the writer publishes a full view only
//! while reads are active, and otherwise just a summary ([`Summary`]). The first reader after an idle period builds the
//! view itself, between two batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::digest_history::Checkpoints;
use super::index::Index;
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::range::View;
use super::record_cache::RecordCache;
use super::records::Records;
use super::{Cluster, Lease};
use crate::auth::AuthState;

/// An immutable view of the store after one batch. Readers use it without blocking the writer.
pub(crate) struct ReadState {
    pub(crate) index: Index,
    pub(crate) state: State,
    pub(crate) cluster: Arc<Cluster>,
    /// Whether the file still contains compacted records.
    pub(crate) is_removing: bool,
    /// Whether the index still contains compacted changes.
    is_pruning: bool,
    pub(crate) records: Records,
    pub(crate) values: RecordCache,
}

impl ReadState {
    /// Captures the writer's current state.
    pub(crate) fn new(memory: &Memory) -> ReadState {
        ReadState {
            index: memory.index.clone(),
            state: memory.state,
            cluster: Arc::clone(&memory.cluster),
            is_removing: memory.is_removing(),
            is_pruning: memory.pruning.is_some(),
            records: memory.records.clone(),
            values: memory.values.clone(),
        }
    }

    /// Returns a read view at the captured revision.
    pub(crate) fn view(&self) -> View<'_> {
        let ReadState { index, state, cluster, values, records, .. } = self;
        let (is_removing, is_pruning) = (self.is_removing, self.is_pruning);
        View {
            index,
            state,
            cluster,
            values,
            records,
            is_removing,
            is_pruning,
            revision: state.revision,
        }
    }
}

/// Metadata and statistics after a batch, which are available without the index.
pub(crate) struct Summary {
    pub state: State,
    pub cluster: Arc<Cluster>,
    pub auth: Arc<AuthState>,
    pub(crate) checkpoints: Checkpoints,
    pub proposals: Arc<Proposals>,
    /// The total size of all readable records, in bytes.
    pub bytes: u64,
    /// The number of live keys.
    pub keys: u64,
    /// Whether the file still contains compacted records.
    pub(crate) is_removing: bool,
    /// Bytes of records not yet written to the backend.
    pub unstored_bytes: usize,
}

impl Summary {
    fn of(memory: &Memory) -> Summary {
        Summary {
            state: memory.state,
            cluster: Arc::clone(&memory.cluster),
            auth: Arc::clone(&memory.auth),
            checkpoints: memory.checkpoints.clone(),
            proposals: Arc::clone(&memory.proposals),
            bytes: memory.index.bytes(),
            keys: memory.index.alive(),
            is_removing: memory.is_removing(),
            unstored_bytes: memory.records.recent_bytes(),
        }
    }
}

/// The state that the writer has published to readers.
pub(super) struct Published {
    /// The summary and, while reads are active, the full view. Both are from the last batch.
    now: RwLock<(Summary, Option<Arc<ReadState>>)>,
    /// All leases; at least as recent as `now`.
    leases: RwLock<BTreeMap<i64, Lease>>,
    /// Leases granted, updated or revoked since the last call of `take_changed_leases`.
    changed_leases: Mutex<BTreeSet<i64>>,
    /// Whether a read has happened since the last batch.
    is_read: AtomicBool,
}

impl Published {
    pub(super) fn new(memory: &mut Memory) -> Published {
        let now = (Summary::of(memory), Some(Arc::new(ReadState::new(memory))));
        let (now, is_read) = (RwLock::new(now), AtomicBool::new(false));
        let shown =
            Published { now, leases: RwLock::default(), changed_leases: Mutex::default(), is_read };
        shown.publish_leases(memory);
        shown
    }

    /// Publishes the state after a batch.
    pub(super) fn show(&self, memory: &mut Memory) {
        self.publish_leases(memory);
        let is_read = self.is_read.swap(false, Ordering::Relaxed);
        let readable = is_read.then(|| Arc::new(ReadState::new(memory)));
        let before = std::mem::replace(&mut *self.change(), (Summary::of(memory), readable));
        // Dropped after the lock is released: this may be the last reference to a large index.
        drop(before);
    }

    /// Publishes a full view even if no reads are active, so that readers do not block during slow work.
    pub(super) fn publish_view(&self, memory: &mut Memory) {
        self.is_read.store(true, Ordering::Relaxed);
        self.show(memory);
    }

    fn publish_leases(&self, memory: &mut Memory) {
        let mut changed = memory.leases.take_changed().peekable();
        if changed.peek().is_none() {
            return;
        }
        let mut leases = self.leases.write().expect("lock poisoned");
        let mut news = self.changed_leases.lock().expect("lock poisoned");
        for (id, lease) in changed {
            news.insert(id);
            match lease {
                Some(lease) => drop(leases.insert(id, lease)),
                None => drop(leases.remove(&id)),
            }
        }
    }

    /// Returns all leases as of the last batch, by id.
    pub(super) fn leases(&self) -> RwLockReadGuard<'_, BTreeMap<i64, Lease>> {
        self.leases.read().expect("lock poisoned")
    }

    pub(super) fn take_changed_leases(&self) -> BTreeSet<i64> {
        std::mem::take(&mut self.changed_leases.lock().expect("lock poisoned"))
    }

    pub(super) fn fact<T>(&self, of: impl FnOnce(&Summary) -> T) -> T {
        of(&self.now.read().expect("lock poisoned").0)
    }

    /// Returns the full view of the last batch, if one is published, and marks reads as active.
    pub(super) fn readable(&self) -> Option<Arc<ReadState>> {
        self.is_read.store(true, Ordering::Relaxed);
        self.now.read().expect("lock poisoned").1.clone()
    }

    /// Returns the full view, building it from `memory` if needed. The caller holds the lock on `memory`.
    pub(super) fn take(&self, memory: &Memory) -> Arc<ReadState> {
        let mut now = self.change();
        Arc::clone(now.1.get_or_insert_with(|| Arc::new(ReadState::new(memory))))
    }

    fn change(&self) -> RwLockWriteGuard<'_, (Summary, Option<Arc<ReadState>>)> {
        self.now.write().expect("lock poisoned")
    }
}
