//! Checks that a history is well-formed. A self-contradictory history is bad input, not a server bug.

use std::collections::BTreeMap;

use crate::display;
use crate::history::{History, Record, Request, Response};

/// A record that makes a history malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {place} (id {id}, {what}): {cause}; {remedy}")]
pub struct Contradiction {
    /// The 0-based index of the record.
    pub place: usize,
    /// The record's id.
    pub id: u64,
    /// The record as text.
    pub what: String,
    /// A description of the problem.
    pub cause: String,
    /// Advice on how to fix the recording.
    pub remedy: &'static str,
}

/// Checks that ids are unique, processes are sequential, responses match their request types, and no watch
/// response precedes the first request on its stream. The order of records does not matter.
pub fn assumptions(history: &History) -> Result<(), Contradiction> {
    let records = &history.records;
    let contradiction = |place: usize, cause: String, remedy| Contradiction {
        place,
        id: records[place].id,
        what: display::describe(&records[place]),
        cause,
        remedy,
    };
    let mut ids: Vec<(u64, usize)> = Vec::with_capacity(records.len());
    let mut by_process: Vec<(u64, u64, u64, usize)> = Vec::with_capacity(records.len());
    for (place, record) in records.iter().enumerate() {
        ids.push((record.id, place));
        if let Err((cause, remedy)) = by_itself(record) {
            return Err(contradiction(place, cause.to_owned(), remedy));
        }
        if record.request.op().is_operation() {
            let end = record.return_ns.unwrap_or(u64::MAX);
            by_process.push((record.process, record.call_ns, end, place));
        }
    }
    ids.sort_unstable();
    if let Some(pair) = ids.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        let cause = format!("the id {} is used twice", pair[1].0);
        return Err(contradiction(pair[1].1, cause, "give each record a unique id"));
    }
    if let Err(cause) = crate::initial_store::given(history) {
        let place = 0;
        let (id, what) = match records.first() {
            Some(record) => (record.id, display::describe(record)),
            None => (0, "nothing was recorded".to_owned()),
        };
        let remedy = "start the history with a range over all keys before any other call, or omit \
                      start_revision";
        return Err(Contradiction { place, id, what, cause, remedy });
    }
    by_process.sort_unstable();
    for pair in by_process.windows(2) {
        let (before, place) = (&records[pair[0].3], pair[1].3);
        let record = &records[place];
        if before.process == record.process
            && before.return_ns.is_none_or(|return_ns| return_ns > record.call_ns)
        {
            let cause = format!(
                "process {} made this call at {}, while its {} (id {}) {}",
                record.process,
                display::time(record.call_ns),
                display::request(&before.request),
                before.id,
                match before.return_ns {
                    Some(at) =>
                        format!("was still in flight (it returned at {})", display::time(at)),
                    None => "had an unknown outcome".to_owned(),
                }
            );
            return Err(contradiction(place, cause, SEQUENTIAL));
        }
    }
    match unasked(records) {
        Some(place) => Err(contradiction(place, UNASKED.0.to_owned(), UNASKED.1)),
        None => Ok(()),
    }
}

/// Finds the first watch response that precedes every create request on its stream. An unexpected response on a
/// stream already in use is a server bug instead, and is not reported here.
fn unasked(records: &[Record]) -> Option<usize> {
    let mut asked: BTreeMap<u64, u64> = BTreeMap::new();
    for record in records {
        if let Request::WatchCreate(request) = &record.request {
            let first = asked.entry(request.stream).or_insert(u64::MAX);
            *first = record.call_ns.min(*first);
        }
    }
    records.iter().position(|record| match &record.request {
        Request::WatchResponse(at) => {
            let arrived = record.return_ns.unwrap_or(record.call_ns);
            asked.get(&at.stream).is_none_or(|asked| *asked > arrived)
        }
        _ => false,
    })
}

/// The advice given when a process has overlapping calls.
pub(crate) const SEQUENTIAL: &str =
    "a process may have only one call in flight, and must not be reused after an unknown outcome";
/// The error and the advice for a watch response that precedes any request.
pub(crate) const UNASKED: (&str, &str) = (
    "the response arrived before any request was sent on its stream",
    "record watch_create before it is sent, with the same clock",
);

/// Validates a single record. The error is a `(cause, advice)` pair.
pub(crate) fn by_itself(record: &Record) -> Result<(), (&'static str, &'static str)> {
    if !fits(record) {
        let cause = "the response type does not match the request type";
        return Err((cause, "record the response that belongs to this request"));
    }
    if record.return_ns.is_some_and(|return_ns| return_ns < record.call_ns) {
        let cause = "the operation returned before it was called";
        return Err((cause, "record both times with one monotonic clock"));
    }
    Ok(())
}

fn fits(record: &Record) -> bool {
    match (&record.request, &record.response) {
        (_, None | Some(Response::Error(_)))
        | (Request::Range(_), Some(Response::Range(_)))
        | (Request::Put(_), Some(Response::Put(_)))
        | (Request::DeleteRange(_), Some(Response::DeleteRange(_)))
        | (Request::Txn(_), Some(Response::Txn(_)))
        | (Request::Compact(_), Some(Response::Compact(_)))
        | (Request::LeaseGrant(_), Some(Response::LeaseGrant(_)))
        | (Request::LeaseRevoke(_), Some(Response::LeaseRevoke(_)))
        | (Request::LeaseKeepAlive(_), Some(Response::LeaseKeepAlive(_)))
        | (Request::LeaseTimeToLive(_), Some(Response::LeaseTimeToLive(_)))
        | (Request::LeaseLeases(_), Some(Response::LeaseLeases(_)))
        | (Request::WatchResponse(_), Some(Response::Watch(_))) => true,
        (_, Some(_)) => false,
    }
}
