//! Converts records into the rows shown in timelines and tables.

use std::collections::BTreeMap;

use crate::display;
use crate::history::{History, Op, Outcome, Record, Response, makes_revision};

/// One operation or watch record, formatted for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The record id, or the line number for an imported log.
    pub id: u64,
    /// The client's process id.
    pub process: u64,
    /// The member that the request was sent to; 0 if unknown.
    pub member: u64,
    /// The request type.
    pub op: Op,
    /// The call time in nanoseconds, or the event index for a log without timestamps.
    pub call: u64,
    /// The return time, in the same unit as `call`.
    pub returned: Option<u64>,
    /// The outcome.
    pub outcome: Outcome,
    /// Whether the call failed with `DeadlineExceeded`.
    pub ran_out: bool,
    /// The request as text.
    pub ask: String,
    /// The response as text, without the revision.
    pub say: String,
    /// The response's revision or, for an indeterminate write, the revision that the checker assigned to it.
    pub revision: Option<i64>,
    /// Whether the operation produced `revision`.
    pub made: bool,
    /// The number of watch events in the response.
    pub events: usize,
}

impl Row {
    /// Formats the response with its revision: `revision 41: /a=v7 @40`.
    pub fn answer(&self) -> String {
        match (self.revision, self.outcome) {
            (Some(revision), Outcome::Unknown) => {
                format!("{}; took effect at revision {revision}", self.say)
            }
            (Some(revision), _) => format!("revision {revision}: {}", self.say),
            (None, _) => self.say.clone(),
        }
    }
}

/// Returns the rows of a history. `placed` holds `(revision, record id)` for indeterminate writes.
pub fn of_history(history: &History, placed: &[(i64, u64)]) -> Vec<Row> {
    each_of(history, placed).collect()
}

/// Returns an iterator over the rows of a history; see [`of_history`].
pub fn each_of<'a>(
    history: &'a History,
    placed: &[(i64, u64)],
) -> impl Iterator<Item = Row> + use<'a> {
    let placed: BTreeMap<u64, i64> = placed.iter().map(|(revision, id)| (*id, *revision)).collect();
    let records = history.records.iter().filter(|record| record.request.op() != Op::Quiesced);
    let at = move |record: &Record| placed.get(&record.id).copied().filter(|_| took(record));
    records.map(move |record| of_record(record, at(record)))
}

/// Returns the row of one record. `placed` is the revision assigned to it, if it is an indeterminate write.
pub fn of_record(record: &Record, placed: Option<i64>) -> Row {
    let events = match &record.response {
        Some(Response::Watch(watch)) => watch.events.len(),
        _ => 0,
    };
    let ran_out = match &record.response {
        Some(Response::Error(error)) => error.code == "DeadlineExceeded",
        _ => false,
    };
    Row {
        id: record.id,
        process: record.process,
        member: record.member,
        op: record.request.op(),
        call: record.call_ns,
        returned: record.return_ns,
        outcome: record.outcome,
        ran_out,
        ask: display::request(&record.request),
        say: display::describe_answer(record),
        revision: placed.or_else(|| display::revision(record)),
        made: placed.is_some() || makes_revision(record),
        events,
    }
}

/// Returns whether a revision assigned to this record's id can be the record's own write. A lease expiry has no
/// record, so its revision is listed under the id of the lease's last grant or renewal.
pub fn took(record: &Record) -> bool {
    match record.request.op() {
        Op::LeaseRevoke => true,
        Op::Put | Op::DeleteRange | Op::Txn => record.outcome == Outcome::Unknown,
        _ => false,
    }
}
