//! Incremental checks on records in call order: well-formedness, real-time order, and response headers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::interval_set::Runs;
use crate::assumptions::{SEQUENTIAL, UNASKED};
use crate::history::{Outcome, Record, Request, Response, is_local};
use crate::member_ids::{Identities, StreamStarts};

/// The cause of a malformed history, and the remedy.
pub(super) type Flaw = (String, &'static str);

/// Checks that each client process runs one operation at a time.
#[derive(Debug, Default)]
pub(super) struct Processes {
    /// For each process: the return time and record id of its last operation.
    last: BTreeMap<u64, (u64, u64)>,
    /// Processes that ended with an unknown outcome.
    over: Runs,
}

impl Processes {
    /// Checks that the record's process was free to call it. Records must be passed in call order.
    pub(super) fn called(&mut self, record: &Record) -> Result<(), Flaw> {
        let process = record.process;
        if self.over.contains(process) {
            let cause = format!(
                "process {process} called it after an earlier operation ended with an unknown outcome"
            );
            return Err((cause, SEQUENTIAL));
        }
        if let Some((_, id)) = self.last.get(&process).filter(|last| last.0 > record.call_ns) {
            let cause =
                format!("process {process} called it while its record {id} was still in flight");
            return Err((cause, SEQUENTIAL));
        }
        if let Some(return_ns) = record.return_ns {
            self.last.insert(process, (return_ns, record.id));
        } else {
            self.last.remove(&process);
            self.over.insert(process);
        }
        Ok(())
    }
}

/// The watch streams on which a create request has been sent.
#[derive(Debug, Default)]
pub(super) struct WatchStreams {
    before: Runs,
    /// For each stream: the time of its first create request in the current batch.
    now: BTreeMap<u64, u64>,
}

impl WatchStreams {
    /// Starts a new batch and records its watch create requests.
    pub(super) fn learn<'a>(&mut self, records: impl Iterator<Item = &'a Record>) {
        for stream in std::mem::take(&mut self.now).into_keys() {
            self.before.insert(stream);
        }
        for record in records {
            if let Request::WatchCreate(request) = &record.request {
                let first = self.now.entry(request.stream).or_insert(u64::MAX);
                *first = record.call_ns.min(*first);
            }
        }
    }

    /// Checks that a watch response did not arrive before the first create request on its stream.
    pub(super) fn arrived(&self, record: &Record) -> Result<(), Flaw> {
        let Request::WatchResponse(at) = &record.request else { return Ok(()) };
        let arrived = record.return_ns.unwrap_or(record.call_ns);
        let asked = self.now.get(&at.stream).is_some_and(|asked| *asked <= arrived);
        if asked || self.before.contains(at.stream) {
            return Ok(());
        }
        Err((UNASKED.0.to_owned(), UNASKED.1))
    }
}

/// A value reported in a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reported {
    /// A revision, a Raft term, or a slot (position in revision order).
    pub(super) value: i64,
    /// The id of the record.
    pub(super) id: u64,
    /// The return time, in nanoseconds.
    pub(super) at: u64,
}

/// Tracks the highest value reported by the operations that have returned, as time advances.
#[derive(Debug, Default)]
pub(super) struct HighestSeen {
    pending: BinaryHeap<Reverse<(u64, i64, u64)>>,
    latest: Option<Reported>,
}

impl HighestSeen {
    /// Returns the highest value reported before time `ns`. Successive calls must not decrease `ns`.
    pub(super) fn before(&mut self, ns: u64) -> Option<Reported> {
        while let Some(Reverse((at, value, id))) =
            self.pending.peek().filter(|next| next.0.0 < ns).copied()
        {
            self.pending.pop();
            if self.latest.is_none_or(|latest| latest.value < value) {
                self.latest = Some(Reported { value, id, at });
            }
        }
        self.latest
    }

    pub(super) fn returns(&mut self, ns: u64, value: i64, id: u64) {
        self.pending.push(Reverse((ns, value, id)));
    }
}

/// Checks that serializable reads on a connection never go back in revision.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    /// Keyed by (connection, member).
    clocks: BTreeMap<(u64, u64), HighestSeen>,
    /// The number of serializable reads checked.
    pub(super) examined: u64,
}

impl Sessions {
    /// If `record` is a serializable read, returns an earlier response on its connection that had a higher
    /// revision. Records must be passed in call order.
    pub(super) fn seen(&mut self, record: &Record) -> Option<Reported> {
        let operation = record.request.op().is_operation() && record.outcome == Outcome::Ok;
        if record.connection == 0 || !operation {
            return None;
        }
        let revision = record.response.as_ref().and_then(Response::header)?.revision;
        let clock = self.clocks.entry((record.connection, record.member)).or_default();
        let before = clock.before(record.call_ns);
        clock.returns(record.return_ns?, revision, record.id);
        if !is_local(&record.request) {
            return None; // the linearizability check covers all other operations
        }
        self.examined += 1;
        before.filter(|before| before.value > revision)
    }
}

/// A header that contradicts an earlier one.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeaderConflict {
    pub(super) field: &'static str,
    /// The earlier header.
    pub(super) first: Reported,
    /// The earlier value and the conflicting one.
    pub(super) values: [u64; 2],
}

/// Checks that cluster ids, member ids and terms in response headers are consistent.
#[derive(Debug, Default)]
pub(super) struct Headers {
    /// The cluster id, and the first response that reported it.
    cluster: Option<(u64, Reported)>,
    members: BTreeMap<u64, Identities<Reported>>,
    streams: StreamStarts,
    /// The highest Raft term reported, by member id.
    terms: BTreeMap<u64, HighestSeen>,
}

impl Headers {
    /// Returns the conflict between the record's header and an earlier one, if any. `replaced` allows
    /// members to be replaced. Records must be passed in call order.
    pub(super) fn seen(&mut self, record: &Record, replaced: bool) -> Option<HeaderConflict> {
        let earliest_ns = if replaced { self.streams.earliest_ns(record) } else { record.call_ns };
        let header = record.response.as_ref().and_then(Response::header)?;
        let at = record.return_ns.unwrap_or(record.call_ns);
        let said = Reported { value: header.revision, id: record.id, at };
        if header.cluster_id != 0 {
            let (known, first) = *self.cluster.get_or_insert((header.cluster_id, said));
            if known != header.cluster_id {
                let values = [known, header.cluster_id];
                return Some(HeaderConflict { field: "cluster_id", first, values });
            }
        }
        if header.member_id == 0 || record.member == 0 {
            return None;
        }
        let ids = self.members.entry(record.member).or_default();
        let seen = ids.seen(header.member_id, [earliest_ns, at], said, replaced);
        if let Some((known, first)) = seen {
            let values = [known, header.member_id];
            return Some(HeaderConflict { field: "member_id", first, values });
        }
        if header.raft_term == 0 || !record.request.op().is_operation() {
            return None;
        }
        let term = header.raft_term.min(i64::MAX as u64);
        let clock = self.terms.entry(header.member_id).or_default();
        let before = clock.before(record.call_ns);
        if let Some(return_ns) = record.return_ns.filter(|_| record.outcome == Outcome::Ok) {
            clock.returns(return_ns, term as i64, record.id);
        }
        let highest = before.filter(|before| before.value > term as i64)?;
        let values = [highest.value as u64, term];
        Some(HeaderConflict { field: "raft_term", first: highest, values })
    }
}
