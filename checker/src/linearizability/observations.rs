//! Extracts observations from responses. An observation is a fact about a single key at one revision.

use super::ops::Ops;
use crate::history::{
    Blob, DeleteRangeRequest, DeleteRangeResponse, EventType, KeyValue, PlainOp, PlainResponse,
    RangeRequest, RangeResponse, Record, Request, Response, ResponseOp, TxnRequest, TxnResponse,
};

/// A fact about a single key, taken from a response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation<'a> {
    /// The key existed at revision `at`: the header revision, or the past revision that the request
    /// read. `keys_only` is set if the response omits values.
    There { kv: &'a KeyValue, keys_only: bool, at: i64 },
    /// The key did not exist at revision `at`.
    Absent { key: &'a Blob, at: i64 },
    /// The request put the key.
    Put { key: &'a Blob },
    /// The request was a single-key delete, and it deleted the key.
    Deleted { key: &'a Blob },
}

/// The response that an observation comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    /// Index in `records`.
    pub(crate) place: u32,
    pub(crate) revision: i64,
    /// Whether the request produced the revision. If so, the response reflects the previous revision,
    /// except for the request's own puts.
    pub(crate) mutator: bool,
}

/// Returns the acknowledged writes that produced a revision.
pub(crate) fn made<'b>(ops: &'b Ops<'_>) -> impl Iterator<Item = Source> + use<'b> {
    ops.made().map(|(revision, place)| Source { place, revision, mutator: true })
}

/// Calls `with` for every observation in a linearizable response.
pub(crate) fn each<'a>(ops: &Ops<'a>, with: impl FnMut(Source, Observation<'a>)) {
    each_of(ops, made(ops).chain(observers(ops)), with);
}

/// Returns the linearizable operations that changed nothing.
pub(super) fn observers<'b>(ops: &'b Ops<'_>) -> impl Iterator<Item = Source> + use<'b> {
    ops.observers.all().iter().map(|&(revision, place)| Source { place, revision, mutator: false })
}

/// Returns the serializable reads.
pub(super) fn locals<'b>(ops: &'b Ops<'_>) -> impl Iterator<Item = Source> + use<'b> {
    ops.locals.all().iter().map(|&(revision, place)| Source { place, revision, mutator: false })
}

/// Calls `with` for every observation in `sources`.
pub(super) fn each_of<'a>(
    ops: &Ops<'a>,
    sources: impl Iterator<Item = Source>,
    with: impl FnMut(Source, Observation<'a>),
) {
    let mut walk = Walk { with, source: Source { place: 0, revision: 0, mutator: false } };
    for source in sources {
        walk.source = source;
        let record = ops.record(source.place);
        match (&record.request, &record.response) {
            (Request::Range(request), Some(Response::Range(answer))) => {
                walk.range(request, answer);
            }
            (Request::Put(put), Some(Response::Put(answer))) => {
                walk.put(&put.key, answer.prev_kv.as_ref());
                if put.prev_kv && answer.prev_kv.is_none() {
                    walk.emit(Observation::Absent { key: &put.key, at: source.revision - 1 });
                }
            }
            (Request::DeleteRange(delete), Some(Response::DeleteRange(answer))) => {
                walk.delete(delete, answer);
                if delete.range_end.is_empty() && answer.deleted > 0 {
                    walk.emit(Observation::Deleted { key: &delete.key });
                }
            }
            (Request::Txn(request), Some(Response::Txn(answer))) => walk.txn(request, answer),
            _ => {}
        }
    }
}

/// Calls `with` for every version and deletion of a key in a watch event.
pub(super) fn each_event<'a>(ops: &Ops<'a>, mut with: impl FnMut(Source, Observation<'a>)) {
    for (place, record) in (0..).zip(ops.records) {
        let Some(Response::Watch(response)) = &record.response else { continue };
        let revisions = response.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision);
        for (event, is_all_deletes) in revisions.flat_map(|events| {
            let is_all_deletes = events.iter().all(|it| it.kind == EventType::Delete);
            events.iter().map(move |event| (event, is_all_deletes))
        }) {
            let revision = event.kv.mod_revision;
            // A transaction that also puts may have recreated the key.
            if is_all_deletes {
                let source = Source { place, revision, mutator: false };
                with(source, Observation::Deleted { key: &event.kv.key });
            }
            let put = (event.kind == EventType::Put).then_some((&event.kv, revision));
            let previous = event.prev_kv.as_ref().map(|kv| (kv, revision.saturating_sub(1)));
            // Some histories record no version for events.
            for (kv, at) in put.into_iter().chain(previous).filter(|(kv, _)| kv.version > 0) {
                let source = Source { place, revision: at, mutator: false };
                with(source, Observation::There { kv, keys_only: false, at });
            }
        }
    }
}

struct Walk<With> {
    with: With,
    source: Source,
}

impl<'a, With: FnMut(Source, Observation<'a>)> Walk<With> {
    fn emit(&mut self, observation: Observation<'a>) {
        (self.with)(self.source, observation);
    }

