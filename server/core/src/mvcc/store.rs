//! The [`Store`] type: opening, read access and the single-writer entry point.

mod defragment;
mod flush;
mod repair;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;

use super::error::ErrorLatch;
use super::memory::{AppliedMark, Memory};
use super::range::View;
use super::read_state::{Published, ReadState};
use super::storage::{Storage, guarded};
use super::{ApplyResult, Cluster, Lease, Opened, StoreError, Writer};
use crate::auth::AuthState;
use crate::command::{ProposalId, RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::meters::Meters;
use crate::platform::StateFile;
use crate::probe;
pub(crate) use defragment::DefragState;
pub(crate) use repair::Damage;

/// One member's multi-version store. It has one writer at a time, and readers see only complete batches.
pub struct Store {
    identity: Identity,
    limits: StoreLimits,
    /// A failed batch may leave this half-updated. The writer then sets `failure` before it releases the lock.
    memory: RwLock<Memory>,
    /// The state published to readers, as of the last batch.
    shown: Published,
    /// Set after an error that may have left memory and file inconsistent.
    failure: ErrorLatch,
    /// See [`Store::want_previous`].
    wants_previous: AtomicBool,
    /// Serializes writes to the backend. Lock it before `memory`.
    storing: Mutex<()>,
    /// Set while a running member owns the store.
    pub meters: Option<Arc<Meters>>,
    /// Declared last, so that it is dropped after all views of it.
    storage: Box<dyn Storage>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("identity", &self.identity).finish_non_exhaustive()
    }
}

impl Store {
    /// Opens or creates the state file, and verifies everything that is read to build the index.
    pub fn open(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<Store, StoreError> {
        let (opened, reader, contents) = Opened::open(file, identity, limits)?;
        opened.read(reader, contents)
    }

    /// Assembles a store from an open backend and its loaded in-memory state.
    pub(super) fn new(
        storage: Box<dyn Storage>,
        identity: Identity,
        limits: StoreLimits,
        mut memory: Memory,
    ) -> Store {
        Store {
            identity,
            limits,
            shown: Published::new(&mut memory),
            memory: RwLock::new(memory),
            failure: ErrorLatch::default(),
            wants_previous: AtomicBool::new(true),
            storing: Mutex::new(()),
            meters: None,
            storage,
        }
    }

    pub(super) fn storage(&self) -> &dyn Storage {
        &*self.storage
    }

    /// Returns whether the file's backend supports in-place maintenance ([`Parts`](super::storage::Parts)).
    pub fn has_parts(&self) -> bool {
        self.storage.parts().is_some()
    }

    /// Returns the store's limits.
    pub fn limits(&self) -> StoreLimits {
        self.limits
    }

    /// Sets whether events must include `prev_kv` even if that needs a disk read; initially true. If false,
    /// overwriting or deleting an uncached key does not wait for the disk.
    pub(crate) fn want_previous(&self, is_wanted: bool) {
        self.wants_previous.store(is_wanted, Ordering::Relaxed);
    }

    pub(super) fn wants_previous(&self) -> bool {
        self.wants_previous.load(Ordering::Relaxed)
    }

    /// Returns the cluster and member ids of the store's owner.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns the last applied log entry. Its effects may not be flushed yet.
    pub fn applied(&self) -> AppliedMark {
        self.shown.fact(|facts| facts.state.applied)
    }

    /// Returns the last applied log entry whose effects are durable in the state file.
    #[cfg(test)]
    pub(crate) fn durable_applied(&self) -> AppliedMark {
        self.memory_even_if_failed().durable
    }

    /// Returns the log index at which this state was installed from a snapshot, or 0 if it never was.
    pub fn installed(&self) -> u64 {
        self.shown.fact(|facts| facts.state.installed)
    }

    /// Returns the current revision.
    pub fn revision(&self) -> i64 {
        self.shown.fact(|facts| facts.state.revision)
    }

    /// Returns the compact revision, or -1 before the first compaction, as in etcd.
    pub fn compact_revision(&self) -> i64 {
        self.shown.fact(|facts| facts.state.compact_revision)
    }

    /// Returns the cluster metadata as of the applied index.
    pub fn cluster(&self) -> Arc<Cluster> {
        self.shown.fact(|facts| Arc::clone(&facts.cluster))
    }

    /// Returns the users, roles and tokens as of the applied index.
    pub fn auth(&self) -> Arc<AuthState> {
        self.shown.fact(|facts| Arc::clone(&facts.auth))
    }

    /// Returns whether a client has ever written a key, a user or a role.
    pub fn has_data(&self) -> bool {
        self.revision() > 1 || self.auth().is_used()
    }

    /// Returns whether a proposal was applied, or has expired and never will be.
    pub fn is_past(&self, id: ProposalId) -> bool {
        self.shown.fact(|facts| facts.proposals.is_past(id))
    }

    /// Returns the latest applied proposal of each member.
    pub fn latest_proposals(&self) -> Vec<ProposalId> {
        self.shown.fact(|facts| facts.proposals.latest().collect())
    }

    /// Returns the lease `id`, if it exists.
    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.shown.leases().get(&id).copied()
    }

