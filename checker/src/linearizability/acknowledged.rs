//! The changes that acknowledged writes made in every order, and the responses that contradict them. Needs no search.

use std::collections::{BTreeMap, BTreeSet};

use super::observations::{self, Observation, Source};
use super::ops::Ops;
use crate::anomaly::{LOST_WRITE, WRONG_RESPONSE};
use crate::display;
use crate::history::{Blob, EventType, KeyValue, PlainOp, Record, Request, Response, ResponseOp};
use crate::verdict::{LINEARIZABILITY, SERIALIZABLE, Violation};

/// A change that a write's request and response prove.
pub(crate) struct KnownChange<'a> {
    pub(crate) key: &'a Blob,
    pub(crate) kind: EventType,
    /// The value of a put without `ignore_value`.
    value: Option<&'a Blob>,
}

impl KnownChange<'_> {
    /// Returns whether this change is a put of `key` that can have stored `value`, if one is given.
    pub(crate) fn puts(&self, key: &Blob, value: Option<&Blob>) -> bool {
        let has_value = self.value.zip(value).is_none_or(|(own, other)| own == other);
        self.kind == EventType::Put && self.key == key && has_value
    }
}

/// The known changes of each acknowledged revision: all its puts, and the deletions whose keys are recorded.
pub(crate) type KnownChanges<'a> = BTreeMap<i64, Vec<KnownChange<'a>>>;

pub(crate) fn known_changes<'a>(ops: &Ops<'a>) -> KnownChanges<'a> {
    ops.made().map(|(revision, place)| (revision, changes_of(ops.record(place)))).collect()
}

fn changes_of(record: &Record) -> Vec<KnownChange<'_>> {
    let ops: Vec<_> = match (&record.request, &record.response) {
        (Request::Put(put), _) => vec![(PlainOp::Put(put), None)],
        (Request::DeleteRange(delete), Some(Response::DeleteRange(answer))) => {
            vec![(PlainOp::DeleteRange(delete), Some(answer))]
        }
        (Request::Txn(txn), Some(Response::Txn(answer))) => txn
            .answered_ops(answer)
            .map(|(op, answer)| match answer {
                ResponseOp::DeleteRange(answer) => (op, Some(answer)),
                _ => (op, None),
            })
            .collect(),
        _ => Vec::new(),
    };
    let deleted = |key| KnownChange { key, kind: EventType::Delete, value: None };
    let mut changes = Vec::new();
    for op in ops {
        match op {
            (PlainOp::Put(put), _) => {
                let value = (!put.ignore_value).then_some(&put.value);
                changes.push(KnownChange { key: &put.key, kind: EventType::Put, value });
            }
            (PlainOp::DeleteRange(delete), Some(answer)) if delete.range_end.is_empty() => {
                changes.extend((answer.deleted > 0).then(|| deleted(&delete.key)));
            }
            (_, Some(answer)) => changes.extend(answer.prev_kvs.iter().map(|kv| deleted(&kv.key))),
            _ => {}
        }
    }
    changes
}

/// Returns the first linearizable response, and the first serializable one, with a key that an acknowledged write
/// did not put as shown, or had already replaced.
pub(crate) fn wrong_keys(ops: &Ops<'_>, known: &KnownChanges<'_>) -> Vec<Violation> {
    let changes = known.iter().flat_map(|(at, changes)| changes.iter().map(|it| (it.key, *at)));
    let changed: BTreeSet<(&Blob, i64)> = changes.collect();
    let wrong = |source: Source, kv: &KeyValue, keys_only: bool, at: i64| {
        let (written, value) = (kv.mod_revision, (!keys_only).then_some(&kv.value));
        let is_put =
            |changes: &Vec<KnownChange<'_>>| changes.iter().any(|it| it.puts(&kv.key, value));
        if !known.get(&written).is_none_or(is_put) {
            return Some((written, WRONG_RESPONSE, "did not put that at"));
        }
        let read = at.saturating_sub(i64::from(source.mutator));
        let (key, next) = changed.range((&kv.key, written.checked_add(1)?)..).next()?;
        (**key == kv.key && *next <= read).then_some((*next, LOST_WRITE, "had changed that key at"))
    };
    let first = |checker, sources: Vec<Source>| {
        let mut found = None;
        observations::each_of(ops, sources.into_iter(), |source, observation| {
            if found.is_none()
                && let Observation::There { kv, keys_only, at } = observation
                && let Some((revision, anomaly, what)) = wrong(source, kv, keys_only, at)
                && let Some(writer) = ops.mutator(revision)
            {
                let (record, writer) = (ops.record(source.place), ops.record(writer));
                let reason = format!(
                    "{anomaly}: {} returned {} at revision {}, but {} {what} revision {revision}",
                    display::describe(record),
                    display::key_value(kv),
                    source.revision,
                    display::describe(writer),
                );
                let evidence = vec![record.id, writer.id];
                found = Some(Violation {
                    checker,
                    anomaly: Some(anomaly),
                    reason,
                    evidence,
                    revision: Some(source.revision),
                });
            }
        });
        found
    };
    let linearizable = observations::observers(ops).chain(observations::made(ops)).collect();
    let serializable = first(SERIALIZABLE, observations::locals(ops).collect());
    first(LINEARIZABILITY, linearizable).into_iter().chain(serializable).collect()
}
