//! Extracts the history of one epoch, which the ordinary checks then examine.

use std::collections::BTreeMap;

use mettle_excuses::{Cause, Failure, table};
use serde::{Deserialize, Serialize};

use crate::history::{
    History, LeaseGrantRequest, Origin, Outcome, Record, Request, Response, is_local,
};

/// A period in which the cluster had a single history. A restore, for example, ends one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Epoch {
    /// The time from which no member served another history (ns).
    pub began_ns: u64,
    /// When its store had been read (ns). An epoch that never opened is not checked.
    pub opened_ns: Option<u64>,
    /// The time from which a member may have served another history (ns).
    pub ended_ns: Option<u64>,
    /// The id and the revision of the read of all keys that opened it. `None` if it began empty.
    pub store: Option<(u64, i64)>,
    /// The id of a read at a revision that it must share with an earlier epoch, and the index of that epoch.
    pub inherited: Option<(u64, usize)>,
    /// When the last watch cache had noticed it (ns). Until then, a cache may serve the previous epoch.
    pub caches_ns: Option<u64>,
    /// The periods in which single members may have had another history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outsiders: Vec<Outsider>,
}

/// A period in which a member was not part of an epoch, for example because it alone was restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Outsider {
    /// The member's number.
    pub member: u64,
    /// The start of the period (ns).
    pub from_ns: u64,
    /// Its end (ns), unless it lasted as long as the epoch.
    pub until_ns: Option<u64>,
    /// When a response last proved that the member had another history (ns).
    pub diverged_ns: Option<u64>,
}

impl Outsider {
    /// Returns whether the member may have served a call in this period.
    fn overlaps(&self, record: &Record) -> bool {
        let cause = Cause::from((self.member, self.from_ns..self.until_ns.unwrap_or(u64::MAX)));
        let time = record.call_ns..=record.return_ns.unwrap_or(u64::MAX);
        let failure = Failure::new(record.member, time, "response of another history");
        table::OUTSIDER.covers(&cause, &failure)
    }

    /// Returns whether a call in this period may have changed the epoch's store.
    fn may_have_forwarded(&self, record: &Record) -> bool {
        let has_diverged = self.from_ns <= record.call_ns && record.return_ns <= self.diverged_ns;
        record.outcome == Outcome::Ok
            && !matches!(record.request, Request::Range(_))
            && !has_diverged
    }
}

impl Epoch {
    /// Returns whether every record of the run belongs to this epoch.
    pub(super) fn is_whole_run(&self) -> bool {
        self.store.is_none() && self.ended_ns.is_none() && self.outsiders.is_empty()
    }

    /// Returns the records that belong to this epoch. A call that may belong to another has an unknown outcome.
    pub fn records(&self, all: &[Record]) -> Vec<Record> {
        let ended_ns = self.ended_ns.unwrap_or(u64::MAX);
        let mut streams = BTreeMap::new();
        let records = all.iter().filter(|it| it.call_ns < ended_ns).filter_map(|record| {
            if record.request.op().is_operation() {
                return self.operation(record).or_else(|| as_possible_grant(record));
            }
            let is_current = self.is_current(record);
            let stream = stream(&record.request);
            stream
                .map_or(is_current, |it| *streams.entry(it).or_insert(is_current))
                .then(|| record.clone())
        });
        records.collect()
    }

    /// Returns whether the member or cache that received a request had this epoch's store.
    fn is_current(&self, record: &Record) -> bool {
        let is_cached = record.member == 0 && !matches!(record.request, Request::Quiesced(_));
        let since_ns = if is_cached { self.caches_ns } else { self.opened_ns };
        since_ns.is_some_and(|ns| ns <= record.call_ns)
    }

