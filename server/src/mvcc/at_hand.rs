//! What is *at hand*: it lies in memory, ours or the system's, so that whoever needs it waits for no storage and changes
//! no thread.

use super::index::IndexEntry;
use super::range::{View, has_bounds};
use super::storage::guarded;
use super::{Applies, Store};
use crate::command::{Body, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};

/// A range with a higher limit is read on another thread.
const FEW: i64 = 4;

impl Store {
    /// Answers a range from memory in next to no time, if that can be done.
    pub fn range_at_once(&self, request: &RangeRequest) -> Option<Applies<RangeResponse>> {
        let RangeRequest { range, revision, count_only, .. } = request;
        let readable = self.readable_at_once()?;
        let view = readable.view();
        let is_current = *revision <= 0;
        let is_at_hand = if range.is_single() {
            view.is_at_hand(&range.key, if is_current { i64::MAX } else { *revision })
        } else {
            *count_only && is_current || view.has_first_at_hand(request)
        };
        let answer = || self.check_whole().and_then(|()| guarded(|| view.range(request)));
        is_at_hand.then(answer)
    }

    /// Whether the writer finds everything at hand that these commands need, and need not wait for the storage.
    pub(crate) fn has_all_at_hand<'b>(&self, mut bodies: impl Iterator<Item = &'b Body>) -> bool {
        let memory = self.memory_even_if_failed();
        let has_room = memory.records.recent_bytes() < self.limits().unstored_bytes;
        let view = memory.view(memory.state.revision);
        has_room && bodies.all(|body| view.has_at_hand(body, self.wants_previous()))
    }
}

impl View<'_> {
    /// Whether a key's value as of `revision` is in memory, or there is none.
    fn is_at_hand(&self, key: &[u8], revision: i64) -> bool {
        let found = self.index.get(key, revision);
        found.is_none_or(|entry| self.has_record_at_hand(&entry))
    }

    fn has_record_at_hand(&self, entry: &IndexEntry) -> bool {
        self.is_in_memory(entry) || self.records.is_cached(entry.revision)
    }

    /// Whether a range asks for its first few keys, and these and its count are at hand.
    fn has_first_at_hand(&self, request: &RangeRequest) -> bool {
        let is_plain = request.sort.is_none() && !has_bounds(request);
        if !is_plain || !(1..=FEW).contains(&request.limit) {
            return false;
        }
        // One more tells whether there are more.
        let (limit, revision) = (request.limit as usize, self.asked_revision(request));
        self.index.finds_at_once(&request.range, revision, limit + 1)
            && self
                .index
                .range(&request.range, revision)
                .take(limit)
                .all(|entry| self.has_record_at_hand(&entry))
    }

    /// Whether a record is read without the file.
    pub(super) fn is_in_memory(&self, entry: &IndexEntry) -> bool {
        self.values.holds(entry.revision) || self.records.is_recent(entry.revision)
    }

    /// Whether a put has all at hand that it reads.
    fn has_put_at_hand(&self, put: &PutRequest, wants_previous: bool) -> bool {
        !(wants_previous || put.needs_previous()) || self.is_at_hand(&put.key, i64::MAX)
    }

    /// Whether a command needs a few keys that are at hand, and nothing else.
    fn has_at_hand(&self, body: &Body, wants_previous: bool) -> bool {
        match body {
            Body::Put(put) => self.has_put_at_hand(put, wants_previous),
            Body::Txn(txn) => self.has_txn_at_hand(txn, wants_previous),
            Body::LeaseGrant(_) => true,
            _ => false,
        }
    }

    fn has_txn_at_hand(&self, txn: &TxnRequest, wants_previous: bool) -> bool {
        let mut compared = txn.compare.iter().map(|compare| &compare.range);
        let mut ops = txn.success.iter().chain(&txn.failure);
        compared.all(|range| range.is_single() && self.is_at_hand(&range.key, i64::MAX))
            && ops.all(|op| match op {
                RequestOp::Range(request) => {
                    let RangeRequest { range, revision, .. } = request;
                    *revision <= 0 && range.is_single() && self.is_at_hand(&range.key, i64::MAX)
                }
                RequestOp::Put(put) => self.has_put_at_hand(put, wants_previous),
                RequestOp::DeleteRange(_) => false,
                RequestOp::Txn(inside) => self.has_txn_at_hand(inside, wants_previous),
            })
    }
}