    /// Returns the keys attached to a lease, in order. Blocks while a batch is being applied.
    pub fn lease_keys(&self, id: i64) -> Result<Vec<Bytes>, StoreError> {
        Ok(self.memory()?.leases.keys(id))
    }

    /// Returns the keys that are attached to any lease. Blocks while a batch is being applied.
    pub fn leased_keys(&self) -> Result<Vec<Bytes>, StoreError> {
        Ok(self.memory()?.leases.attached().map(|(key, _)| Bytes::copy_from_slice(key)).collect())
    }

    /// Returns all leases by id.
    pub fn leases(&self) -> BTreeMap<i64, Lease> {
        self.shown.leases().clone()
    }

    /// Returns the ids of leases changed since the last call; all leases on the first call. Only the lessor calls this.
    pub(crate) fn take_changed_leases(&self) -> BTreeSet<i64> {
        self.shown.take_changed_leases()
    }

    /// Returns the state digest after log entry `index`, if it is still retained. It is equal on all members.
    pub fn digest_after(&self, index: u64) -> Option<u64> {
        self.shown.fact(|facts| facts.checkpoints.after(index))
    }

    /// Returns the most recent log index that has a state digest, and that digest.
    pub(crate) fn newest_digest(&self) -> Option<(u64, u64)> {
        self.shown.fact(|facts| facts.checkpoints.newest())
    }

    /// Returns the file size in bytes, or the size of all readable records if that is larger. Differs between members.
    pub fn size(&self) -> u64 {
        self.storage.size().max(self.size_in_use())
    }

    /// Returns the size of all readable records in bytes. Equal on all members once the index is fully compacted.
    pub fn size_in_use(&self) -> u64 {
        self.shown.fact(|facts| facts.bytes)
    }

    /// Returns the number of live keys.
    pub fn keys(&self) -> u64 {
        self.shown.fact(|facts| facts.keys)
    }

    /// Returns an upper bound on the memory that a range's response takes, in bytes.
    pub fn weigh(&self, request: &RangeRequest) -> Result<u64, StoreError> {
        Ok(self.readable()?.view().weigh(request))
    }

    /// Returns an upper bound on the memory that a transaction's response takes, in the costlier branch.
    pub fn weigh_txn(&self, request: &TxnRequest) -> Result<u64, StoreError> {
        Ok(self.readable()?.view().weigh_txn(request))
    }

    /// Reads a range from the locally applied state.
    pub fn range(&self, request: &RangeRequest) -> ApplyResult<RangeResponse> {
        self.read(|view| view.range(request))
    }

    /// Runs a [read-only](TxnRequest::is_read_only) transaction on the locally applied state.
    pub fn read_txn(&self, request: &TxnRequest) -> ApplyResult<TxnResponse> {
        self.read(|view| view.read_txn(request))
    }

    /// Publishes a read view before slow work, so that readers need not wait for that work.
    pub(crate) fn publish_view(&self) -> Result<(), StoreError> {
        self.memory_mut().map(|mut memory| self.shown.publish_view(&mut memory))
    }

    /// Runs `work`, which applies a batch of entries. An error marks the store as failed. If the write buffer is then
    /// over its limit, this blocks to write it to the backend, unless `is_brief` is set.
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
            probe!("batch exceeds the limit of unflushed bytes");
            self.store_some()?;
        }
        Ok(value)
    }

    /// Marks the store as failed if `done` is an error, since memory and file may now be inconsistent.
    fn or_fail<T>(&self, done: Result<T, StoreError>) -> Result<T, StoreError> {
        done.inspect_err(|error| self.failure.note(error))
    }

    pub(super) fn check_not_failed(&self) -> Result<(), StoreError> {
        self.failure.check()
    }

    /// Runs `work` on a view of the applied state.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let readable = self.readable()?;
        guarded(|| work(&readable.view()))
    }

    /// Returns the view of the last batch. The first call after an idle period waits for any running batch.
    pub(super) fn readable(&self) -> Result<Arc<ReadState>, StoreError> {
        self.check_not_failed()?;
        match self.shown.readable() {
            Some(readable) => Ok(readable),
            None => self.memory().map(|memory| self.shown.take(&memory)),
        }
    }

    /// Returns the view of the last batch, if it is available without blocking.
    pub(super) fn try_readable(&self) -> Option<Arc<ReadState>> {
        self.shown.readable()
    }

    /// Locks the in-memory state for reading. Checks for failure after locking, since a running batch may fail.
    pub(crate) fn memory(&self) -> Result<RwLockReadGuard<'_, Memory>, StoreError> {
        let memory = self.memory_even_if_failed();
        self.check_not_failed().map(|()| memory)
    }

    /// Locks the in-memory state without checking for failure. A half-applied batch must never be published or stored.
    pub(super) fn memory_even_if_failed(&self) -> RwLockReadGuard<'_, Memory> {
        self.memory.read().expect("lock poisoned")
    }

    /// Like [`Store::memory`], but locks for writing.
    fn memory_mut(&self) -> Result<RwLockWriteGuard<'_, Memory>, StoreError> {
        let memory = self.memory.write().expect("lock poisoned");
        self.check_not_failed().map(|()| memory)
    }
}
