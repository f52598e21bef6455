//! Records the history of client operations, and answers queries about it during a run.
//!
//! - `store` stores the records, with ids in call order and timestamps from one reference clock.
//! - `revisions` tracks what the workload depends on: the highest revision, the compact revision, and the revision
//!   delivered to each member's evidence watcher (the watcher that collects its events for the checker).
//! - `values` deduplicates long values.
//! - `counts` counts workload activity, for the scenario's minimum activity check.
//! - `effects` queries the history to determine whether a fault affected clients.

mod counts;
mod effects;
mod listener;
mod revisions;
mod store;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_checker::access::AccessHistory;
use mettle_checker::history::{
    OnStream, Outcome, Record, Request, Response, RpcError, WatchResponse, outcome_of,
};
use mettle_checker::service::Call;
use mettle_reports::verdict::Operations;
use mettle_scenarios::Plan;

pub use counts::Count;
pub use listener::RecordUpdate;
pub use values::Values;

use crate::accounts::Accounts;
use crate::host::ClientNumber;
use crate::member::Member;
use crate::sabotage::sabotaged;
use counts::Counts;
use listener::Listener;
use revisions::RevisionTracker;
use store::RecordStore;

/// Records clients' requests and responses. Clones share the same history.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    state: Arc<Mutex<State>>,
    values: Values,
    accounts: Arc<Accounts>,
}

#[derive(Debug, Default)]
struct State {
    tape: RecordStore,
    steering: RevisionTracker,
    counts: Counts,
    breaches: Vec<Breach>,
    access: AccessHistory,
    cases: BTreeMap<&'static str, u64>,
    listener: Listener,
    /// The processes whose member is chosen by a proxy or a library.
    indirect: BTreeSet<u64>,
    /// The revision that each watch cache has reached.
    caches: BTreeMap<ClientNumber, i64>,
    /// The first record and the first stream of an epoch after the first.
    epoch_start: Option<(u64, u64)>,
}

impl State {
    /// Returns whether a response has a revision of the current epoch. A cache may not have noticed that epoch yet.
    fn is_current(&self, process: u64, is_new: impl FnOnce((u64, u64)) -> bool) -> bool {
        self.epoch_start.is_none_or(|start| is_new(start) && !self.indirect.contains(&process))
    }

    /// Appends the record that `make` builds for the next id, notifies the listener and returns the id.
    fn push(&mut self, make: impl FnOnce(u64) -> Record) -> u64 {
        let id = self.tape.push(|id| {
            let record = make(id);
            if self.indirect.contains(&record.process) {
                Record { member: 0, ..record }
            } else {
                record
            }
        });
        let record = &self.tape.records()[id as usize];
        self.listener.hear(RecordUpdate { now_ns: record.call_ns, record, is_over: false });
        id
    }
}

/// A rule violation that a client detected itself, because the history format cannot represent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// Name of the violated rule.
    pub rule: &'static str,
    /// Description of the violation.
    pub reason: String,
    /// Time of the violation (ns).
    pub at_ns: u64,
}

/// The result of a call.
#[derive(Clone, Debug)]
pub enum CallResult {
    /// The server returned a response.
    Answered(Response),
    /// The call failed before the request was sent.
    NeverSent(RpcError),
    /// The server or the transport returned an error.
    Refused(RpcError),
}

/// One watch stream of one client.
#[derive(Clone, Copy, Debug)]
pub struct WatchStream {
    /// The logical process that owns the stream.
    pub process: u64,
    /// The member that serves the stream.
    pub member: Member,
    /// The stream's number in the history.
    pub stream: u64,
}

impl WatchStream {
    fn record(self, id: u64, at_ns: u64) -> OnStream {
        let WatchStream { process, member, stream } = self;
        OnStream { id, process, member: member.into(), at_ns, stream }
    }
}

impl Recorder {
    fn state(&self) -> MutexGuard<'_, State> {
        // Records written before a panic are still valid.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the pool that deduplicates long values.
    pub fn values(&self) -> &Values {
        &self.values
    }

    /// Allocates an id for a new sequential logical process.
    pub fn process(&self) -> u64 {
        self.state().tape.process()
    }

    /// Like [`Recorder::process`], for a process that does not know which member serves it. Its records have member 0.
    pub fn indirect_process(&self) -> u64 {
        let mut state = self.state();
        let process = state.tape.process();
        state.indirect.insert(process);
        process
    }

    /// Records that the watch cache that `client` reads has reached `revision`.
    pub fn cached(&self, client: ClientNumber, revision: i64) {
        self.state().caches.insert(client, revision);
    }

