//! Infers that keys were absent because a range response omits them.
//!
//! A response lists every key in its range, unless the request filters by revision or is count-only.
//! If the limit truncates a response sorted by ascending key, it still lists every key up to its last
//! one. The replay compares the keys with the model's response, so in every order that it accepts, an
//! omitted key did not exist at the revision that was read.

use super::key_timeline::KeyTimeline;
use super::observations::Source;
use super::ops::Ops;
use crate::history::{
    Blob, PlainOp, RangeRequest, RangeResponse, Request, Response, ResponseOp, SortOrder,
    SortTarget,
};
use crate::model::{KeyIndex, Span};

/// A range response that lists all keys in `span`.
pub(super) struct Listing<'a> {
    /// The revision that was read.
    pub(super) at: i64,
    span: Span,
    answer: &'a RangeResponse,
}

impl<'a> Listing<'a> {
    /// Returns `None` if the response may omit existing keys. Single-key reads are left to `observations`.
    fn of(request: &RangeRequest, answer: &'a RangeResponse, revision: i64) -> Option<Self> {
        let filters = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        if request.range_end.is_empty() || request.count_only || filters != [0; 4] {
            return None;
        }
        let ascends =
            request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
        // Some histories do not record `more`, so a response that reaches its limit may be truncated.
        let is_full = request.limit > 0 && answer.kvs.len() as i64 >= request.limit;
        let end = if answer.more || is_full {
            // The last key must be above the first: as a range end, `\0` would mean all keys.
            let last = answer.kvs.last().filter(|last| ascends && last.key > request.key)?;
            &last.key
        } else {
            &request.range_end
        };
        let at = if request.revision > 0 { request.revision } else { revision };
        Some(Listing { at, span: Span::new(&request.key, end), answer })
    }

    /// Returns the indexes of the keys that the response omits. `keys` holds sorted (key, index) pairs.
    fn omitted(&self, keys: &[(&Blob, u32)]) -> impl Iterator<Item = u32> {
        let mut shown: Vec<&Blob> = self.answer.kvs.iter().map(|kv| &kv.key).collect();
        shown.sort_unstable();
        let from = keys.partition_point(|(key, _)| **key < self.span.key);
        let within = keys[from..].iter().take_while(|(key, _)| self.span.contains(key));
        within.filter(move |(key, _)| shown.binary_search(key).is_err()).map(|(_, number)| *number)
    }
}

/// Returns the complete range responses of read-only operations, sorted by the revision read. Skips
/// reads at or before the initial revision, whose state the replay may not know.
pub(super) fn listings<'a>(
    ops: &Ops<'a>,
    sources: impl Iterator<Item = Source>,
) -> Vec<Listing<'a>> {
    let mut all = Vec::new();
    for Source { place, revision, .. } in sources.filter(|source| !source.mutator) {
        let record = ops.record(place);
        match (&record.request, &record.response) {
            (Request::Range(request), Some(Response::Range(answer))) => {
                all.extend(Listing::of(request, answer, revision));
            }
            (Request::Txn(request), Some(Response::Txn(answer))) => {
                for pair in request.answered_ops(answer) {
                    if let (PlainOp::Range(request), ResponseOp::Range(answer)) = pair {
                        all.extend(Listing::of(request, answer, revision));
                    }
                }
            }
            _ => {}
        }
    }
    all.retain(|listing| listing.at > ops.base);
    all.sort_by_key(|listing| listing.at);
    all
}

/// Adds the revisions at which keys were absent to `timelines`, which must already contain the
/// acknowledged puts.
///
/// A key stays absent until the next put of it or the next unclaimed revision. Only the first absence
/// in such an interval is stored, so repeated reads of a range take no extra memory.
pub(super) fn enter(
    ops: &Ops<'_>,
    listings: &[Listing<'_>],
    index: &KeyIndex,
    timelines: &mut [KeyTimeline<'_>],
) {
    let numbers = 0..timelines.len() as u32;
    let mut keys: Vec<(&Blob, u32)> = numbers.map(|number| (index.key(number), number)).collect();
    keys.sort_unstable();
    let holes: Vec<i64> = ops.holes().collect();
    let last = |list: &[i64], at| list[..list.partition_point(|one| *one <= at)].last().copied();
    let mut entered: Vec<Option<i64>> = vec![None; timelines.len()];
    for listing in listings {
        let hole = last(&holes, listing.at);
        for number in listing.omitted(&keys) {
            let (known, entered) = (&mut timelines[number as usize], &mut entered[number as usize]);
            if entered.is_none() || *entered < hole.max(last(&known.puts, listing.at)) {
                known.absent.push(listing.at);
                *entered = Some(listing.at);
            }
        }
    }
}
