//! Indexes the indeterminate writes by the keys that they could change and the keys that they depend on.

mod index;
mod spans;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use super::follow_support::reservations::Reservations;
use super::ops::Ops;
use crate::history::{Blob, Op, Record, Request, RequestOp, Response};
use crate::model::{KeyIndex, Span};

pub(super) use spans::reads;

/// A write whose outcome is unknown.
#[derive(Debug)]
pub(crate) struct IndeterminateWrite<'a> {
    pub(crate) record: &'a Record,
    /// Keys that the write could put or delete, in either branch of a transaction.
    pub(crate) touches: Vec<Span>,
    /// Keys whose state determines what the write changes.
    pub(crate) depends: Vec<Span>,
    /// The index of the first write with an identical request. Such writes are interchangeable once
    /// both have been called.
    pub(crate) class: u32,
    /// The first and last revision that the write can have produced, given its lease's lifetime or
    /// its response header.
    pub(crate) within: (i64, i64),
}

/// All indeterminate writes in call order, with lookup tables. A write's *number* is its index in `writes`.
#[derive(Debug, Default)]
pub(crate) struct IndeterminateWrites<'a> {
    pub(crate) writes: Vec<IndeterminateWrite<'a>>,
    /// For each key and value: the writes that could put that value.
    puts: BTreeMap<&'a Blob, BTreeMap<&'a Blob, Vec<u32>>>,
    /// For each key: the writes that could put it with `ignore_value`.
    keeps: BTreeMap<&'a Blob, Vec<u32>>,
    /// For each key: the writes that could delete it, excluding range deletes.
    deletes: BTreeMap<&'a Blob, Vec<u32>>,
    /// The writes that could delete a range of keys.
    range_deletes: Vec<(Span, u32)>,
    /// The keys that the writes mention.
    names: KeyIndex,
    of_key: Vec<WritesOfKey>,
    /// The writes other than simple single-key puts and deletes (see [`Plain`]).
    others: Vec<u32>,
    /// A cache of the first write that could change a key in each range.
    firsts: RefCell<BTreeMap<Span, Option<u32>>>,
    /// In follow mode: the writes that may already have taken effect in an earlier window.
    pub(in crate::linearizability) reservations: Reservations,
    /// Whether any of the writes is a lease revocation or expiry.
    pub(crate) ends: bool,
}

/// The indeterminate writes that mention one key, in call order.
#[derive(Debug, Default)]
struct WritesOfKey {
    plain_puts: Vec<u32>,
    plain_deletes: Vec<u32>,
    /// Every put of the key. A transaction with two such puts counts twice.
    suppliers: Vec<u32>,
    /// The first write that could change the key. Computed on first use.
    first: OnceCell<Option<u32>>,
}

/// The effect of a *plain* write: an indeterminate single-key put or delete that does not depend on
/// any other key or on a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Plain<'a> {
    /// Puts the value, whatever the current state of the key.
    Put { key: &'a Blob, value: &'a Blob },
    /// Deletes one key.
    Delete,
    /// Any other write.
    No,
}

impl<'a> IndeterminateWrite<'a> {
    pub(crate) fn plain(&self) -> Plain<'a> {
        match &self.record.request {
            // A put with a lease is not plain, because its key is deleted when the lease ends.
            Request::Put(put) if !put.ignore_value && !put.ignore_lease && put.lease == 0 => {
                Plain::Put { key: &put.key, value: &put.value }
            }
            Request::DeleteRange(delete) if delete.range_end.is_empty() => Plain::Delete,
            _ => Plain::No,
        }
    }

    /// Returns the lease of a put, or 0.
    pub(crate) fn lease(&self) -> i64 {
        match &self.record.request {
            Request::Put(put) => put.lease,
            _ => 0,
        }
    }
}

impl<'a> IndeterminateWrites<'a> {
    pub(crate) fn new(ops: &Ops<'a>) -> Self {
        let writes = ops.unknown.iter().map(|place| ops.record(*place));
        let reservations = Reservations::new(&ops.ambiguities, writes);
        let mut all = IndeterminateWrites { reservations, ..IndeterminateWrites::default() };
        let attached = attached(ops);
        let mut classes: BTreeMap<(Op, &Blob, &Blob), Vec<u32>> = BTreeMap::new();
        for (number, place) in ops.unknown.iter().enumerate() {
            let record = ops.record(*place);
            let alike = classes.entry(bucket(&record.request)).or_default();
            // An acknowledged revocation can only have produced the revision in its header.
            let only = record.response.as_ref().and_then(Response::header);
            let only = only.map(|header| (header.revision, header.revision));
            let life = match &record.request {
                Request::Put(put) if put.lease != 0 => ops.lives.get(&put.lease).copied(),
                _ => None,
            };
            let within = only.or(life).unwrap_or((i64::MIN, i64::MAX));
            let same = alike
                .iter()
                .find(|other| all.writes[**other as usize].record.request == record.request);
            let reserved = all.reservations.of(number as u32).is_some();
            let class = same.copied().unwrap_or(number as u32);
            if class == number as u32 && !reserved && only.is_none() {
                alike.push(class);
            }
            let class = if only.is_some() || reserved { number as u32 } else { class };
            let unknown = IndeterminateWrite {
                record,
                touches: Vec::new(),
                depends: Vec::new(),
                class,
                within,
            };
            all.writes.push(unknown);
            if let Request::LeaseRevoke(lease) = &record.request {
                all.enter_revoke(number as u32, lease.id, attached.get(&lease.id));
            }
            all.enter(number as u32, &record.request);
            all.enter_kind(number as u32, &record.request);
        }
        all
    }

