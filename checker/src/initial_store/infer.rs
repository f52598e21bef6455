//! Infers the initial store from the responses, for a history that does not specify it.
//!
//! The store counts as initially non-empty if the revision in the first response exceeds, by more than
//! [`MAX_UNEXPLAINED_REVISIONS`], what the writes called until then could have produced. A smaller excess
//! more likely means a violation on an empty store, or lost records; a recorder that knows the initial
//! revision can specify it. A non-empty store is taken to start at the **base**, the lowest revision that
//! the responses imply. Every other valid start leads through the store at the base, so no generality is lost.
//!
//! The first observation of each key decides. If a response shows the key with a `mod_revision` up to
//! the base, the key existed with exactly that version. If a later response shows it with a
//! `create_revision` up to the base, or a delete or comparison found it before any put, the key existed,
//! and its other fields are synthesized, since they were overwritten before any response showed them.
//! All other keys did not exist.
//!
//! A linearization from such a store shows that the history is legal, since the store may have held
//! exactly that. A contradiction is a violation only if synthesized fields cannot have caused it (see
//! [`InferredStore::proves`]). Otherwise the verdict is unknown.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{
    Blob, Compare, CompareResult, Event, EventType, History, KeyValue, Operand, PlainOp,
    PutRequest, Record, Request, Response, ResponseOp, Role, TxnRequest, TxnResponse, role,
};
use crate::linearizability::observations::{self, Observation};
use crate::linearizability::ops::Ops;
use crate::linearizability::{CheckedRange, MismatchedField};
use crate::model::Store;
use crate::streams::{Streams, Watcher, streams};

/// Maximum number of unexplained revisions at the start for which the store is still assumed empty.
const MAX_UNEXPLAINED_REVISIONS: i64 = 8;

/// Records which keys of an inferred initial store are reliable.
#[derive(Debug, Default)]
pub(crate) struct InferredStore {
    /// Keys whose initial version appeared in a response.
    shown: BTreeSet<Blob>,
    /// The revision of the first acknowledged put of each key.
    put: BTreeMap<Blob, i64>,
}

impl InferredStore {
    /// Returns whether a mismatch is a violation for any initial store. That is so if a response showed
    /// the key's initial version, or if the key has been put since and the wrong field is not `version` or
    /// `create_revision`.
    pub(crate) fn proves(&self, about: Option<&MismatchedField>) -> bool {
        let Some(MismatchedField { key, field, revision }) = about else { return false };
        let counts = field.ends_with("version") || field.ends_with("create_revision");
        let put = self.put.get(key).is_some_and(|put| put < revision);
        self.shown.contains(key) || put && !counts
    }
}

/// Returns the initial revision, if the first response shows that the store had earlier writes.
pub(crate) fn past<'a>(records: impl Iterator<Item = &'a Record> + Clone) -> Option<i64> {
    let slots = records.clone().filter_map(|record| match role(record) {
        Role::Mutator(revision) => Some((record, revision, revision.saturating_sub(1))),
        Role::Observer(revision) => Some((record, revision, revision)),
        _ => None,
    });
    let (first, revision, _) = slots.clone().min_by_key(|slot| (slot.0.return_ns, slot.0.id))?;
    let writes = |record: &&Record| {
        matches!(role(record), Role::Mutator(_) | Role::Unknown)
            && Some(record.call_ns) <= first.return_ns
    };
    let most = 1 + records.filter(writes).count() as i64;
    let lowest = slots.map(|slot| slot.2).min()?;
    (revision.saturating_sub(most) > MAX_UNEXPLAINED_REVISIONS && lowest > 1).then_some(lowest)
}

