//! What can be read beside the writer: the state after some batch, which never changes.
//!
//! The writer pays for whoever holds a state: it copies the nodes of the index that it changes. So it shows all of a
//! batch only while somebody reads, and else the [`Facts`] alone. The first to read after a while takes the state
//! from the writer, between two batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::checkpoints::Checkpoints;
use super::index::Index;
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::range::View;
use super::records::Records;
use super::values::Values;
use super::{Cluster, Lease};

/// The state after a batch. Whoever reads holds one and waits for nobody; the next batch makes another.
pub(crate) struct Readable {
    pub(crate) index: Index,
    pub(crate) state: State,
    /// Unreachable records still lie in the file.
    pub(crate) is_removing: bool,
    /// The index still holds unreachable changes.
    is_forgetting: bool,
    pub(crate) records: Records,
    pub(crate) values: Values,
}

impl Readable {
    /// The state as the writer left it.
    pub(crate) fn new(memory: &Memory) -> Readable {
        Readable {
            index: memory.index.clone(),
            state: memory.state,
            is_removing: memory.is_removing(),
            is_forgetting: memory.forgetting.is_some(),
            records: memory.records.clone(),
            values: memory.values.clone(),
        }
    }

    /// All of it, up to its revision.
    pub(crate) fn view(&self) -> View<'_> {
        let Readable { index, state, values, records, .. } = self;
        let (is_removing, is_forgetting) = (self.is_removing, self.is_forgetting);
        View { index, state, values, records, is_removing, is_forgetting, revision: state.revision }
    }
}

/// What is known after a batch without looking at a key.
pub(crate) struct Facts {
    pub(crate) state: State,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) proposals: Arc<Proposals>,
    /// Bytes of all readable records.
    pub(crate) bytes: u64,
    /// How many keys there are.
    pub(crate) keys: u64,
    /// Unreachable records still lie in the file.
    pub(crate) is_removing: bool,
    /// Bytes of records that the storage is yet to take.
    pub(crate) unstored_bytes: usize,
}

impl Facts {
    fn of(memory: &Memory) -> Facts {
        Facts {
            state: memory.state,
            cluster: Arc::clone(&memory.cluster),
            checkpoints: memory.checkpoints.clone(),
            proposals: Arc::clone(&memory.proposals),
            bytes: memory.index.bytes(),
            keys: memory.index.alive(),
            is_removing: memory.is_removing(),
            unstored_bytes: memory.records.recent_bytes(),
        }
    }
}

/// What the writer shows.
pub(super) struct Shown {
    /// Of the last batch, both.
    now: RwLock<(Facts, Option<Arc<Readable>>)>,
    /// All leases, at least as new as the facts.
    leases: RwLock<BTreeMap<i64, Lease>>,
    /// Those that came, changed or went, until somebody takes this.
    changed_leases: Mutex<BTreeSet<i64>>,
    /// Somebody read since the last batch.
    is_read: AtomicBool,
}

impl Shown {
    pub(super) fn new(memory: &mut Memory) -> Shown {
        let now = (Facts::of(memory), Some(Arc::new(Readable::new(memory))));
        let (now, is_read) = (RwLock::new(now), AtomicBool::new(false));
        let shown =
            Shown { now, leases: RwLock::default(), changed_leases: Mutex::default(), is_read };
        shown.show_leases(memory);
        shown
    }

    /// A batch is done.
    pub(super) fn show(&self, memory: &mut Memory) {
        self.show_leases(memory);
        let is_read = self.is_read.swap(false, Ordering::Relaxed);
        let readable = is_read.then(|| Arc::new(Readable::new(memory)));
        let before = std::mem::replace(&mut *self.change(), (Facts::of(memory), readable));
        // It may be the last holder of much.
        drop(before);
    }

    /// The same before work that takes long: nobody who reads meanwhile has to wait for it.
    pub(super) fn show_all(&self, memory: &mut Memory) {
        self.is_read.store(true, Ordering::Relaxed);
        self.show(memory);
    }

    fn show_leases(&self, memory: &mut Memory) {
        let mut changed = memory.leases.take_changed().peekable();
        if changed.peek().is_none() {
            return;
        }
        let mut leases = self.leases.write().expect("nobody panics here");
        let mut news = self.changed_leases.lock().expect("nobody panics here");
        for (id, lease) in changed {
            news.insert(id);
            match lease {
                Some(lease) => drop(leases.insert(id, lease)),
                None => drop(leases.remove(&id)),
            }
        }
    }

    /// All leases as of the last batch, by id.
    pub(super) fn leases(&self) -> RwLockReadGuard<'_, BTreeMap<i64, Lease>> {
        self.leases.read().expect("nobody panics here")
    }

    pub(super) fn take_changed_leases(&self) -> BTreeSet<i64> {
        std::mem::take(&mut self.changed_leases.lock().expect("nobody panics here"))
    }

    pub(super) fn fact<T>(&self, of: impl FnOnce(&Facts) -> T) -> T {
        of(&self.now.read().expect("nobody panics here").0)
    }

    /// Everything as of the last batch, if it is shown.
    pub(super) fn readable(&self) -> Option<Arc<Readable>> {
        self.is_read.store(true, Ordering::Relaxed);
        self.now.read().expect("nobody panics here").1.clone()
    }

    /// The same from the writer's memory, which nobody changes meanwhile.
    pub(super) fn take(&self, memory: &Memory) -> Arc<Readable> {
        let mut now = self.change();
        Arc::clone(now.1.get_or_insert_with(|| Arc::new(Readable::new(memory))))
    }

    fn change(&self) -> RwLockWriteGuard<'_, (Facts, Option<Arc<Readable>>)> {
        self.now.write().expect("nobody panics here")
    }
}