    fn range(&mut self, request: &'a RangeRequest, answer: &'a RangeResponse) {
        let at = if request.revision > 0 { request.revision } else { self.source.revision };
        for kv in &answer.kvs {
            self.emit(Observation::There { kv, keys_only: request.keys_only, at });
        }
        if request.range_end.is_empty() && answer.count == 0 && !self.source.mutator {
            self.emit(Observation::Absent { key: &request.key, at });
        }
    }

    /// Emits the observations for a put. A missing `before` does not prove that the key was absent, because an earlier
    /// operation in the same transaction may have deleted it.
    fn put(&mut self, key: &'a Blob, before: Option<&'a KeyValue>) {
        let at = self.source.revision;
        self.emit(Observation::Put { key });
        if let Some(kv) = before {
            self.emit(Observation::There { kv, keys_only: false, at });
        }
    }

    fn delete(&mut self, request: &'a DeleteRangeRequest, answer: &'a DeleteRangeResponse) {
        let at = self.source.revision;
        for kv in &answer.prev_kvs {
            self.emit(Observation::There { kv, keys_only: false, at });
        }
        if request.range_end.is_empty() && answer.deleted == 0 && !self.source.mutator {
            self.emit(Observation::Absent { key: &request.key, at });
        }
    }

    fn txn(&mut self, request: &'a TxnRequest, answer: &'a TxnResponse) {
        for pair in request.answered_ops(answer) {
            match pair {
                (PlainOp::Range(request), ResponseOp::Range(answer)) => self.range(request, answer),
                (PlainOp::Put(put), ResponseOp::Put(answer)) => {
                    self.put(&put.key, answer.prev_kv.as_ref());
                }
                (PlainOp::DeleteRange(delete), ResponseOp::DeleteRange(answer)) => {
                    self.delete(delete, answer);
                }
                _ => {}
            }
        }
    }
}

/// Returns the first key in the record's response whose `mod_revision` is `revision`.
pub(crate) fn shown_at(record: &Record, revision: i64) -> Option<&KeyValue> {
    match record.response.as_ref()? {
        Response::Range(range) => range.kvs.iter().find(|kv| kv.mod_revision == revision),
        Response::Put(put) => put.prev_kv.as_ref().filter(|kv| kv.mod_revision == revision),
        Response::DeleteRange(delete) => {
            delete.prev_kvs.iter().find(|kv| kv.mod_revision == revision)
        }
        Response::Txn(txn) => inside(txn, revision),
        Response::Watch(watch) => {
            let mut put = watch.events.iter().filter(|event| event.kind == EventType::Put);
            put.find(|event| event.kv.mod_revision == revision).map(|event| &event.kv)
        }
        _ => None,
    }
}

fn inside(txn: &TxnResponse, revision: i64) -> Option<&KeyValue> {
    txn.answers().find_map(|answer| match answer {
        PlainResponse::Range(range) => range.kvs.iter().find(|kv| kv.mod_revision == revision),
        PlainResponse::Put(put) => put.prev_kv.as_ref().filter(|kv| kv.mod_revision == revision),
        PlainResponse::DeleteRange(delete) => {
            delete.prev_kvs.iter().find(|kv| kv.mod_revision == revision)
        }
    })
}