    /// Returns a client whose watch cache has not reached `revision`, with the revision that it has.
    pub fn cache_behind(&self, revision: i64) -> Option<(ClientNumber, i64)> {
        self.state().caches.iter().map(|(client, at)| (*client, *at)).find(|(_, at)| *at < revision)
    }

    /// Returns the id of the next record.
    #[cfg(madsim)]
    pub(crate) fn next_id(&self) -> u64 {
        self.state().tape.records().len() as u64
    }

    /// Forgets the revisions of the previous epoch. The new one is at `revision`.
    #[cfg(madsim)]
    pub(crate) fn open_epoch(&self, revision: i64) {
        let start = (self.next_id(), self.stream());
        let mut state = self.state();
        state.epoch_start = Some(start);
        state.steering.restart(revision);
        state.access = AccessHistory::default();
    }

    /// Allocates an id for a new watch stream.
    pub fn stream(&self) -> u64 {
        self.state().tape.stream()
    }

    /// Records an operation before it is sent and returns its id. Its outcome is unknown until [`Recorder::ended`].
    pub fn called(&self, process: u64, member: Member, now_ns: u64, request: Request) -> u64 {
        let mut state = self.state();
        state.steering.asked(&request);
        state.counts.called();
        state.push(|id| Record::called(id, process, member.into(), now_ns, request))
    }

    /// Records the deadline of operation `id`, and whether the client may abandon it earlier.
    pub fn waits(&self, id: u64, deadline_ns: u64, may_leave: bool) {
        self.state().tape.waits(id, deadline_ns, may_leave);
    }

    /// Returns the deadline and end time of each call, keyed by record id.
    pub fn calls(&self) -> BTreeMap<u64, Call> {
        self.state().tape.calls()
    }

    /// Completes the record of operation `id` and returns its outcome.
    pub fn ended(&self, id: u64, now_ns: u64, ending: &CallResult) -> Outcome {
        let blur_ns = if sabotaged!("times are blurred by a millisecond") { 1_000_000 } else { 0 };
        let now_ns = now_ns + blur_ns;
        let mut state = self.state();
        state.counts.ended();
        state.tape.over(id, now_ns);
        let process = state.tape.records()[id as usize].process;
        if let CallResult::Answered(response) = ending
            && state.is_current(process, |(first, _)| id >= first)
        {
            state.steering.answered(response);
        }
        let outcome = state.tape.replace(id, |called| match ending {
            CallResult::Answered(response) => called.ok(now_ns, response.clone()),
            CallResult::NeverSent(error) => called.failed(now_ns, error.clone()),
            CallResult::Refused(error) => match outcome_of(&error.code, &error.message) {
                Outcome::Fail if !sabotaged!("refusals are recorded as unknown") => {
                    called.failed(now_ns, error.clone())
                }
                Outcome::Fail | Outcome::Ok | Outcome::Unknown => called.unknown(error.clone()),
            },
        });
        let record = &state.tape.records()[id as usize];
        state.listener.hear(RecordUpdate { now_ns, record, is_over: true });
        outcome
    }

