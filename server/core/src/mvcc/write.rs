//! The write path: applies puts, deletes, and lease and cluster changes to the in-memory state.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::event::{Changes, Event, EventKind};
use super::index::IndexEntry;
use super::memory::Memory;
use super::range::View;
use super::record::{Record, Revision};
use super::{Cluster, Lease, Store, StoreError};
use crate::auth::AuthState;
use crate::command::{
    Alarm, Attributes, AuthChange, CorruptAlarm, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    LeaseVersion, Login, MemberChange, ProposalId, PutRequest, PutResponse, Rejected, Rejoin,
};
use crate::consensus::types::Membership;
use crate::mvcc::AppliedMark;
use crate::probe::StorageEvent;
use crate::{planted, probe};

/// Exclusive write access to the store while one batch of entries is applied.
///
/// All changes of a request share the next revision, which becomes current at [`Writer::end_request`]. A request is
/// validated before its first change, so it is atomic.
pub(crate) struct Writer<'m> {
    pub memory: &'m mut Memory,
    member: u64,
    /// The number of changes that the first step of a compaction prunes from the index.
    pub(super) compaction_step: usize,
    /// Whether put events must include `prev_kv` even if that needs a disk read.
    wants_previous: bool,
    /// Whether this member proposed the current command. Used only by planted bug R12.
    pub is_own: bool,
    /// The events of the current request.
    events: Vec<Event>,
}

