//! Builds a history that says less than the recorded one. It is legal whenever the recorded one is.

use crate::history::{History, Op, Outcome, Record, Request};

/// The position of a record in the order of arrival: its time, then its index.
pub(super) type Arrival = (u64, usize);

pub(super) fn arrival(record: &Record, index: usize) -> Arrival {
    (record.return_ns.unwrap_or(record.call_ns), index)
}

/// Returns whether the request changes nothing, whatever its outcome.
pub(super) fn is_read(record: &Record) -> bool {
    match &record.request {
        Request::Txn(txn) => !txn.may_write(),
        request => matches!(request.op(), Op::Range | Op::LeaseTimeToLive | Op::LeaseLeases),
    }
}

/// Returns the history as it was when the response `last` arrived, or all of it. The operations at the indexes in
/// `aside` get an unknown outcome.
pub(super) fn reduced(history: &History, last: Option<Arrival>, aside: &[usize]) -> History {
    let last = last.unwrap_or((u64::MAX, usize::MAX));
    let mut is_aside = vec![false; history.records.len()];
    for index in aside {
        is_aside[*index] = true;
    }
    let mut records = Vec::with_capacity(history.records.len());
    for (index, record) in history.records.iter().enumerate().filter(|it| it.1.call_ns <= last.0) {
        let (op, is_late) = (record.request.op(), arrival(record, index) > last);
        if !op.is_operation() {
            // A request on a watch stream precedes the responses with the same timestamp.
            let is_request = op.is_watch() && !matches!(op, Op::WatchResponse | Op::WatchEnd);
            records.extend((is_request || !is_late).then(|| record.clone()));
        } else if !is_late && !is_aside[index] {
            records.push(record.clone());
        } else if !is_read(record) {
            let (outcome, request) = (Outcome::Unknown, record.request.clone());
            records.push(Record { return_ns: None, outcome, response: None, request, ..*record });
        }
    }
    History { origin: history.origin.clone(), records }
}
