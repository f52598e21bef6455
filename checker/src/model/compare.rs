//! Compares a recorded response with the model's response, field by field.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::mismatch::{Place, Scope, Step, Verdict};
use super::read::{FORGOTTEN, View, order};
use super::store::Store;
use crate::history::{
    Blob, DeleteRangeResponse, Header, KeyValue, PutResponse, RangeRequest, RangeResponse, Record,
    Request, RequestOp, Response, ResponseOp, SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use crate::releases::reads_index;

/// Returns the first difference between the `expected` and the recorded response. Ignores the top-level header.
pub fn differ(request: &Request, expected: &Response, got: &Response) -> Verdict {
    response(request, expected, got, false)
}

impl Store {
    /// Like [`differ`], but allows the known deviations of the server that responded to `record`.
    pub(crate) fn differ(&self, record: &Record, expected: &Response, got: &Response) -> Verdict {
        response(&record.request, expected, got, self.releases.may_omit_lease(record))
    }
}

impl View<'_> {
    /// See [`Store::differ`].
    pub(crate) fn differ(self, record: &Record, expected: &Response, got: &Response) -> Verdict {
        self.store.differ(record, expected, got)
    }
}

fn response(
    request: &Request,
    expected: &Response,
    got: &Response,
    may_omit_lease: bool,
) -> Verdict {
    let top = &Place::TOP;
    match (request, expected, got) {
        (Request::Range(request), Response::Range(expected), Response::Range(got)) => {
            range(top, request, expected, got, may_omit_lease)
        }
        (_, Response::Put(expected), Response::Put(got)) => put(top, expected, got),
        (_, Response::DeleteRange(expected), Response::DeleteRange(got)) => {
            delete_range(top, expected, got)
        }
        (Request::Txn(request), Response::Txn(expected), Response::Txn(got)) => {
            txn(top, request, expected, got, may_omit_lease)
        }
        (_, Response::LeaseGrant(_), Response::LeaseGrant(_))
        | (_, Response::LeaseRevoke(_), Response::LeaseRevoke(_)) => Ok(()),
        _ => Err(top.wrong(
            "response",
            "the request's type",
            "a response of another type",
            Scope::Nothing,
        )),
    }
}

fn header(place: &Place<'_>, expected: Option<Header>, got: Option<Header>) -> Verdict {
    let (Some(expected), Some(got)) = (expected, got) else { return Ok(()) };
    if got.revision == 0 {
        return Ok(()); // etcd omits the revision in nested transactions
    }
    place.same("header.revision", expected.revision, got.revision, || Scope::Request)
}

fn range(
    place: &Place<'_>,
    request: &RangeRequest,
    expected: &RangeResponse,
    got: &RangeResponse,
    may_omit_lease: bool,
) -> Verdict {
    header(place, expected.header, got.header)?;
    if expected.count == FORGOTTEN {
        return Ok(());
    }
    if expected.kvs != got.kvs {
        kvs(place, request, expected, got, may_omit_lease && reads_index(request))?;
    }
    place.same("count", expected.count, got.count, || Scope::Request)?;
    place.same("more", expected.more, got.more, || Scope::Request)
}

/// A lookup structure for the keys of a response.
enum Keys<'a> {
    /// Sorted by key, without duplicates. `next` speeds up sequential lookups.
    Sorted { kvs: &'a [KeyValue], next: usize },
    /// Unsorted, or with duplicates.
    Mixed(BTreeMap<&'a Blob, &'a KeyValue>),
}

impl<'a> Keys<'a> {
    fn of(kvs: &'a [KeyValue]) -> Keys<'a> {
        if kvs.is_sorted_by(|one, next| one.key < next.key) {
            return Keys::Sorted { kvs, next: 0 };
        }
        Keys::Mixed(kvs.iter().map(|kv| (&kv.key, kv)).collect())
    }

    fn find(&mut self, key: &Blob) -> Option<&'a KeyValue> {
        match self {
            Keys::Sorted { kvs, next } => {
                let is_next = kvs.get(*next).is_some_and(|kv| kv.key == *key);
                let search = || kvs.binary_search_by(|kv| kv.key.cmp(key)).ok();
                let place = if is_next { *next } else { search()? };
                *next = place + 1;
                Some(&kvs[place])
            }
            Keys::Mixed(kvs) => kvs.get(key).copied(),
        }
    }

    fn len(&self) -> usize {
        match self {
            Keys::Sorted { kvs, .. } => kvs.len(),
            Keys::Mixed(kvs) => kvs.len(),
        }
    }
}

