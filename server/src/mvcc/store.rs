//! The store itself: opening, reading, and the one writer.

mod mending;
mod shrinking;
mod storing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;

use super::error::Failure;
use super::memory::{AppliedMark, Memory};
use super::range::View;
use super::readable::{Readable, Shown};
use super::storage::{Storage, guarded};
use super::{Applies, Cluster, Lease, Opened, StoreError, Writer};
use crate::command::{ProposalId, RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::platform::StateFile;
use crate::probe;
pub(crate) use mending::Damage;
pub(crate) use shrinking::Shrinking;

/// The multi-version store of one member. One writer at a time; readers see whole batches.
pub struct Store {
    identity: Identity,
    limits: StoreLimits,
    /// A batch that fails leaves half of itself here. It notes `failure` before it lets go.
    memory: RwLock<Memory>,
    /// What is read, as of the last batch.
    shown: Shown,
    /// An error left memory and file apart.
    failure: Failure,
    /// See [`Store::want_previous`].
    wants_previous: AtomicBool,
    /// Held by whoever writes to the storage, and taken before `memory`.
    storing: Mutex<()>,
    /// Closed after all that reads it.
    storage: Box<dyn Storage>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("identity", &self.identity).finish_non_exhaustive()
    }
}

impl Store {
    /// Opens the state file, or makes a fresh one, and checks all of it that a start reads.
    pub fn open(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<Store, StoreError> {
        let (opened, reader, contents) = Opened::open(file, identity, limits)?;
        opened.read(reader, contents)
    }

    /// The store of a file, with what is kept of it in memory.
    pub(super) fn new(
        storage: Box<dyn Storage>,
        identity: Identity,
        limits: StoreLimits,
        mut memory: Memory,
    ) -> Store {
        Store {
            identity,
            limits,
            shown: Shown::new(&mut memory),
            memory: RwLock::new(memory),
            failure: Failure::default(),
            wants_previous: AtomicBool::new(true),
            storing: Mutex::new(()),
            storage,
        }
    }

    pub(super) fn storage(&self) -> &dyn Storage {
        &*self.storage
    }

    /// Whether the file lies in [parts](super::storage::Parts). The limits speak of a new state only.
    pub(crate) fn has_parts(&self) -> bool {
        self.storage.parts().is_some()
    }

    /// How much the store does at a time.
    pub(crate) fn limits(&self) -> StoreLimits {
        self.limits
    }

    /// Says whether the events of the next batches are to tell the key before a put even if the file has to be read
    /// for it, as they do at first. If not, a put of a key that only the file has waits for no disk.
    pub fn want_previous(&self, is_wanted: bool) {
        self.wants_previous.store(is_wanted, Ordering::Relaxed);
    }

    pub(super) fn wants_previous(&self) -> bool {
        self.wants_previous.load(Ordering::Relaxed)
    }

    /// Whose store it is.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// How far the log is applied, in memory.
    pub fn applied(&self) -> AppliedMark {
        self.shown.fact(|facts| facts.state.applied)
    }

    /// How far the log is applied on the disk.
    pub fn durable_applied(&self) -> AppliedMark {
        self.memory_even_if_failed().durable
    }

    /// The index at which this state came as a snapshot; 0 when it grew from nothing.
    pub fn installed(&self) -> u64 {
        self.shown.fact(|facts| facts.state.installed)
    }

    /// The current revision.
    pub fn revision(&self) -> i64 {
        self.shown.fact(|facts| facts.state.revision)
    }

    /// History below this cannot be read; -1 while nothing was compacted, as in etcd.
    pub fn compact_revision(&self) -> i64 {
        self.shown.fact(|facts| facts.state.compact_revision)
    }

    /// What the log has said of the cluster so far.
    pub fn cluster(&self) -> Arc<Cluster> {
        self.shown.fact(|facts| Arc::clone(&facts.cluster))
    }

    /// Whether a proposal was applied, or will never be from now on.
    pub fn is_past(&self, id: ProposalId) -> bool {
        self.shown.fact(|facts| facts.proposals.is_past(id))
    }

    /// The latest proposal of each member that was applied.
    pub fn latest_proposals(&self) -> Vec<ProposalId> {
        self.shown.fact(|facts| facts.proposals.latest().collect())
    }

    /// A lease, if it is there.
    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.shown.leases().get(&id).copied()
    }

    /// The keys that hang on a lease, in order. Waits for a batch that is being applied.
    pub fn lease_keys(&self, id: i64) -> Result<Vec<Bytes>, StoreError> {
        Ok(self.memory()?.leases.keys(id))
    }

    /// All leases by id.
    pub fn leases(&self) -> BTreeMap<i64, Lease> {
        self.shown.leases().clone()
    }