    /// Sets a callback that is invoked whenever a record is started or completed.
    pub fn listen(&self, hear: impl Fn(RecordUpdate<'_>) + Send + 'static) {
        self.state().listener = Listener::new(hear);
    }

    /// Records the connection on which the response to operation `id` arrived.
    pub fn connected(&self, id: u64, connection: u64) {
        self.state().tape.connected(id, connection);
    }

    /// Records a request sent on a watch stream.
    pub fn sent(&self, on: WatchStream, now_ns: u64, request: Request) {
        let WatchStream { process, member, stream: _ } = on;
        let record = |id| Record::sent(id, process, member.into(), now_ns, request);
        self.state().push(record);
    }

    /// Records a response received on a watch stream.
    pub fn arrived(&self, on: WatchStream, now_ns: u64, response: WatchResponse) {
        let mut state = self.state();
        if state.is_current(on.process, |(_, first)| on.stream >= first) {
            state.steering.watched(&response);
        }
        state.push(|id| Record::watch_response(on.record(id, now_ns), response));
    }

    /// Records the end of a watch stream.
    pub fn stream_over(&self, on: WatchStream, now_ns: u64, error: Option<RpcError>) {
        self.state().push(|id| Record::watch_end(on.record(id, now_ns), error));
    }

    /// Records a quiescent period, in which no fault was active and all watchers were reading.
    pub fn quiesced(&self, from_ns: u64, now_ns: u64) {
        if sabotaged!("the quiet time is not recorded") {
            return;
        }
        self.state().tape.push(|id| Record::quiesced(id, from_ns, now_ns));
    }

    /// Returns the number of watch create requests that may have reached `member` since `from_ns`.
    #[cfg(madsim)]
    pub fn watchers_since(&self, member: Member, from_ns: u64) -> usize {
        let state = self.state();
        let latest = state.tape.records().iter().rev().take_while(|it| it.call_ns >= from_ns);
        let asked = |it: &&Record| matches!(it.request, Request::WatchCreate(_));
        latest.filter(asked).filter(|it| [0, member.into()].contains(&it.member)).count()
    }

    /// Records that the watcher collecting checker evidence at `member` has received all events up to `revision`.
    pub fn delivered(&self, member: Member, revision: i64) {
        self.state().steering.delivered(member, revision);
    }

    /// Returns the revision up to which the watcher collecting checker evidence at `member` has received all events.
    pub fn delivered_by(&self, member: Member) -> i64 {
        self.state().steering.delivered_by(member)
    }

    /// Returns the highest revision that clients may compact. Unless the plan allows more, that is the revision which
    /// all watchers collecting checker evidence have reached.
    pub fn compactable(&self, plan: &Plan) -> i64 {
        self.compactable_for(
            plan,
            &Member::all(plan.members)
                .filter(|it| plan.arbiter() != Some((*it).into()))
                .collect::<Vec<_>>(),
        )
    }

    /// Like [`Recorder::compactable`], for the watchers at these members.
    pub(crate) fn compactable_for(&self, plan: &Plan, members: &[Member]) -> i64 {
        if !plan.traffic.evidence || plan.traffic.compact_ahead {
            return self.revision();
        }
        members.iter().map(|member| self.delivered_by(*member)).min().unwrap_or(0)
    }

    /// Returns the highest revision in `(after, to]` that is known to contain a delete.
    pub fn deleted_between(&self, after: i64, to: i64) -> Option<i64> {
        self.state().steering.deleted_between(after, to)
    }

    /// Returns the highest revision that any client has seen.
    pub fn revision(&self) -> i64 {
        self.state().steering.revision()
    }

    /// Returns the number of requests so far that may have created a revision.
    pub fn writes(&self) -> i64 {
        self.state().steering.writes()
    }

    /// Returns the highest revision that may have been compacted.
    pub fn compacted(&self) -> i64 {
        self.state().steering.compacted()
    }

    /// Records that auto-compaction may have removed the revisions before `revision`.
    pub fn forgets_before(&self, revision: i64) {
        self.state().steering.forgets_before(revision);
    }

    /// Returns whether `member` successfully served an operation that began at or after `from_ns`.
    pub fn served_since(&self, member: Member, from_ns: u64) -> bool {
        effects::served_since(self.state().tape.records(), member, from_ns)
    }

    /// Returns whether an operation sent to `member` between `from_ns` and `to_ns` has an unknown outcome.
    pub fn unanswered_between(&self, member: Member, from_ns: u64, to_ns: u64) -> bool {
        let state = self.state();
        let left = |id| state.tape.left(id);
        effects::unanswered(state.tape.records(), left, member, from_ns..=to_ns)
    }

    /// Returns whether an operation sent to `member` during `time` took at least `least_ns`.
    pub fn slow_between(&self, member: Member, time: RangeInclusive<u64>, least_ns: u64) -> bool {
        effects::slow(self.state().tape.records(), member, time, least_ns)
    }

    /// Returns the number of operations so far, by outcome.
    pub fn operations(&self) -> Operations {
        self.state().tape.operations()
    }

    pub(crate) fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Gives `with` the policy changes, authorizations and lock holders of the current epoch.
    pub fn access<T>(&self, with: impl FnOnce(&mut AccessHistory) -> T) -> T {
        with(&mut self.state().access)
    }

    /// Increments a workload counter.
    pub fn count(&self, what: Count) {
        self.state().counts.add(what);
    }

    /// Counts one evaluation of `rule`, for coverage reporting.
    pub fn looked(&self, rule: &'static str) {
        *self.state().cases.entry(rule).or_default() += 1;
    }

    /// Takes the number of evaluations of each rule.
    pub fn take_cases(&self) -> BTreeMap<&'static str, u64> {
        std::mem::take(&mut self.state().cases)
    }

    /// Records a rule violation.
    pub fn broken(&self, breach: Breach) {
        self.state().breaches.push(breach);
    }

    /// Takes the recorded rule violations.
    pub fn take_breaches(&self) -> Vec<Breach> {
        std::mem::take(&mut self.state().breaches)
    }

    /// Returns the workload counters, keyed by the names used in a scenario's `[floor]` table.
    pub fn traffic(&self) -> BTreeMap<String, u64> {
        self.state().counts.by_name()
    }

    /// Takes the recorded history.
    pub fn take(&self) -> Vec<Record> {
        self.state().tape.take()
    }
}

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::RecordUpdate as Heard;