    /// Returns whether an indeterminate transaction may put a key with `lease`.
    pub(in crate::linearizability) fn puts_in_txn(&self, lease: i64) -> bool {
        self.writes.iter().any(|write| {
            let request = &write.record.request;
            let puts = || request.lease_puts();
            matches!(request, Request::Txn(_)) && puts().any(|put| put.lease == lease)
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// Returns how many writes were called at or before time `at`. They form a prefix of `writes`.
    pub(crate) fn called_by(&self, at: u64) -> usize {
        self.writes.partition_point(|unknown| unknown.record.call_ns <= at)
    }

    /// Returns the writes that could put `key` (with `value`, if given), in call order.
    pub(crate) fn putters(&self, key: &Blob, value: Option<&Blob>) -> Vec<u32> {
        let mut found: Vec<u32> = self.keeps.get(key).cloned().unwrap_or_default();
        if let Some(values) = self.puts.get(key) {
            match value {
                Some(value) => found.extend(values.get(value).into_iter().flatten()),
                None => found.extend(values.values().flatten()),
            }
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Returns the writes that could delete `key`, in call order.
    pub(crate) fn deleters(&self, key: &Blob) -> Vec<u32> {
        let by_range = self.range_deletes.iter().filter(|(span, _)| span.contains(key));
        let mut found: Vec<u32> = by_range.map(|(_, number)| *number).collect();
        found.extend(self.deletes.get(key).into_iter().flatten());
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Returns the number of distinct keys that the writes mention.
    pub(crate) fn keys(&self) -> u32 {
        self.of_key.len() as u32
    }

    /// Returns the key with the given index.
    pub(crate) fn key(&self, key: u32) -> &Blob {
        self.names.key(key)
    }

    /// Returns the index of `key`, if any write mentions it.
    pub(crate) fn number(&self, key: &[u8]) -> Option<u32> {
        self.names.get(key)
    }

    /// Returns the unconditional, leaseless puts of `key`, in call order.
    pub(crate) fn plain_puts(&self, key: u32) -> &[u32] {
        &self.of_key[key as usize].plain_puts
    }

    /// Returns the single-key deletes of `key`, in call order.
    pub(crate) fn plain_deletes(&self, key: u32) -> &[u32] {
        &self.of_key[key as usize].plain_deletes
    }

    /// Returns every put of `key`, in call order. A transaction with two such puts appears twice.
    pub(crate) fn suppliers(&self, key: u32) -> &[u32] {
        &self.of_key[key as usize].suppliers
    }

    /// Returns the writes other than simple single-key puts and deletes, in call order.
    pub(crate) fn others(&self) -> &[u32] {
        &self.others
    }

    /// Returns whether write `number` could change a key in `span`.
    pub(crate) fn touches(&self, number: u32, span: &Span) -> bool {
        self.writes[number as usize].touches.iter().any(|own| own.overlaps(span))
    }

    /// Returns the earliest call time of a write that could change a key in `span`.
    pub(crate) fn first_touching(&self, span: &Span) -> Option<u64> {
        let find = || (0..self.writes.len() as u32).find(|number| self.touches(*number, span));
        let first = if let Some(key) = self.names.get(&span.key).filter(|_| span.is_one()) {
            *self.of_key[key as usize].first.get_or_init(find)
        } else {
            let known = self.firsts.borrow().get(span).copied();
            known.unwrap_or_else(|| {
                let first = find();
                self.firsts.borrow_mut().insert(span.clone(), first);
                first
            })
        };
        first.map(|first| self.writes[first as usize].record.call_ns)
    }

    /// Returns whether an indeterminate range delete covers `key`.
    pub(crate) fn in_deleted_range(&self, key: &Blob) -> bool {
        self.range_deletes.iter().any(|(span, _)| span.contains(key))
    }
}

/// Returns, for each lease, the keys that were initially attached to it or that any request puts with it.
fn attached<'a>(ops: &Ops<'a>) -> BTreeMap<i64, BTreeSet<&'a Blob>> {
    let mut attached: BTreeMap<i64, BTreeSet<&Blob>> = BTreeMap::new();
    let ends = ops.unknown.iter().map(|place| &ops.record(*place).request);
    if !ends.into_iter().any(|request| matches!(request, Request::LeaseRevoke(_))) {
        return attached;
    }
    for put in ops.records.iter().flat_map(|record| record.request.lease_puts()) {
        attached.entry(put.lease).or_default().insert(&put.key);
    }
    for (lease, keys) in ops.attached.into_iter().flatten() {
        attached.entry(*lease).or_default().extend(keys);
    }
    attached
}

/// Returns a bucket key (operation, key, value) for finding identical requests. Collisions are possible.
fn bucket(request: &Request) -> (Op, &Blob, &Blob) {
    fn first(op: &RequestOp) -> Option<(&Blob, &Blob)> {
        match op {
            RequestOp::Put(put) => Some((&put.key, &put.value)),
            RequestOp::DeleteRange(delete) => Some((&delete.key, &delete.range_end)),
            RequestOp::Range(_) | RequestOp::Txn(_) => None,
        }
    }
    let names = match request {
        Request::Put(put) => Some((&put.key, &put.value)),
        Request::DeleteRange(delete) => Some((&delete.key, &delete.range_end)),
        Request::Txn(txn) => txn.success.iter().chain(&txn.failure).find_map(first),
        _ => None,
    };
    let (key, value) = names.unwrap_or((Blob::EMPTY, Blob::EMPTY));
    (request.op(), key, value)
}
