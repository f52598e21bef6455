//! Finds the keys that an answer to a range leaves out, and thereby shows to be absent.
//!
//! An answer shows every key of its range, unless the request filters by revision or asks for the
//! count alone. If the limit cuts the answer short, an answer in ascending order of keys still shows
//! every key up to its last. The replay compares the keys with the model's answer. So
//! in every order that it accepts, a key that is left out did not exist at the revision read.

use super::key_timeline::KeyTimeline;
use super::observations::Source;
use super::ops::Ops;
use crate::history::{
    Blob, PlainOp, RangeRequest, RangeResponse, Request, Response, ResponseOp, SortOrder,
    SortTarget,
};
use crate::model::{KeyIndex, Span};

/// An answer that shows all keys of a span.
pub(super) struct Listing<'a> {
    /// The revision that was read.
    pub(super) at: i64,
    span: Span,
    answer: &'a RangeResponse,
}

impl<'a> Listing<'a> {
    /// None if the answer may leave out any key. A read of one key is an observation already.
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
        // Some recordings lack `more`. An answer that fills its limit may be cut short.
        let is_full = request.limit > 0 && answer.kvs.len() as i64 >= request.limit;
        let end = if answer.more || is_full {
            // As the end of a span, the least key would mean all keys.
            let last = answer.kvs.last().filter(|last| ascends && last.key > request.key)?;
            &last.key
        } else {
            &request.range_end
        };
        let at = if request.revision > 0 { request.revision } else { revision };
        Some(Listing { at, span: Span::new(&request.key, end), answer })
    }

    /// The numbers of the keys that the answer leaves out. `keys` are sorted, each with its number.
    fn omitted(&self, keys: &[(&Blob, u32)]) -> impl Iterator<Item = u32> {
        let mut shown: Vec<&Blob> = self.answer.kvs.iter().map(|kv| &kv.key).collect();
        shown.sort_unstable();
        let from = keys.partition_point(|(key, _)| **key < self.span.key);
        let within = keys[from..].iter().take_while(|(key, _)| self.span.contains(key));
        within.filter(move |(key, _)| shown.binary_search(key).is_err()).map(|(_, number)| *number)
    }
}

/// The listings in answers that changed nothing, by the revision read. The replay may not know the
/// store before its first revision, so reads of that past are left out.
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

/// Enters into the timelines when their keys were absent. The timelines have their answered puts.
///
/// A key stays absent until a hole or a put of it. Only the first absence of such a stretch is
/// entered, so many reads of one range take no more memory than one.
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