/// Compares the keys in a range response. Keys that tie on the sort target may come in any order, and
/// if the limit falls within a tie, any of the tied keys may be returned.
fn kvs(
    place: &Place<'_>,
    request: &RangeRequest,
    expected: &RangeResponse,
    got: &RangeResponse,
    may_omit_lease: bool,
) -> Verdict {
    let mut known = Keys::of(&expected.kvs);
    for (index, kv) in got.kvs.iter().enumerate() {
        if let Some(known) = known.find(&kv.key) {
            let place = Place { outer: Some(place), step: Step::Kv("kvs", index) };
            if may_omit_lease && kv.lease == 0 {
                key_value(&place, &KeyValue { lease: 0, ..known.clone() }, kv)?;
            } else {
                key_value(&place, known, kv)?;
            }
        } else if request.limit == 0 {
            let place = Place { outer: Some(place), step: Step::Kv("kvs", index) };
            let scope = Scope::Key(kv.key.clone());
            return Err(place.wrong("", "absent", kv, scope));
        }
    }
    let mut shown = Keys::of(&got.kvs);
    if request.limit == 0
        && let Some(kv) = expected.kvs.iter().find(|kv| shown.find(&kv.key).is_none())
    {
        let scope = Scope::Key(kv.key.clone());
        return Err(place.wrong("kvs", kv, "without it", scope));
    }
    let (must, is) = (expected.kvs.len(), got.kvs.len());
    place.same("kvs.length", must, is, || Scope::Request)?;
    if shown.len() != is {
        return Err(place.wrong("kvs", "each once", "a key twice", Scope::Nothing));
    }
    let ties = request.sort_target != SortTarget::Key;
    let last = expected.kvs.last();
    for (index, (must, is)) in expected.kvs.iter().zip(&got.kvs).enumerate() {
        let tie = ties && order(request, must, is) == Ordering::Equal;
        let cut =
            expected.more && last.is_some_and(|last| order(request, last, must) == Ordering::Equal);
        if must.key != is.key && !(tie && (cut || known.find(&is.key).is_some())) {
            let place = Place { outer: Some(place), step: Step::Kv("kvs", index) };
            let sorted = request.sort_order != SortOrder::None || ties;
            let scope = if request.limit == 0 && !sorted {
                Scope::Nothing // the same keys in a different order
            } else {
                Scope::Request
            };
            return Err(place.wrong("key", &must.key, &is.key, scope));
        }
    }
    Ok(())
}

fn put(place: &Place<'_>, expected: &PutResponse, got: &PutResponse) -> Verdict {
    header(place, expected.header, got.header)?;
    match (&expected.prev_kv, &got.prev_kv) {
        (Some(expected), Some(got)) => {
            key_value(&Place { outer: Some(place), step: Step::PrevKv }, expected, got)
        }
        (None, Some(got)) => {
            let scope = Scope::Key(got.key.clone());
            Err(place.wrong("prev_kv", "absent", got, scope))
        }
        (Some(expected), None) => {
            let scope = Scope::Key(expected.key.clone());
            Err(place.wrong("prev_kv", expected, "absent", scope))
        }
        (None, None) => Ok(()),
    }
}

fn delete_range(
    place: &Place<'_>,
    expected: &DeleteRangeResponse,
    got: &DeleteRangeResponse,
) -> Verdict {
    header(place, expected.header, got.header)?;
    for (index, pair) in expected.prev_kvs.iter().zip(&got.prev_kvs).enumerate() {
        key_value(
            &Place { outer: Some(place), step: Step::Kv("prev_kvs", index) },
            pair.0,
            pair.1,
        )?;
    }
    place.same("deleted", expected.deleted, got.deleted, || Scope::Request)?;
    let (must, is) = (expected.prev_kvs.len(), got.prev_kvs.len());
    place.same("prev_kvs.length", must, is, || Scope::Request)
}

fn txn(
    place: &Place<'_>,
    request: &TxnRequest,
    expected: &TxnResponse,
    got: &TxnResponse,
    may_omit_lease: bool,
) -> Verdict {
    place.same("succeeded", expected.succeeded, got.succeeded, || Scope::Request)?;
    let (must, is) = (expected.responses.len(), got.responses.len());
    place.same("responses.length", must, is, || Scope::Nothing)?;
    let ops = if expected.succeeded { &request.success } else { &request.failure };
    let answers = expected.responses.iter().zip(&got.responses);
    for (index, (op, (expected, got))) in ops.iter().zip(answers).enumerate() {
        let inner = Place { outer: Some(place), step: Step::Response(index) };
        match (op, expected, got) {
            (RequestOp::Range(request), ResponseOp::Range(expected), ResponseOp::Range(got)) => {
                range(&inner, request, expected, got, may_omit_lease)?;
            }
            (_, ResponseOp::Put(expected), ResponseOp::Put(got)) => put(&inner, expected, got)?,
            (_, ResponseOp::DeleteRange(expected), ResponseOp::DeleteRange(got)) => {
                delete_range(&inner, expected, got)?;
            }
            (RequestOp::Txn(request), ResponseOp::Txn(expected), ResponseOp::Txn(got)) => {
                txn(&inner, request, expected, got, may_omit_lease)?;
            }
            _ => {
                let must = "a response of the operation's type";
                return Err(inner.wrong("", must, "another", Scope::Nothing));
            }
        }
    }
    Ok(())
}

fn key_value(place: &Place<'_>, expected: &KeyValue, got: &KeyValue) -> Verdict {
    if expected == got {
        return Ok(());
    }
    let scope = || Scope::Key(expected.key.clone());
    place.same("key", &expected.key, &got.key, || Scope::Request)?;
    place.same("mod_revision", expected.mod_revision, got.mod_revision, scope)?;
    place.same("value", &expected.value, &got.value, scope)?;
    place.same("create_revision", expected.create_revision, got.create_revision, scope)?;
    place.same("version", expected.version, got.version, scope)?;
    place.same("lease", expected.lease, got.lease, scope)
}