/// Infers the initial store. Returns `None` if nothing indicates writes before the history began.
pub(super) fn infer(history: &History) -> Option<(Store, InferredStore)> {
    let base = past(history.records.iter())?;
    let Ok(ops) = Ops::new(history, &[], &CheckedRange::whole(base)) else {
        return Some((Store::starting_at(base, &[]), InferredStore::default()));
    };
    let mut keys: BTreeMap<&Blob, KeyEvidence<'_>> = BTreeMap::new();
    // Reads of revisions before `base` say nothing about the store at `base`.
    observations::each(&ops, |source, sight| match sight {
        Observation::There { kv, keys_only, at } if at >= base => {
            keys.entry(&kv.key).or_default().there(kv, keys_only, base);
        }
        Observation::Absent { key, at } if at >= base => keys.entry(key).or_default().absent(at),
        Observation::Put { key } => keys.entry(key).or_default().put(source.revision),
        Observation::There { .. } | Observation::Absent { .. } | Observation::Deleted { .. } => {}
    });
    for (revision, place) in ops.made() {
        conditions(ops.record(place), revision - 1, base, &mut keys);
    }
    for (revision, place) in ops.observers.all() {
        conditions(ops.record(*place), *revision, base, &mut keys);
    }
    for (revision, place) in ops.locals.all() {
        let record = ops.record(*place);
        if let (Request::Range(request), Some(Response::Range(answer))) =
            (&record.request, &record.response)
            && *revision >= base
            && request.revision <= 0
            && !request.keys_only
        {
            for kv in &answer.kvs {
                keys.entry(&kv.key).or_default().told(kv, base);
            }
        }
    }
    let streams: Streams<'_> = streams(&history.records);
    for (_, event) in streams.watchers.iter().flat_map(Watcher::events) {
        observe_event(event, base, &mut keys);
    }
    let mut inferred = InferredStore::default();
    let mut kvs = Vec::new();
    for (key, known) in keys {
        if known.shown.is_some_and(|(_, keys_only)| !keys_only) {
            inferred.shown.insert(key.clone());
        }
        if let (Some(first), false) = (known.puts.iter().min(), known.kept) {
            inferred.put.insert(key.clone(), *first);
        }
        kvs.extend(known.before(key, base));
    }
    Some((Store::starting_at(base, &kvs), inferred))
}

/// The evidence about one key.
#[derive(Debug, Default)]
struct KeyEvidence<'a> {
    /// The initial version, and whether it came from a keys-only response.
    shown: Option<(&'a KeyValue, bool)>,
    /// The initial version according to a watch event or a serializable read.
    told: Option<&'a KeyValue>,
    /// The earliest observed update of a key that was created before the history began.
    grown: Option<&'a KeyValue>,
    /// The earliest revision at which the key is known to have existed.
    there: Option<i64>,
    /// The key's `mod_revision` at revision `there`, if a transaction comparison reveals it.
    written: Option<i64>,
    absent: Option<i64>,
    puts: Vec<i64>,
    /// Revisions that failed comparisons rule out as the key's `mod_revision` or `create_revision`.
    denied: BTreeSet<i64>,
    /// Whether a put used `ignore_value` or `ignore_lease` on the key.
    kept: bool,
}

impl<'a> KeyEvidence<'a> {
    fn there(&mut self, kv: &'a KeyValue, keys_only: bool, base: i64) {
        if kv.mod_revision <= base {
            if self.shown.is_none_or(|(_, lacks)| lacks && !keys_only) {
                self.shown = Some((kv, keys_only));
            }
        } else if (1..=base).contains(&kv.create_revision) {
            self.grows(kv);
        }
    }

    fn told(&mut self, kv: &'a KeyValue, base: i64) {
        if kv.mod_revision <= base {
            self.told.get_or_insert(kv);
        } else if (1..=base).contains(&kv.create_revision) {
            self.grows(kv);
        }
    }

    fn grows(&mut self, kv: &'a KeyValue) {
        if self.grown.is_none_or(|before| kv.mod_revision < before.mod_revision) {
            self.grown = Some(kv);
        }
    }

    fn absent(&mut self, at: i64) {
        self.absent = Some(self.absent.map_or(at, |before| before.min(at)));
    }

    fn put(&mut self, revision: i64) {
        self.puts.push(revision);
    }

    fn found(&mut self, at: i64, written: Option<i64>) {
        if self.there.is_none_or(|before| at < before) {
            self.there = Some(at);
            self.written = written;
        }
    }

    /// Returns the key's initial version, or `None` if it did not exist.
    fn before(&self, key: &Blob, base: i64) -> Option<KeyValue> {
        if let Some((kv, lacks)) = self.shown {
            let same = self.told.filter(|told| lacks && told.mod_revision == kv.mod_revision);
            return Some(same.unwrap_or(kv).clone());
        }
        if let Some(kv) = self.told {
            return Some(kv.clone());
        }
        let mut made_up = (1..=base).rev().filter(|revision| !self.denied.contains(revision));
        let made_up = self.written.or(made_up.next()).unwrap_or(base);
        let blank = KeyValue {
            key: key.clone(),
            create_revision: made_up,
            mod_revision: made_up,
            version: 1,
            ..KeyValue::default()
        };
        if let Some(kv) = self.grown {
            let since = self.puts.iter().filter(|put| **put <= kv.mod_revision).count() as i64;
            let create_revision = kv.create_revision;
            let mod_revision = made_up.max(create_revision);
            let version = kv.version.saturating_sub(since).max(1);
            // Use the later value and lease, since a put may have preserved them.
            let (value, lease) = (kv.value.clone(), kv.lease);
            let grown = KeyValue { value, version, lease, ..blank };
            return Some(KeyValue { create_revision, mod_revision, ..grown });
        }
        let there = self.there?;
        let earlier = |at: i64| at < there;
        let made = self.puts.iter().any(|put| *put <= there) || self.absent.is_some_and(earlier);
        (!made).then_some(blank)
    }
}

