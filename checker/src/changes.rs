//! Computes what each write changed (key, old value, old revision, new value) by replaying the writes
//! in revision order. Revisions whose write is unknown are skipped.

use std::collections::BTreeMap;

use crate::assumptions::assumptions;
use crate::display::row::took;
use crate::display::short;
use crate::history::{
    Blob, History, LeaseRequest, PutRequest, Record, Request, Response, Role, role,
};
use crate::initial_store::initial_store;
use crate::model::Store;

/// Maximum history length, in records, for which changes are computed for the HTML report.
pub const MOST_RECORDS: usize = 250_000;
/// Maximum run of consecutive revisions with no known write. A larger jump indicates a bad header.
const MAX_HOLES: i64 = 100_000;
/// Maximum number of changed keys listed per write.
pub const MOST_KEYS: usize = 6;
/// Placeholder key that is written to advance the store past a revision whose write is unknown.
const HOLE: &[u8] = b"\0placeholder for an unknown write";

/// One key changed by a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The key.
    pub key: String,
    /// The old value and its `mod_revision`, or `None` if the key did not exist.
    pub before: Option<(String, i64)>,
    /// The new value, or `None` for a delete.
    pub after: Option<String>,
}

/// The changes made by the writes of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// By record id: the first [`MOST_KEYS`] changed keys, and the number of keys omitted.
    pub by_id: BTreeMap<u64, (Vec<Changed>, usize)>,
    /// The first revision whose write is unknown. The old values reported for later writes may be
    /// out of date.
    pub hole: Option<i64>,
}

/// Replays the writes. `placed` lists the indeterminate writes that took effect, as (revision, record id).
pub fn changes(history: &History, placed: &[(i64, u64)]) -> Changes {
    let mut found = Changes::default();
    if history.records.len() > MOST_RECORDS || assumptions(history).is_err() {
        return found;
    }
    let (mut store, _) = initial_store(history);
    for (revision, (record, request)) in made(history, placed) {
        if revision <= store.revision() || revision - store.revision() > MAX_HOLES {
            continue;
        }
        while store.revision() + 1 < revision {
            skip(&mut store, &mut found.hole);
        }
        if store.execute(&request).is_err() || store.revision() < revision {
            skip(&mut store, &mut found.hole);
            continue;
        }
        let Some(record) = record else { continue };
        let all = store.changes(revision).filter(|change| change.key.as_slice() != HOLE);
        let all: Vec<Changed> = all
            .map(|change| Changed {
                key: short(change.key),
                before: change.before.map(|was| (short(&was.value), was.mod_revision)),
                after: (!change.now.is_deletion()).then(|| short(&change.now.value)),
            })
            .collect();
        let more = all.len().saturating_sub(MOST_KEYS);
        found.by_id.insert(record.id, (all.into_iter().take(MOST_KEYS).collect(), more));
    }
    found
}

/// Maps each revision to the record and request that produced it. A lease expiry has no record.
fn made<'a>(
    history: &'a History,
    placed: &[(i64, u64)],
) -> BTreeMap<i64, (Option<&'a Record>, Request)> {
    let mut made = BTreeMap::new();
    let placed: BTreeMap<u64, i64> = placed.iter().map(|(revision, id)| (*id, *revision)).collect();
    for record in &history.records {
        if let Role::Mutator(revision) = role(record) {
            made.entry(revision).or_insert_with(|| (Some(record), record.request.clone()));
        }
        let Some(revision) = placed.get(&record.id) else { continue };
        if took(record) {
            made.insert(*revision, (Some(record), record.request.clone()));
        } else if let Some(id) = lease(record) {
            made.insert(*revision, (None, Request::LeaseRevoke(LeaseRequest { id })));
        }
    }
    made
}

fn lease(record: &Record) -> Option<i64> {
    match (&record.request, &record.response) {
        (_, Some(Response::LeaseGrant(answer))) => Some(answer.id),
        (Request::LeaseGrant(request), _) => Some(request.id),
        (Request::LeaseKeepAlive(request), _) => Some(request.id),
        (Request::Put(put), _) => Some(put.lease),
        _ => None,
    }
}

/// Advances the store past a revision whose write is unknown.
fn skip(store: &mut Store, hole: &mut Option<i64>) {
    hole.get_or_insert(store.revision() + 1);
    let put = PutRequest { key: Blob::from(HOLE), ..PutRequest::default() };
    let _ = store.execute(&Request::Put(put));
}
