//! Decides whether a request can be served inline, without disk I/O or a switch to a blocking thread.
//!
//! That requires all of its records to be in memory, either in the store's own caches or in the OS page cache.

use super::index::IndexEntry;
use super::range::{View, has_bounds};
use super::storage::guarded;
use super::{ApplyResult, Store};
use crate::command::{Body, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};

/// The highest `limit` of a range that is served inline.
const INLINE_LIMIT_MAX: i64 = 4;

impl Store {
    /// Serves a range inline if it is cheap and needs no disk I/O. Returns `None` otherwise.
    pub fn range_at_once(&self, request: &RangeRequest) -> Option<ApplyResult<RangeResponse>> {
        let RangeRequest { range, revision, count_only, .. } = request;
        let readable = self.try_readable()?;
        let view = readable.view();
        if let Some(found) = view.get_cached(request) {
            return Some(self.check_not_failed().map(|()| Ok(found)));
        }
        let is_current = *revision <= 0;
        let is_key_cached = if range.is_single() {
            view.is_key_cached(&range.key, if is_current { i64::MAX } else { *revision })
        } else {
            *count_only && is_current || view.is_range_cached(request)
        };
        let answer = || self.check_not_failed().and_then(|()| guarded(|| view.range(request)));
        is_key_cached.then(answer)
    }

    /// Returns whether these commands can be applied without waiting for the disk.
    pub(crate) fn can_apply_inline<'b>(&self, mut bodies: impl Iterator<Item = &'b Body>) -> bool {
        let memory = self.memory_even_if_failed();
        let has_room = memory.records.recent_bytes() < self.limits().unstored_bytes;
        let view = memory.view(memory.state.revision);
        has_room && bodies.all(|body| view.is_command_cached(body, self.wants_previous()))
    }
}

impl View<'_> {
    /// Serves the most common range, the current value of one cached key, with one lookup in the index and the cache.
    fn get_cached(&self, request: &RangeRequest) -> Option<RangeResponse> {
        let RangeRequest { range, revision, count_only, keys_only, .. } = request;
        if !range.is_single() || *revision > 0 || *count_only || *keys_only || has_bounds(request) {
            return None;
        }
        let entry = self.current(&range.key)?;
        let kvs = vec![self.values.get(entry.revision)?.into_kv(entry.revision.main)];
        Some(RangeResponse { revision: self.revision, kvs, more: false, count: 1 })
    }

    /// Returns whether the key's record at `revision` is cached, or the key does not exist.
    fn is_key_cached(&self, key: &[u8], revision: i64) -> bool {
        let found = self.index.get(key, revision);
        found.is_none_or(|entry| self.is_record_cached(&entry))
    }

    fn is_record_cached(&self, entry: &IndexEntry) -> bool {
        self.is_in_memory(entry) || self.records.is_cached(entry.revision)
    }

    /// Returns whether the range has a small limit, and its first keys and its count are available without disk I/O.
    fn is_range_cached(&self, request: &RangeRequest) -> bool {
        let is_plain = request.sort.is_none() && !has_bounds(request);
        if !is_plain || !(1..=INLINE_LIMIT_MAX).contains(&request.limit) {
            return false;
        }
        // One extra key determines the response's `more` flag.
        let (limit, revision) = (request.limit as usize, self.read_revision(request));
        self.index.is_range_cheap(&request.range, revision, limit + 1)
            && self
                .index
                .range(&request.range, revision)
                .take(limit)
                .all(|entry| self.is_record_cached(&entry))
    }

    /// Returns whether the record can be read without accessing the file.
    pub(super) fn is_in_memory(&self, entry: &IndexEntry) -> bool {
        self.values.holds(entry.revision) || self.records.is_recent(entry.revision)
    }

    /// Returns whether the put's previous record is cached or not needed.
    fn is_put_cached(&self, put: &PutRequest, wants_previous: bool) -> bool {
        !(wants_previous || put.needs_previous()) || self.is_key_cached(&put.key, i64::MAX)
    }

    /// Returns whether the command reads only single keys, all of them cached.
    fn is_command_cached(&self, body: &Body, wants_previous: bool) -> bool {
        match body {
            Body::Put(put) => self.is_put_cached(put, wants_previous),
            Body::Txn(txn) => self.is_txn_cached(txn, wants_previous),
            Body::LeaseGrant(_) => true,
            _ => false,
        }
    }

    fn is_txn_cached(&self, txn: &TxnRequest, wants_previous: bool) -> bool {
        let mut compared = txn.compare.iter().map(|compare| &compare.range);
        let mut ops = txn.success.iter().chain(&txn.failure);
        compared.all(|range| range.is_single() && self.is_key_cached(&range.key, i64::MAX))
            && ops.all(|op| match op {
                RequestOp::Range(request) => {
                    let RangeRequest { range, revision, .. } = request;
                    *revision <= 0 && range.is_single() && self.is_key_cached(&range.key, i64::MAX)
                }
                RequestOp::Put(put) => self.is_put_cached(put, wants_previous),
                RequestOp::DeleteRange(_) => false,
                RequestOp::Txn(inside) => self.is_txn_cached(inside, wants_previous),
            })
    }
}