/// Collects what the deletes, puts and comparisons in `record` imply about the existence of single keys.
fn conditions<'a>(
    record: &'a Record,
    at: i64,
    base: i64,
    keys: &mut BTreeMap<&'a Blob, KeyEvidence<'a>>,
) {
    match (&record.request, &record.response) {
        (Request::DeleteRange(delete), Some(Response::DeleteRange(answer)))
            if delete.range_end.is_empty() && answer.deleted > 0 =>
        {
            keys.entry(&delete.key).or_default().found(at, None);
        }
        (Request::Put(put), Some(Response::Put(_))) => keeps(put, at, keys),
        (Request::Txn(txn), Some(Response::Txn(answer))) => {
            let denies = !answer.succeeded && txn.compare.len() == 1;
            for compare in txn.compare.iter().filter(|compare| compare.range_end.is_empty()) {
                let known = keys.entry(&compare.key).or_default();
                match shows(compare, answer.succeeded, denies) {
                    Implies::There => known.found(at, None),
                    Implies::WrittenBy(revision) => {
                        known.found(at, Some(revision).filter(|at| (1..=base).contains(at)));
                    }
                    Implies::Nothing => {}
                }
                if let (Operand::ModRevision(not) | Operand::CreateRevision(not), true) =
                    (&compare.operand, denies)
                {
                    known.denied.insert(*not);
                }
            }
            finds(txn, answer, at, keys);
        }
        _ => {}
    }
}

/// Collects the keys that a transaction's operations prove to exist, except those that it wrote
/// earlier itself.
fn finds<'a>(
    txn: &'a TxnRequest,
    answer: &TxnResponse,
    at: i64,
    keys: &mut BTreeMap<&'a Blob, KeyEvidence<'a>>,
) {
    let mut own = BTreeSet::new();
    for (op, answer) in txn.answered_ops(answer) {
        match (op, answer) {
            (PlainOp::Put(put), _) if own.insert(&put.key) => keeps(put, at, keys),
            (PlainOp::DeleteRange(delete), ResponseOp::DeleteRange(answer))
                if delete.range_end.is_empty() && answer.deleted > 0 && own.insert(&delete.key) =>
            {
                keys.entry(&delete.key).or_default().found(at, None);
            }
            _ => {}
        }
    }
}

/// Records that the key exists if the put succeeded with `ignore_value` or `ignore_lease`.
fn keeps<'a>(put: &'a PutRequest, at: i64, keys: &mut BTreeMap<&'a Blob, KeyEvidence<'a>>) {
    if put.ignore_value || put.ignore_lease {
        let known = keys.entry(&put.key).or_default();
        known.kept = true;
        known.found(at, None);
    }
}

/// What a transaction comparison proves about its key.
enum Implies {
    There,
    WrittenBy(i64),
    Nothing,
}

/// Returns what `compare` proves about its key. `refused` means that this very comparison was false.
fn shows(compare: &Compare, succeeded: bool, refused: bool) -> Implies {
    let equal = compare.result == CompareResult::Equal;
    let number = match compare.operand {
        Operand::Version(number)
        | Operand::CreateRevision(number)
        | Operand::ModRevision(number) => number,
        Operand::Value(_) if succeeded && equal => return Implies::There,
        Operand::Value(_) | Operand::Lease(_) => return Implies::Nothing,
    };
    let holds = succeeded && (equal && number > 0 || compare.result == CompareResult::Greater);
    match compare.operand {
        Operand::ModRevision(number) if holds && equal => Implies::WrittenBy(number),
        _ if holds || refused && equal && number == 0 => Implies::There,
        _ => Implies::Nothing,
    }
}

fn observe_event<'a>(event: &'a Event, base: i64, keys: &mut BTreeMap<&'a Blob, KeyEvidence<'a>>) {
    let known = keys.entry(&event.kv.key).or_default();
    if event.kv.mod_revision <= base {
        return;
    }
    match event.kind {
        EventType::Put => known.told(&event.kv, base),
        EventType::Delete => known.found(event.kv.mod_revision - 1, None),
    }
    if let Some(before) = &event.prev_kv {
        known.told(before, base);
    }
}
