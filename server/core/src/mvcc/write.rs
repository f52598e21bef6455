//! The write path: applies puts, deletes, and lease and cluster changes to the in-memory state.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::event::{Changes, Event, EventKind};
use super::index::IndexEntry;
use super::memory::Memory;
use super::range::{PAIR_BYTES, View};
use super::record::{Record, Revision};
use super::{Cluster, Lease, Store, StoreError};
use crate::auth::AuthState;
use crate::command::{
    Alarm, Attributes, AuthChange, CorruptAlarm, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    LeaseVersion, Login, MemberChange, ProposalId, PutRequest, PutResponse, Rejected, Rejoin,
    RevisionSkip,
};
use crate::consensus::types::Membership;
use crate::limits::{EVENTS_BYTES_MAX, RESPONSE_BYTES_MAX};
use crate::mvcc::AppliedMark;
use crate::probe::StorageEvent;
use crate::{planted, probe};

/// The number of keys that a delete takes from the index at a time.
const DELETE_STEP_KEYS: usize = if cfg!(any(test, madsim)) { 3 } else { 1024 };

/// Exclusive write access to the store while one batch of entries is applied.
///
/// All changes of a request share the next revision, which becomes current at [`Writer::end_request`]. A request is
/// validated before its first change, so it is atomic.
pub(crate) struct Writer<'m> {
    pub memory: &'m mut Memory,
    member: u64,
    is_keyless: bool,
    /// The number of changes that the first step of a compaction prunes from the index.
    pub(super) compaction_step: usize,
    /// Whether events must include `prev_kv` even if that needs a disk read.
    wants_previous: bool,
    /// Whether this member proposed the current command. Used only by planted bug R12.
    pub is_own: bool,
    request: Request,
    /// The memory that the batch's records, events and responses take so far, in bytes.
    pub held_bytes: usize,
}

/// What the current request has done so far.
#[derive(Default)]
struct Request {
    /// The events, unless they have outgrown [`EVENTS_BYTES_MAX`].
    events: Vec<Event>,
    event_bytes: usize,
    changes: u32,
    has_skipped: bool,
    /// The bytes that its response may still take. `None` if no caller waits here, or the response has outgrown them.
    response_bytes: Option<u64>,
}

impl Request {
    fn keeps_events(&self) -> bool {
        self.event_bytes <= crate::threshold!(EVENTS_BYTES_MAX, 1024)
    }
}

