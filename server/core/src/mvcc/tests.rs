//! Store tests and their shared helpers: golden scripts, a reference model, crashes and corruption.

pub(crate) mod checkpoints;
mod concurrent_reads;
mod crash;
mod deferred_work;
mod defragment;
pub(crate) mod disk;
pub(crate) mod model;
mod property;
mod records;
mod repair;
mod script;
pub(crate) mod script_syntax;
mod snapshot;
mod stale;
mod versions;

use bytes::Bytes;
use proptest::prelude::ProptestConfig;

use super::{ApplyResult, History, HistorySink, Store, StoreError};
use crate::apply::{self, Answer};
use crate::command::{
    Applied, Body, Command, Header, KeyRange, MemberChange, MemberChangeKind, MemberRecord,
    ProposalId, PutRequest, Rejected,
};
use crate::consensus::types::{Entry, Membership, Payload, SnapshotMark};
use crate::identity::Identity;
use crate::limits::StoreLimits;

pub(crate) const IDENTITY: Identity = Identity { cluster_id: 0xc1, member_id: 0xa };

/// Limits that disable all caching and write buffering, so that every read goes to the file.
pub(crate) const UNCACHED: StoreLimits =
    StoreLimits { values_bytes: 0, unstored_bytes: 0, cache_bytes: 0, ..StoreLimits::USUAL };

/// Returns the default limits for each backend.
pub(crate) fn backends() -> [StoreLimits; 2] {
    [false, true].map(|is_redb| StoreLimits { is_redb, ..StoreLimits::default() })
}

/// Returns a proptest configuration that runs `count` cases.
pub(crate) fn cases(count: u32) -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(count) }
}

/// Returns a log entry that carries `body`.
pub(crate) fn entry(index: u64, body: Body) -> Entry {
    let id = ProposalId { member: IDENTITY.member_id, boot: 1, sequence: index };
    let command = Command { header: Header::of(id), body };
    Entry { term: 1, index, payload: Payload::Command(command.encode()) }
}

/// Returns an entry that adds a member to the initial members `founders`, and the resulting configuration.
pub(crate) fn entry_that_adds(index: u64, founders: &[u64], added: u64) -> (Entry, Membership) {
    let record = |id: u64| MemberRecord {
        id,
        name: String::new(),
        peer_urls: vec![format!("http://10.0.0.{id}:2380")],
        peer_addr: ([10, 0, 0, id as u8], 2380).into(),
        is_learner: false,
    };
    let change = MemberChange {
        kind: MemberChangeKind::Add(record(added)),
        founders: founders.iter().map(|id| record(*id)).collect(),
        is_strict: false,
        learners_max: 1,
    };
    let voters = founders.iter().copied().chain([added]).collect();
    let membership = Membership { voters, ..Membership::default() };
    let Payload::Command(command) = entry(index, Body::Member(change)).payload else {
        unreachable!("entry() returns a command payload")
    };
    let payload = Payload::Membership { membership: Box::new(membership.clone()), command };
    (Entry { term: 3, index, payload }, membership)
}

/// Applies one command at the next log index.
pub(crate) fn apply_one(store: &Store, body: Body) -> Result<Applied, Rejected> {
    let entry = entry(store.applied().index + 1, body);
    let mut outcome = apply::apply_batch(store, &[entry]).unwrap();
    let (_, answer): Answer = outcome.answers.remove(0);
    answer
}

pub(crate) fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease: 0,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
    }
}

pub(crate) fn range(key: &str, end: &str) -> KeyRange {
    KeyRange {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
    }
}

/// Exports a complete snapshot, and returns its log position and its chunks.
pub(crate) fn exported(store: &Store) -> Result<(SnapshotMark, Vec<Bytes>), StoreError> {
    let (mark, mut export) = store.export()?;
    let mut chunks = Vec::new();
    while let Some(chunk) = export.next_chunk()? {
        chunks.push(chunk);
    }
    Ok((mark, chunks))
}

/// A watcher with an unlimited buffer, which accepts every change whose key matches the predicate.
pub(crate) struct Greedy<F>(pub(crate) F);

impl<F: Fn(&[u8]) -> bool> HistorySink for Greedy<F> {
    fn take(&mut self, _: i64, key: &[u8], _: usize) -> bool {
        (self.0)(key)
    }

    fn are_full(&self) -> bool {
        false
    }
}

/// Returns the events in `range` from revision `from` on.
pub(crate) fn events_in(
    store: &Store,
    range: &KeyRange,
    from: i64,
    scan_max: usize,
) -> ApplyResult<History> {
    let readers = &mut Greedy(|key: &[u8]| range.contains(key));
    if range.is_single() {
        return store.events_of_key(&range.key, readers, from, i64::MAX - 1, scan_max);
    }
    store.events(readers, from, i64::MAX - 1, scan_max)
}

/// Returns the range of all keys.
pub(crate) fn all() -> KeyRange {
    range("\0", "\0")
}
