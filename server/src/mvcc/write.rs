//! Writing: the puts and deletes of one request, all at the next revision.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::event::{Changes, Event, EventKind};
use super::index::IndexEntry;
use super::memory::Memory;
use super::range::View;
use super::record::{Record, Revision};
use super::{Cluster, Lease, Store, StoreError};
use crate::command::{
    Alarm, Attributes, Corruption, DeleteRangeRequest, DeleteRangeResponse, KeyValue, LeaseMark,
    MemberChange, ProposalId, PutRequest, PutResponse, Rejected, Rejoin,
};
use crate::consensus::types::Membership;
use crate::mvcc::AppliedMark;
use crate::{planted, probe};

/// The one writer, while one batch of entries is applied.
///
/// A request's changes are collected until [`Writer::end_request`]; only then does the revision
/// move. A request is checked before its first change, so it happens wholly or not at all.
pub(crate) struct Writer<'m> {
    pub(crate) memory: &'m mut Memory,
    member: u64,
    /// Changes that the index forgets in the first step of a compaction.
    pub(super) compaction_step: usize,
    /// Whether events are to tell the value before a put even if the file has to be read for it.
    wants_previous: bool,
    /// The proposal admitted last is of this member (planted bug R12).
    pub(crate) is_own: bool,
    /// Of the request that is going on.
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

    /// How far the log is applied.
    pub(crate) fn applied(&self) -> AppliedMark {
        self.memory.state.applied
    }

    /// Notes an entry as applied.
    pub(crate) fn set_applied(&mut self, mark: AppliedMark) {
        self.memory.state.applied = mark;
        self.memory.note_checkpoint();
    }

    /// Notes a proposal as applied; false when it must not be applied (again).
    pub(crate) fn admit(&mut self, id: ProposalId) -> bool {
        self.is_own = id.member == self.member;
        let is_new = Arc::make_mut(&mut self.memory.proposals).admit(id);
        self.memory.unwritten.proposals |= is_new;
        is_new
    }

    /// Notes the membership.
    pub(crate) fn set_membership(&mut self, membership: Membership) {
        self.cluster_mut().membership = membership;
    }

    /// Changes who belongs to the cluster, if the change is one.
    pub(crate) fn change_members(&mut self, change: &MemberChange) {
        self.cluster_mut().change_members(change);
    }

    /// What is known of the cluster.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.memory.cluster
    }

    fn cluster_mut(&mut self) -> &mut Cluster {
        self.memory.unwritten.cluster = true;
        Arc::make_mut(&mut self.memory.cluster)
    }

    /// Notes what a member says of itself.
    pub(crate) fn publish(&mut self, attributes: &Attributes) {
        self.cluster_mut().publish(attributes);
    }

    /// Notes an alarm; answers whether it is news.
    pub(crate) fn alarm(&mut self, Alarm { member, is_raised }: Alarm) -> bool {
        self.raise(|cluster| &mut cluster.alarms, member, is_raised)
    }

    /// Notes an alarm about a damaged state; answers whether it is news.
    pub(crate) fn corruption(&mut self, Corruption { member, is_raised }: Corruption) -> bool {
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

    /// Notes that a member begins another life.
    pub(crate) fn rejoin(&mut self, rejoin: Rejoin) {
        self.cluster_mut().rejoin(rejoin);
    }

    /// Whether a lease is there.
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

    /// Notes what a lease has left; nothing if the lease is not as it was `seen`.
    pub(crate) fn note_lease(&mut self, id: i64, seen: LeaseMark, remaining: i64) {
        if let Some(lease) = self.lease_as(id, seen) {
            let noted = self.memory.state.applied.index + 1;
            self.change_lease(id, Some(Lease { remaining, noted, ..lease }));
        }
    }

    /// A lease, if it is as it was seen.
    pub(crate) fn lease_as(&self, id: i64, seen: LeaseMark) -> Option<Lease> {
        self.memory.leases.get(id).filter(|lease| lease.mark() == seen)
    }

    /// Ends a lease, and deletes the keys that hang on it.
    pub(crate) fn end_lease(&mut self, id: i64) -> Result<(), StoreError> {
        for key in self.memory.leases.keys(id) {
            let entry = self.view().current(&key);
            let missing = || StoreError::Corrupt(format!("a key of lease {id:x} is missing"));
            self.delete(entry.ok_or_else(missing)?)?;
        }
        self.change_lease(id, None);
        Ok(())
    }

    fn change_lease(&mut self, id: i64, lease: Option<Lease>) {
        match lease {
            Some(lease) => self.memory.leases.put(id, lease),
            None => self.memory.leases.remove(id),
        }
        self.memory.unwritten.leases.insert(id);
    }

    /// The revision after the requests ended so far.
    pub(crate) fn revision(&self) -> i64 {
        self.memory.state.revision
    }

    /// What an operation of the request that is going on sees.
    pub(crate) fn view(&self) -> View<'_> {
        self.memory.view(self.seen_revision())
    }

    /// One more than before the request, once it has changed something.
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

    /// Whether a put alone may happen.
    ///
    /// # Source
    /// etcd `txn/put.go`: the lease is looked up first, then the key.
    pub(crate) fn check_put(&self, request: &PutRequest) -> Result<(), Rejected> {
        check_lease(request, &|id| self.has_lease(id))?;
        self.view().check_kept(request)
    }

    /// Puts a key. [`Writer::check_put`], or a transaction's check, came before.
    pub(crate) fn put(&mut self, request: &PutRequest) -> Result<PutResponse, StoreError> {
        let main = self.memory.state.revision + 1;
        let before = self.view().current(&request.key);
        let is_needed = self.wants_previous || request.needs_previous();
        let read = before.filter(|entry| is_needed || self.view().is_in_memory(entry));
        if read != before {
            probe!("value before a put is not read");
        }
        let prev_kv = read.map(|entry| self.view().kv(&entry)).transpose()?;
        let mut put = Record {
            key: request.key.clone(),
            value: request.value.clone(),
            create_revision: before.map_or(main, |entry| entry.create_revision),
            version: before.map_or(1, |entry| entry.version + 1),
            lease: request.lease,
        };
        if let Some(kv) = &prev_kv {
            if request.ignore_value {
                put.value = kv.value.clone();
            }
            if request.ignore_lease {
                put.lease = kv.lease;
            }
        }
        if planted!("C14") && self.misreads(&put.key) {
            put.value.truncate(put.value.len().saturating_sub(1));
        }
        let kv = put.clone().into_kv(main);
        let told = match before {
            Some(entry) if entry.revision.main == main => {
                self.view().kv_before(&put.key, put.version, main)?
            }
            _ => prev_kv.clone(),
        };
        self.add(put, Event { kind: EventKind::Put, kv, prev_kv: told });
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

    /// Deletes a key that is there, and returns the key as it was.
    fn delete(&mut self, entry: IndexEntry) -> Result<KeyValue, StoreError> {
        let main = self.memory.state.revision + 1;
        let prev_kv = self.view().kv(&entry)?;
        // A share of the old record would keep its value in memory as long as the tombstone.
        let key = Bytes::copy_from_slice(&prev_kv.key);
        let told = if entry.revision.main == main && !planted!("M16") {
            self.view().kv_before(&key, 0, main)?
        } else {
            Some(prev_kv.clone())
        };
        let kv = KeyValue { key: key.clone(), mod_revision: main, ..KeyValue::default() };
        let event = Event { kind: EventKind::Delete, kv, prev_kv: told };
        self.add(Record::tombstone(key), event);
        Ok(prev_kv)
    }

    fn add(&mut self, added: Record, event: Event) {
        let sub = u32::try_from(self.events.len()).expect("a request has fewer changes than 2^32");
        let revision = Revision { main: self.memory.state.revision + 1, sub };
        let sealed = added.seal(revision);
        self.memory.leases.attach(&added.key, added.lease);
        self.memory.index.add(&added.key, IndexEntry::of(&added.outline(revision, &sealed)));
        self.memory.records.add(revision, sealed);
        self.memory.values.keep(revision, added);
        if self.events.is_empty() {
            // Most requests have one, and the hub keeps them.
            self.events.reserve_exact(1);
        }
        self.events.push(event);
    }

    /// Some keys, others on each member: what apply must never depend on (planted bug C14).
    fn misreads(&self, key: &[u8]) -> bool {
        crc32c::crc32c_append(crc32c::crc32c(&self.member.to_le_bytes()), key).is_multiple_of(16)
    }
}

impl View<'_> {
    /// Whether a put finds what it wants to keep.
    pub(crate) fn check_kept(&self, request: &PutRequest) -> Result<(), Rejected> {
        let keeps = request.ignore_value || request.ignore_lease;
        if keeps && self.current(&request.key).is_none() {
            return Err(Rejected::KeyNotFound);
        }
        Ok(())
    }
}

/// Whether the lease that a put names is there.
pub(crate) fn check_lease(
    request: &PutRequest,
    has_lease: &dyn Fn(i64) -> bool,
) -> Result<(), Rejected> {
    let is_there = request.lease == 0 || has_lease(request.lease);
    if is_there { Ok(()) } else { Err(Rejected::LeaseNotFound) }
}