    fn operation(&self, record: &Record) -> Option<Record> {
        // A write without a response may take effect at any later time, even in another epoch.
        let Some(return_ns) = record.return_ns else { return Some(record.clone()) };
        if return_ns < self.began_ns {
            return None;
        }
        if let Some(outsider) = self.outsiders.iter().find(|it| it.overlaps(record)) {
            return outsider.may_have_forwarded(record).then(|| as_unknown(record));
        }
        if record.call_ns < self.began_ns || self.ended_ns.is_some_and(|ns| ns <= return_ns) {
            return (record.outcome == Outcome::Ok).then(|| as_unknown(record));
        }
        let revision = record.response.as_ref().and_then(Response::header).map(|it| it.revision);
        let first = self.store.map_or(i64::MIN, |(_, revision)| revision);
        let is_kept = if is_local(&record.request) {
            self.is_current(record) && revision.is_none_or(|it| it >= first)
        } else {
            // The opening read includes the effects of the other operations.
            self.opened_ns? <= record.call_ns || revision > Some(first)
        };
        // The opening read does not show whether a lease without keys was revoked before or after it.
        if !is_kept && matches!(record.response, Some(Response::LeaseRevoke(_))) {
            return Some(as_unknown(record));
        }
        is_kept.then(|| record.clone())
    }
}

/// Returns the history of epoch `index`, or `None` if no operation in it succeeded.
pub(super) fn history(whole: &History, epochs: &[Epoch], index: usize) -> Option<History> {
    let epoch = &epochs[index];
    epoch.opened_ns?;
    let find = |id| whole.records.iter().find(|it| it.id == id);
    let opening = epoch.store.and_then(|(id, _)| find(id));
    let opening = opening.map(|it| Record {
        call_ns: 0,
        return_ns: Some(0),
        process: alone(it),
        connection: 0,
        ..it.clone()
    });
    let inherited = epochs.iter().filter_map(|it| it.inherited).filter(|(_, from)| *from == index);
    let inherited = inherited.filter_map(|(id, _)| as_stale_read(find(id)?));
    let records: Vec<Record> =
        opening.into_iter().chain(epoch.records(&whole.records)).chain(inherited).collect();
    let start_revision = epoch.store.map(|(_, revision)| revision).or(whole.origin.start_revision);
    let is_checkable =
        records.iter().any(|it| it.outcome == Outcome::Ok && it.request.op().is_operation());
    is_checkable
        .then(|| History { origin: Origin { start_revision, ..whole.origin.clone() }, records })
}

fn as_unknown(record: &Record) -> Record {
    Record::called(record.id, alone(record), record.member, record.call_ns, record.request.clone())
}

/// Converts an earlier grant into one of unknown outcome, because the epoch may have inherited its lease.
fn as_possible_grant(record: &Record) -> Option<Record> {
    let Some(Response::LeaseGrant(lease)) = &record.response else { return None };
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: lease.id, ttl: lease.ttl });
    Some(Record::called(record.id, alone(record), record.member, record.call_ns, grant))
}

/// Converts a later epoch's read of an inherited revision into a serializable read that returned that revision.
fn as_stale_read(read: &Record) -> Option<Record> {
    let mut read = Record { process: alone(read), member: 0, connection: 0, ..read.clone() };
    let (Request::Range(request), Some(Response::Range(response))) =
        (&mut read.request, &mut read.response)
    else {
        return None;
    };
    let revision = std::mem::take(&mut request.revision);
    request.serializable = true;
    response.header = Some(crate::history::Header { revision, ..Default::default() });
    Some(read)
}

/// Returns a process id that no other record has.
fn alone(record: &Record) -> u64 {
    record.id.wrapping_add(1 << 40)
}

fn stream(request: &Request) -> Option<u64> {
    match request {
        Request::WatchCreate(create) => Some(create.stream),
        Request::WatchCancel(cancel) => Some(cancel.stream),
        Request::WatchProgress(on) | Request::WatchResponse(on) | Request::WatchEnd(on) => {
            Some(on.stream)
        }
        _ => None,
    }
}