    /// The leases that came, changed or went since the last call; at the first call, all leases. For the lessor alone.
    pub(crate) fn take_changed_leases(&self) -> BTreeSet<i64> {
        self.shown.take_changed_leases()
    }

    /// What the state added up to after an entry, if that is remembered. Equal on all members.
    pub fn digest_after(&self, index: u64) -> Option<u64> {
        self.shown.fact(|facts| facts.checkpoints.after(index))
    }

    /// The last entry after which the state's digest is remembered, and that digest.
    pub fn newest_digest(&self) -> Option<(u64, u64)> {
        self.shown.fact(|facts| facts.checkpoints.newest())
    }

    /// Bytes the file takes, or would take if it had all that is applied. Differs between members.
    pub fn size(&self) -> u64 {
        self.storage.size().max(self.size_in_use())
    }

    /// Bytes of all readable records. Depends on the applied log alone, once the index has done a compaction.
    pub fn size_in_use(&self) -> u64 {
        self.shown.fact(|facts| facts.bytes)
    }

    /// How many keys there are.
    pub fn keys(&self) -> u64 {
        self.shown.fact(|facts| facts.keys)
    }

    /// Bytes of the records that a range reads, or of more where an order decides which those are.
    pub fn weigh(&self, request: &RangeRequest) -> Result<u64, StoreError> {
        Ok(self.readable()?.view().weigh(request))
    }

    /// The same for all ranges of a transaction, in the heavier of its branches.
    pub fn weigh_txn(&self, request: &TxnRequest) -> Result<u64, StoreError> {
        Ok(self.readable()?.view().weigh_txn(request))
    }

    /// Reads a range from what is applied here.
    pub fn range(&self, request: &RangeRequest) -> Applies<RangeResponse> {
        self.read(|view| view.range(request))
    }

    /// Runs a transaction that only reads ([`TxnRequest::is_read_only`]) on what is applied here.
    pub fn read_txn(&self, request: &TxnRequest) -> Applies<TxnResponse> {
        self.read(|view| view.read_txn(request))
    }

    /// Shows everything to readers before work that takes long: none of them has to wait for it.
    pub(crate) fn show_all(&self) -> Result<(), StoreError> {
        self.memory_mut().map(|mut memory| self.shown.show_all(&mut memory))
    }

    /// Runs `work`, which applies a batch of entries. An error leaves the store failed. A brief batch leaves the
    /// storage alone; another one waits for it when too much is not stored yet.
    pub(crate) fn write<T>(
        &self,
        is_brief: bool,
        work: impl FnOnce(&mut Writer<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut memory = self.memory_mut()?;
        let before = memory.state;
        let written = guarded(|| {
            let value = work(&mut Writer::new(&mut memory, self))?;
            before.check_next(&memory.state);
            self.shown.show(&mut memory);
            Ok(value)
        });
        let value = self.or_fail(written)?;
        let is_too_much = memory.records.recent_bytes() > self.limits.unstored_bytes;
        drop(memory);
        if is_too_much && !is_brief {
            probe!("batch leaves too much unstored");
            self.store_some()?;
        }
        Ok(value)
    }

    /// An error leaves the store failed: memory and file may be apart.
    fn or_fail<T>(&self, done: Result<T, StoreError>) -> Result<T, StoreError> {
        done.inspect_err(|error| self.failure.note(error))
    }

    pub(super) fn check_whole(&self) -> Result<(), StoreError> {
        self.failure.check()
    }

    /// Runs `work` on what is applied.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let readable = self.readable()?;
        guarded(|| work(&readable.view()))
    }

    /// Everything as of the last batch. Whoever is the first to ask after a while waits for a batch to end.
    pub(super) fn readable(&self) -> Result<Arc<Readable>, StoreError> {
        self.check_whole()?;
        match self.shown.readable() {
            Some(readable) => Ok(readable),
            None => self.memory().map(|memory| self.shown.take(&memory)),
        }
    }

    /// The same, if nobody has to wait for it.
    pub(super) fn readable_at_once(&self) -> Option<Arc<Readable>> {
        self.shown.readable()
    }

    /// Memory between two batches. The check follows the lock: the batch that this waited for may have failed.
    pub(crate) fn memory(&self) -> Result<RwLockReadGuard<'_, Memory>, StoreError> {
        let memory = self.memory_even_if_failed();
        self.check_whole().map(|()| memory)
    }

    /// It may hold half a batch. Nothing of that may be shown or stored.
    pub(super) fn memory_even_if_failed(&self) -> RwLockReadGuard<'_, Memory> {
        self.memory.read().expect("no writer panics")
    }

    /// As [`Store::memory`], to change it.
    fn memory_mut(&self) -> Result<RwLockWriteGuard<'_, Memory>, StoreError> {
        let memory = self.memory.write().expect("no writer panics");
        self.check_whole().map(|()| memory)
    }
}