impl Writer<'_> {
    pub(crate) fn new<'m>(memory: &'m mut Memory, store: &Store) -> Writer<'m> {
        let (member, wants_previous) = (store.identity().member_id, store.wants_previous());
        let compaction_step = store.limits().compaction_step_records;
        Writer {
            memory,
            member,
            compaction_step,
            wants_previous,
            is_own: false,
            events: Vec::new(),
        }
    }

    /// Returns the last applied log entry.
    pub(crate) fn applied(&self) -> AppliedMark {
        self.memory.state.applied
    }

    /// Advances the applied index.
    pub(crate) fn set_applied(&mut self, mark: AppliedMark) {
        self.memory.state.applied = mark;
        self.memory.note_checkpoint();
    }

    /// Marks a proposal as applied. Returns false if it is a duplicate or has expired, and so must be skipped.
    pub(crate) fn admit(&mut self, id: ProposalId) -> bool {
        self.is_own = id.member == self.member;
        let is_new = Arc::make_mut(&mut self.memory.proposals).admit(id);
        self.memory.unwritten.proposals |= is_new;
        is_new
    }

    /// Stores the Raft configuration.
    pub(crate) fn set_membership(&mut self, membership: Membership) {
        self.cluster_mut().membership = membership;
    }

    /// Applies a validated change to the member list.
    pub(crate) fn change_members(&mut self, change: &MemberChange) {
        self.cluster_mut().change_members(change);
    }

    /// Returns the cluster metadata.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.memory.cluster
    }

    fn cluster_mut(&mut self) -> &mut Cluster {
        self.memory.unwritten.cluster = true;
        Arc::make_mut(&mut self.memory.cluster)
    }

    /// Stores a member's published attributes.
    pub(crate) fn publish(&mut self, attributes: &Attributes) {
        self.cluster_mut().publish(attributes);
    }

    /// Raises or clears a NOSPACE alarm, and returns whether that changed anything.
    pub(crate) fn alarm(&mut self, Alarm { member, is_raised }: Alarm) -> bool {
        self.raise(|cluster| &mut cluster.alarms, member, is_raised)
    }

    /// Raises or clears a CORRUPT alarm, and returns whether that changed anything.
    pub(crate) fn corruption(&mut self, CorruptAlarm { member, is_raised }: CorruptAlarm) -> bool {
        self.raise(|cluster| &mut cluster.corrupt, member, is_raised)
    }

    fn raise(
        &mut self,
        of: fn(&mut Cluster) -> &mut BTreeSet<u64>,
        member: u64,
        is_raised: bool,
    ) -> bool {
        let alarms = of(self.cluster_mut());
        if is_raised { alarms.insert(member) } else { alarms.remove(&member) }
    }

    /// Records a member's new incarnation.
    pub(crate) fn rejoin(&mut self, rejoin: Rejoin) {
        self.cluster_mut().rejoin(rejoin);
    }

    /// Returns the users, roles and tokens.
    pub(crate) fn auth(&self) -> &AuthState {
        &self.memory.auth
    }

    /// Applies a change to the users or roles.
    pub(crate) fn change_auth(&mut self, change: &AuthChange) -> Result<(), Rejected> {
        self.set_auth(self.auth().changed(change)?);
        Ok(())
    }

    /// Registers a simple token, and returns the index of its log entry.
    pub(crate) fn log_in(&mut self, login: &Login) -> Result<u64, Rejected> {
        let index = self.memory.state.applied.index + 1;
        self.set_auth(self.auth().logged_in(index, login).map_err(Rejected::Auth)?);
        Ok(index)
    }

    fn set_auth(&mut self, auth: AuthState) {
        self.memory.unwritten.auth |= auth.is_used();
        self.memory.auth = Arc::new(auth);
    }

    /// Returns the keys attached to the lease `id`.
    pub(crate) fn lease_keys(&self, id: i64) -> Vec<Bytes> {
        self.memory.leases.keys(id)
    }

    /// Returns whether the lease `id` exists.
    pub(crate) fn has_lease(&self, id: i64) -> bool {
        self.memory.leases.get(id).is_some()
    }

    /// Grants a lease.
    pub(crate) fn grant_lease(&mut self, id: i64, ttl: i64) -> Result<(), Rejected> {
        if self.has_lease(id) {
            return Err(Rejected::LeaseExists);
        }
        let granted = self.memory.state.applied.index + 1;
        self.change_lease(id, Some(Lease { ttl, remaining: 0, granted, noted: 0 }));
        Ok(())
    }

    /// Checkpoints a lease's remaining TTL, unless its version differs from `seen`.
    pub(crate) fn note_lease(&mut self, id: i64, seen: LeaseVersion, remaining: i64) {
        if let Some(lease) = self.lease_at_version(id, seen) {
            let noted = self.memory.state.applied.index + 1;
            self.change_lease(id, Some(Lease { remaining, noted, ..lease }));
        }
    }

    /// Returns the lease `id`, if its version equals `seen`.
    pub(crate) fn lease_at_version(&self, id: i64, seen: LeaseVersion) -> Option<Lease> {
        self.memory.leases.get(id).filter(|lease| lease.mark() == seen)
    }

    /// Revokes a lease and deletes its attached keys.
    pub(crate) fn end_lease(&mut self, id: i64) -> Result<(), StoreError> {
        for key in self.memory.leases.keys(id) {
            let entry = self.view().current(&key);
            let missing =
                || StoreError::Corrupt(format!("a key attached to lease {id:x} is missing"));
            self.delete(entry.ok_or_else(missing)?)?;
        }
        self.change_lease(id, None);
        Ok(())
    }

    fn change_lease(&mut self, id: i64, lease: Option<Lease>) {
        if let Some(Lease { granted, ttl, remaining, .. }) = lease {
            let index = self.memory.state.applied.index + 1;
            crate::probe::storage(StorageEvent::LeaseStored { index, id, granted, ttl, remaining });
        }
        match lease {
            Some(lease) => self.memory.leases.put(id, lease),
            None => self.memory.leases.remove(id),
        }
        self.memory.unwritten.leases.insert(id);
    }

    /// Returns the revision after the last completed request.
    pub(crate) fn revision(&self) -> i64 {
        self.memory.state.revision
    }

    /// Returns a read view that includes the current request's changes so far.
    pub(crate) fn view(&self) -> View<'_> {
        self.memory.view(self.seen_revision())
    }

    /// Returns the revision visible to the current request: the next one, once the request has changed something.
    fn seen_revision(&self) -> i64 {
        self.memory.state.revision + i64::from(!self.events.is_empty())
    }

    /// Ends the request and returns its changes, if there are any.
    pub(crate) fn end_request(&mut self) -> Option<Changes> {
        let events = std::mem::take(&mut self.events);
        if events.is_empty() {
            return None;
        }
        self.memory.state.revision += 1;
        Some((self.memory.state.revision, events))
    }

    /// Validates a put that is not part of a transaction.
    ///
    /// # Source
    /// etcd `txn/put.go`: the lease is looked up first, then the key.
    pub(crate) fn check_put(&self, request: &PutRequest) -> Result<(), Rejected> {
        check_lease(request, &|id| self.has_lease(id))?;
        self.view().check_key_exists(request)
    }

    /// Puts a key. The request must have passed [`Writer::check_put`] or the transaction's validation.
    pub(crate) fn put(&mut self, request: &PutRequest) -> Result<PutResponse, StoreError> {
        let main = self.memory.state.revision + 1;
        let before = self.view().current(&request.key);
        let is_needed = self.wants_previous || request.needs_previous();
        let read = before.filter(|entry| is_needed || self.view().is_in_memory(entry));
        if read != before {
            probe!("put does not read the previous value");
        }
        let prev_kv = read.map(|entry| self.view().kv(&entry)).transpose()?;
        let mut put = Record {
            key: &request.key[..],
            value: &request.value[..],
            create_revision: before.map_or(main, |entry| entry.create_revision),
            version: before.map_or(1, |entry| entry.version + 1),
            lease: request.lease,
        };
        if let Some(kv) = &prev_kv {
            if request.ignore_value {
                put.value = &kv.value;
            }
            if request.ignore_lease {
                put.lease = kv.lease;
            }
        }
        if planted!("nondeterministic_apply") && self.misreads(put.key) {
            put.value = &put.value[..put.value.len().saturating_sub(1)];
        }
        let told = match before {
            Some(entry) if entry.revision.main == main => {
                self.view().kv_before(&request.key, put.version, main)?
            }
            _ => prev_kv.clone(),
        };
        self.add(&put, EventKind::Put, told);
        Ok(PutResponse { revision: main, prev_kv: prev_kv.filter(|_| request.prev_kv) })
    }

    /// Deletes the keys of a range.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, StoreError> {
        let seen = self.seen_revision();
        let found: Vec<IndexEntry> = self.memory.index.range(&request.range, seen).collect();
        let mut response =
            DeleteRangeResponse { deleted: found.len() as i64, ..Default::default() };
        for entry in found {
            let prev_kv = self.delete(entry)?;
            if request.prev_kv {
                response.prev_kvs.push(prev_kv);
            }
        }
        response.revision = self.seen_revision();
        Ok(response)
    }

    /// Deletes an existing key and returns its previous key-value pair.
    fn delete(&mut self, entry: IndexEntry) -> Result<KeyValue, StoreError> {
        let main = self.memory.state.revision + 1;
        let prev_kv = self.view().kv(&entry)?;
        let key = &prev_kv.key;
        let is_changed_twice = entry.revision.main == main;
        // Planted bug: the event's `prev_kv` is the value from earlier in the same transaction.
        let is_changed_twice =
            if planted!("prev_kv_from_inside_txn") { false } else { is_changed_twice };
        let told = if is_changed_twice {
            self.view().kv_before(key, 0, main)?
        } else {
            Some(prev_kv.clone())
        };
        self.add(&Record::tombstone(&key[..]), EventKind::Delete, told);
        Ok(prev_kv)
    }

    fn add(&mut self, added: &Record<&[u8]>, kind: EventKind, prev_kv: Option<KeyValue>) {
        let sub = u32::try_from(self.events.len()).expect("a request has fewer changes than 2^32");
        let revision = Revision { main: self.memory.state.revision + 1, sub };
        // The write buffer, the cache and the event share one allocation.
        let sealed = Bytes::from(added.seal(revision));
        let added = Record::of_new(&sealed);
        let event = Event { kind, kv: added.clone().into_kv(revision.main), prev_kv };
        self.memory.leases.attach(&added.key, added.lease);
        self.memory.index.add(&added.key, IndexEntry::of(&added.outline(revision, &sealed)));
        self.memory.records.add(revision, sealed);
        self.memory.values.keep(revision, added);
        if self.events.is_empty() {
            // Most requests have one event, and the watch hub retains this vector, so avoid spare capacity.
            self.events.reserve_exact(1);
        }
        self.events.push(event);
    }

    /// Selects a different subset of keys on each member, to make apply nondeterministic (planted bug C14).
    fn misreads(&self, key: &[u8]) -> bool {
        crc32c::crc32c_append(crc32c::crc32c(&self.member.to_le_bytes()), key).is_multiple_of(16)
    }
}

impl View<'_> {
    /// Checks that the key exists if the put has `ignore_value` or `ignore_lease`.
    pub(crate) fn check_key_exists(&self, request: &PutRequest) -> Result<(), Rejected> {
        let keeps = request.ignore_value || request.ignore_lease;
        if keeps && self.current(&request.key).is_none() {
            return Err(Rejected::KeyNotFound);
        }
        Ok(())
    }
}

/// Checks that the put's lease, if it has one, exists.
pub(crate) fn check_lease(
    request: &PutRequest,
    has_lease: &dyn Fn(i64) -> bool,
) -> Result<(), Rejected> {
    let is_there = request.lease == 0 || has_lease(request.lease);
    if is_there { Ok(()) } else { Err(Rejected::LeaseNotFound) }
}