impl Writer<'_> {
    pub(crate) fn new<'m>(memory: &'m mut Memory, store: &Store) -> Writer<'m> {
        let (member, wants_previous) = (store.identity().member_id, store.wants_previous());
        let compaction_step = store.limits().compaction_step_records;
        Writer {
            memory,
            member,
            is_keyless: store.limits().is_keyless,
            compaction_step,
            wants_previous,
            is_own: false,
            request: Request::default(),
            held_bytes: 0,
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

    /// Moves the revision forward. The history before the gap stays readable.
    pub(crate) fn skip_revisions(&mut self, skip: RevisionSkip) {
        if self.is_keyless {
            return;
        }
        // Only one gap is recorded, so an earlier one must lie below the compact revision. It may already.
        let earlier = self.cluster().revision_gap();
        if !earlier.is_empty() {
            let _ = self.compact(earlier.end);
        }
        let gap = skip.gap_after(self.revision());
        self.cluster_mut().published.insert(RevisionSkip::SLOT, RevisionSkip::attributes(&gap));
        self.memory.state.revision = gap.end;
        self.request.has_skipped = true;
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
            self.delete(&key, entry.ok_or_else(missing)?, false)?;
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
        self.memory.state.revision + i64::from(self.request.changes > 0)
    }

    /// Begins a request. Its response has keys and values only if it `has_caller`.
    pub(crate) fn begin_request(&mut self, has_caller: bool) {
        self.request.response_bytes = has_caller.then_some(RESPONSE_BYTES_MAX as u64);
    }

    /// Returns whether the current request's response is complete so far.
    pub(crate) fn is_responding(&self) -> bool {
        self.request.response_bytes.is_some()
    }

    /// Returns whether to add a part to the response. `weigh` gives its size, before anything is read.
    pub(super) fn may_respond(&mut self, weigh: impl FnOnce(&View<'_>) -> u64) -> bool {
        let Some(left) = self.request.response_bytes else { return false };
        let bytes = weigh(&self.view());
        self.request.response_bytes = left.checked_sub(bytes);
        self.held_bytes += bytes.min(left) as usize;
        self.is_responding()
    }

    /// Ends the request and returns its changes, if there are any.
    pub(crate) fn end_request(&mut self) -> Option<Changes> {
        let Request { events, changes, has_skipped, .. } = std::mem::take(&mut self.request);
        if changes == 0 {
            return has_skipped.then(|| (self.revision(), events));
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
        let is_returned = before.is_some_and(|entry| {
            request.prev_kv && self.may_respond(|_| PAIR_BYTES + u64::from(entry.bytes))
        });
        let is_needed = is_returned || request.ignore_value || request.ignore_lease;
        let read = before.filter(|entry| is_needed || self.is_wanted_by_event(entry));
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
        Ok(PutResponse { revision: main, prev_kv: prev_kv.filter(|_| is_returned) })
    }

    /// Deletes the keys of a range.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, StoreError> {
        let seen = self.seen_revision();
        let is_returned =
            request.prev_kv && self.may_respond(|view| view.weigh_all(&request.range));
        let (mut response, mut rest) = (DeleteRangeResponse::default(), request.range.clone());
        loop {
            let found = self.memory.index.range_with_keys(&rest, seen).take(DELETE_STEP_KEYS);
            let found: Vec<_> = found.map(|(key, entry)| (key.to_vec(), entry)).collect();
            response.deleted += found.len() as i64;
            for (key, entry) in &found {
                response.prev_kvs.extend(self.delete(key, *entry, is_returned)?);
            }
            let Some((last, _)) = found.get(DELETE_STEP_KEYS - 1) else { break };
            rest.key = [last, &b"\0"[..]].concat().into();
        }
        response.revision = self.seen_revision();
        Ok(response)
    }

    /// Returns whether an event should get the record of `entry` as its `prev_kv`.
    fn is_wanted_by_event(&self, entry: &IndexEntry) -> bool {
        self.request.keeps_events() && (self.wants_previous || self.view().is_in_memory(entry))
    }

    /// Deletes an existing key, and returns its previous key-value pair if that `is_returned`.
    fn delete(
        &mut self,
        key: &[u8],
        entry: IndexEntry,
        is_returned: bool,
    ) -> Result<Option<KeyValue>, StoreError> {
        let main = self.memory.state.revision + 1;
        let is_read = is_returned || self.is_wanted_by_event(&entry);
        let is_read = if planted!("delete_reads_all_values") { true } else { is_read };
        let prev_kv = is_read.then(|| self.view().kv(&entry)).transpose()?;
        let is_changed_twice = entry.revision.main == main;
        // Planted bug: the event's `prev_kv` is the value from earlier in the same transaction.
        let is_changed_twice =
            if planted!("prev_kv_from_inside_txn") { false } else { is_changed_twice };
        let told = if is_changed_twice && is_read {
            self.view().kv_before(key, 0, main)?
        } else {
            prev_kv.clone()
        };
        self.add(&Record::tombstone(key), EventKind::Delete, told);
        Ok(prev_kv.filter(|_| is_returned))
    }

    fn add(&mut self, added: &Record<&[u8]>, kind: EventKind, prev_kv: Option<KeyValue>) {
        let revision = Revision { main: self.memory.state.revision + 1, sub: self.request.changes };
        self.request.changes = revision.sub.checked_add(1).expect("fewer changes than 2^32");
        // The write buffer, the cache and the event share one allocation.
        let sealed = Bytes::from(added.seal(revision));
        let added = Record::of_new(&sealed);
        let event = Event { kind, kv: added.clone().into_kv(revision.main), prev_kv };
        self.memory.leases.attach(&added.key, added.lease);
        self.memory.index.add(&added.key, IndexEntry::of(&added.outline(revision, &sealed)));
        self.memory.records.add(revision, sealed);
        self.memory.values.keep(revision, added);
        self.held_bytes += event.held_bytes();
        self.request.event_bytes += event.held_bytes();
        if !self.request.keeps_events() {
            crate::at_limit!("EVENTS_BYTES_MAX", true);
            self.request.events = Vec::new();
            return;
        }
        if self.request.events.is_empty() {
            // Most requests have one event, and the watch hub retains this vector, so avoid spare capacity.
            self.request.events.reserve_exact(1);
        }
        self.request.events.push(event);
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
