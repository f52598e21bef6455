//! Stores history records by id, and allocates process and stream ids.

use std::collections::BTreeMap;

use mettle_checker::history::{Outcome, Record};
use mettle_checker::service::Call;
use mettle_reports::verdict::Operations;

/// The history records so far. A record's id is its index.
#[derive(Debug, Default)]
pub(super) struct RecordStore {
    records: Vec<Record>,
    calls: BTreeMap<u64, Call>,
    processes: u64,
    streams: u64,
}

impl RecordStore {
    /// Allocates a process id, starting at 1.
    pub(super) fn process(&mut self) -> u64 {
        self.processes += 1;
        self.processes
    }

    /// Allocates a watch stream id, starting at 1.
    pub(super) fn stream(&mut self) -> u64 {
        self.streams += 1;
        self.streams
    }

    /// Appends the record that `make` builds for the next id, and returns that id.
    pub(super) fn push(&mut self, make: impl FnOnce(u64) -> Record) -> u64 {
        let id = self.records.len() as u64;
        self.records.push(make(id));
        id
    }

    /// Replaces record `id` with the result of `end`, and returns its outcome.
    pub(super) fn replace(&mut self, id: u64, end: impl FnOnce(Record) -> Record) -> Outcome {
        let record = &mut self.records[id as usize];
        *record = end(record.clone());
        record.outcome
    }

    /// Records a call's deadline, and whether the client may abandon it earlier.
    pub(super) fn waits(&mut self, id: u64, deadline_ns: u64, may_leave: bool) {
        let call = self.calls.entry(id).or_default();
        (call.deadline_ns, call.cancelled) = (deadline_ns, may_leave);
    }

    /// Records when a call ended for the client, regardless of its outcome.
    pub(super) fn over(&mut self, id: u64, now_ns: u64) {
        self.calls.entry(id).or_default().ended_ns = now_ns;
    }

    /// Returns whether the client planned to abandon call `id` before its deadline.
    pub(super) fn left(&self, id: u64) -> bool {
        self.calls.get(&id).is_some_and(|call| call.cancelled)
    }

    /// Returns the deadline and end time of each call, keyed by record id.
    pub(super) fn calls(&self) -> BTreeMap<u64, Call> {
        self.calls.clone()
    }

    /// Records the connection on which the response to call `id` arrived.
    pub(super) fn connected(&mut self, id: u64, connection: u64) {
        self.records[id as usize].connection = connection;
    }

    /// Returns the records in id order.
    pub(super) fn records(&self) -> &[Record] {
        &self.records
    }

    /// Returns the number of operations so far, by outcome.
    pub(super) fn operations(&self) -> Operations {
        let mut count = Operations::default();
        for record in self.records.iter().filter(|record| record.request.op().is_operation()) {
            match record.outcome {
                Outcome::Ok => count.ok += 1,
                Outcome::Fail => count.fail += 1,
                Outcome::Unknown => count.unknown += 1,
            }
        }
        count
    }

    /// Takes the records.
    pub(super) fn take(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }
}
