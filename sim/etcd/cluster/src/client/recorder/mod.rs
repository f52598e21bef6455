//! Records the history of client operations, and answers queries about it during a run.
//!
//! Records have ids in call order, and timestamps from one reference clock.
//!
//! - `revisions` tracks what the workload depends on: the highest revision, the compact revision, and the revision
//!   delivered to each member's evidence watcher (the watcher that collects its events for the checker).
//! - `values` deduplicates long values.
//! - `effects` queries the history to determine whether a fault affected clients.

mod effects;
mod listener;
mod revisions;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_checker::access::AccessHistory;
use mettle_checker::context::WireForms;
use mettle_checker::history::{
    OnStream, Outcome, Record, Request, Response, RpcError, WatchResponse, outcome_of,
};
use mettle_checker::service::Call;
use mettle_observe::violation::Violation;
use mettle_reports::verdict::Operations;
pub use mettle_scenarios::settings::Count;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use crate::client::accounts::Accounts;
use crate::sabotage::sabotaged;
use listener::Listener;
pub use listener::RecordUpdate;
use revisions::RevisionTracker;
pub use values::Values;

/// Records clients' requests and responses. Clones share the same history.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    state: Arc<Mutex<State>>,
    values: Values,
    accounts: Arc<Accounts>,
    /// The host of each process that uses a cache. It has its own lock, so that a listener can read it.
    cache_hosts: Arc<Mutex<BTreeMap<u64, ClientNumber>>>,
}

#[derive(Debug, Default)]
struct State {
    /// A record's id is its index.
    records: Vec<Record>,
    calls: BTreeMap<u64, Call>,
    last_process: u64,
    last_stream: u64,
    revisions: RevisionTracker,
    /// Workload activity, which is compared with a scenario's minimum (`[floor]`).
    counts: BTreeMap<Count, u64>,
    in_flight: u64,
    breaches: Vec<Violation>,
    access: AccessHistory,
    wire_forms: WireForms,
    cases: BTreeMap<&'static str, u64>,
    listener: Listener,
    /// Sees each call that succeeds.
    successes: Listener,
    /// The processes whose member is chosen by a proxy or a library.
    indirect: BTreeSet<u64>,
    /// The revision that each watch cache has reached.
    caches: BTreeMap<ClientNumber, i64>,
    /// The first record and the first stream of an epoch after the first.
    epoch_start: Option<(u64, u64)>,
    /// The members whose revisions may be of another history.
    outsiders: BTreeSet<u64>,
    /// The streams whose end was recorded before their client gave up.
    abandoned_streams: BTreeSet<u64>,
}

impl State {
    /// Returns whether a response has a revision of the current epoch. A cache may not have noticed that epoch yet.
    fn is_current(&self, process: u64, is_new: impl FnOnce((u64, u64)) -> bool) -> bool {
        self.epoch_start.is_none_or(|start| is_new(start) && !self.indirect.contains(&process))
    }

    /// Appends the record that `make` builds for the next id, notifies the listener and returns the id.
    fn push(&mut self, make: impl FnOnce(u64) -> Record) -> u64 {
        let id = self.records.len() as u64;
        let mut record = make(id);
        if self.indirect.contains(&record.process) {
            record.member = 0;
        }
        self.records.push(record);
        let record = &self.records[id as usize];
        self.listener.notify(RecordUpdate { now_ns: record.call_ns, record, is_over: false });
        id
    }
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
        let mut state = self.state();
        state.last_process += 1;
        state.last_process
    }

    /// Like [`Recorder::process`], for a process that does not know which member serves it. Its records have member 0.
    pub(crate) fn indirect_process(&self) -> u64 {
        let process = self.process();
        self.state().indirect.insert(process);
        process
    }

    /// Like [`Recorder::indirect_process`], for a process that uses the cache on `host`.
    #[cfg(madsim)]
    pub(crate) fn cache_process(&self, host: ClientNumber) -> u64 {
        let process = self.indirect_process();
        self.cache_hosts.lock().expect("no holder panics").insert(process, host);
        self.wire_forms(|it| it.add_process("cache", process));
        process
    }

    /// Names the member, cache or proxy that a record's request was sent to.
    pub(crate) fn receiver(&self, record: &Record) -> String {
        if record.member > 0 {
            return format!("m{}", record.member);
        }
        let caches = self.cache_hosts.lock().expect("no holder panics");
        caches.get(&record.process).unwrap_or(&ClientNumber::PROXY).to_string()
    }

    /// Records that the watch cache that `client` reads has reached `revision`.
    pub fn cached(&self, client: ClientNumber, revision: i64) {
        self.state().caches.insert(client, revision);
    }

    /// Returns a client whose watch cache has not reached `revision`, with the revision that it has.
    pub(crate) fn cache_behind(&self, revision: i64) -> Option<(ClientNumber, i64)> {
        self.state().caches.iter().map(|(client, at)| (*client, *at)).find(|(_, at)| *at < revision)
    }

    /// Returns the id of the next record.
    pub(crate) fn next_id(&self) -> u64 {
        self.state().records.len() as u64
    }

    /// Forgets the revisions of the previous epoch. The new one has those up to `inherited`, and is at `revision`.
    #[cfg(madsim)]
    pub(crate) fn open_epoch(&self, inherited: i64, revision: i64) {
        let start = (self.next_id(), self.stream());
        let mut state = self.state();
        state.epoch_start = Some(start);
        state.revisions.restart(inherited, revision);
        state.access = AccessHistory::default();
    }

    /// Sets whether the revisions in a member's responses may be of another history.
    #[cfg(madsim)]
    pub(crate) fn set_outside(&self, member: Member, is_outside: bool) {
        let outsiders = &mut self.state().outsiders;
        if is_outside {
            outsiders.insert(member.into());
        } else {
            outsiders.remove(&member.into());
        }
    }

    /// Allocates an id for a new watch stream.
    pub fn stream(&self) -> u64 {
        let mut state = self.state();
        state.last_stream += 1;
        state.last_stream
    }

    /// Records an operation before it is sent and returns its id. Its outcome is unknown until [`Recorder::ended`].
    pub fn called(&self, process: u64, member: Member, now_ns: u64, request: Request) -> u64 {
        let state = &mut *self.state();
        state.revisions.on_request(&request);
        state.in_flight += 1;
        let most = state.counts.entry(Count::MostInFlight).or_default();
        *most = state.in_flight.max(*most);
        state.push(|id| Record::called(id, process, member.into(), now_ns, request))
    }

    /// Records the deadline of operation `id`, and whether the client may abandon it earlier.
    pub fn waits(&self, id: u64, deadline_ns: u64, may_leave: bool) {
        let mut state = self.state();
        let call = state.calls.entry(id).or_default();
        (call.deadline_ns, call.cancelled) = (deadline_ns, may_leave);
    }

    /// Returns the deadline and end time of each call, keyed by record id.
    pub fn calls(&self) -> BTreeMap<u64, Call> {
        let mut calls = self.state().calls.clone();
        // Every call ends by its deadline, unless its client has dropped it.
        for call in calls.values_mut() {
            call.cancelled |= call.ended_ns == 0;
        }
        calls
    }

    /// Completes the record of operation `id` and returns its outcome.
    pub fn ended(&self, id: u64, now_ns: u64, ending: &CallResult) -> Outcome {
        let blur_ns = if sabotaged!("times are blurred by a millisecond") { 1_000_000 } else { 0 };
        let now_ns = now_ns + blur_ns;
        let mut state = self.state();
        state.in_flight = state.in_flight.saturating_sub(1);
        state.calls.entry(id).or_default().ended_ns = now_ns;
        let called = state.records[id as usize].clone();
        if state.is_current(called.process, |(first, _)| id >= first)
            && !state.outsiders.contains(&called.member)
        {
            match ending {
                CallResult::Answered(response) => state.revisions.on_response(response),
                CallResult::Refused(error) => state.revisions.on_error(&called.request, error),
                CallResult::NeverSent(_) => {}
            }
        }
        state.records[id as usize] = match ending {
            CallResult::Answered(response) => called.ok(now_ns, response.clone()),
            CallResult::NeverSent(error) => called.failed(now_ns, error.clone()),
            CallResult::Refused(error) => match outcome_of(&error.code, &error.message) {
                Outcome::Fail if !sabotaged!("refusals are recorded as unknown") => {
                    called.failed(now_ns, error.clone())
                }
                Outcome::Fail | Outcome::Ok | Outcome::Unknown => called.unknown(error.clone()),
            },
        };
        let record = &state.records[id as usize];
        state.listener.notify(RecordUpdate { now_ns, record, is_over: true });
        if record.outcome == Outcome::Ok {
            state.successes.notify(RecordUpdate { now_ns, record, is_over: true });
        }
        record.outcome
    }

    /// Sets a callback that is invoked whenever a record is started or completed.
    pub fn listen(&self, callback: impl Fn(RecordUpdate<'_>) + Send + 'static) {
        self.state().listener = Listener(Some(Box::new(callback)));
    }

    /// Records the connection on which the response to operation `id` arrived.
    pub fn connected(&self, id: u64, connection: u64) {
        self.state().records[id as usize].connection = connection;
    }

    /// Records a request sent on a watch stream.
    pub fn sent(&self, on: WatchStream, now_ns: u64, request: Request) {
        self.state().push(|id| Record::sent(id, on.process, on.member.into(), now_ns, request));
    }

    /// Records a response received on a watch stream.
    pub fn arrived(&self, on: WatchStream, now_ns: u64, response: WatchResponse) {
        let mut state = self.state();
        if state.is_current(on.process, |(_, first)| on.stream >= first) {
            state.revisions.on_watch_response(&response);
        }
        state.push(|id| Record::watch_response(on.record(id, now_ns), response));
    }

    /// Records the end of a watch stream.
    pub fn stream_over(&self, on: WatchStream, now_ns: u64, error: Option<RpcError>) {
        let mut state = self.state();
        if !state.abandoned_streams.remove(&on.stream) {
            state.push(|id| Record::watch_end(on.record(id, now_ns), error));
        }
    }

    /// Records the end of the streams that are still waiting to connect to `member`, which must stay down.
    pub(crate) fn abandon_streams(&self, member: Member, now_ns: u64) {
        let mut state = self.state();
        let first = state.epoch_start.map_or(0, |(_, stream)| stream);
        let number: u64 = member.into();
        let (mut waiting, mut answered) = (BTreeMap::new(), BTreeSet::new());
        for record in state.records.iter().filter(|it| it.member == number) {
            match &record.request {
                Request::WatchCreate(create) if create.stream >= first => {
                    waiting.insert(create.stream, record.process);
                }
                Request::WatchResponse(on) | Request::WatchEnd(on) => {
                    answered.insert(on.stream);
                }
                _ => {}
            }
        }
        waiting.retain(|stream, _| !answered.contains(stream));
        for (stream, process) in waiting {
            let on = WatchStream { process, member, stream };
            state.push(|id| Record::watch_end(on.record(id, now_ns), None));
            state.abandoned_streams.insert(stream);
        }
    }

    /// Records a quiescent period, in which no fault was active and all watchers were reading.
    pub fn quiesced(&self, from_ns: u64, now_ns: u64) {
        if sabotaged!("the quiet time is not recorded") {
            return;
        }
        let records = &mut self.state().records;
        records.push(Record::quiesced(records.len() as u64, from_ns, now_ns));
    }

    /// Returns the number of watch create requests that may have reached `member` since `from_ns`.
    #[cfg(madsim)]
    pub(crate) fn watchers_since(&self, member: Member, from_ns: u64) -> usize {
        let state = self.state();
        let latest = state.records.iter().rev().take_while(|it| it.call_ns >= from_ns);
        let asked = |it: &&Record| matches!(it.request, Request::WatchCreate(_));
        latest.filter(asked).filter(|it| [0, member.into()].contains(&it.member)).count()
    }

    /// Returns the number of operations so far, by outcome.
    pub fn operations(&self) -> Operations {
        let mut count = Operations::default();
        for record in self.state().records.iter().filter(|it| it.request.op().is_operation()) {
            match record.outcome {
                Outcome::Ok => count.ok += 1,
                Outcome::Fail => count.fail += 1,
                Outcome::Unknown => count.unknown += 1,
            }
        }
        count
    }

    pub(crate) fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Gives `with` the policy changes, authorizations and lock holders of the current epoch.
    pub fn access<T>(&self, with: impl FnOnce(&mut AccessHistory) -> T) -> T {
        with(&mut self.state().access)
    }

    /// Gives `with` the RPCs and transports of the requests so far.
    pub(crate) fn wire_forms<T>(&self, with: impl FnOnce(&mut WireForms) -> T) -> T {
        with(&mut self.state().wire_forms)
    }

    /// Increments a workload counter.
    pub fn count(&self, what: Count) {
        *self.state().counts.entry(what).or_default() += 1;
    }

    /// Counts one evaluation of `rule`, for coverage reporting.
    pub fn looked(&self, rule: &'static str) {
        *self.state().cases.entry(rule).or_default() += 1;
    }

    /// Takes the number of evaluations of each rule.
    pub(crate) fn take_cases(&self) -> BTreeMap<&'static str, u64> {
        std::mem::take(&mut self.state().cases)
    }

    /// Records a rule violation.
    pub fn broken(&self, breach: Violation) {
        self.state().breaches.push(breach);
    }

    /// Takes the recorded rule violations.
    pub(crate) fn take_breaches(&self) -> Vec<Violation> {
        std::mem::take(&mut self.state().breaches)
    }

    /// Returns the workload counters, keyed by the names used in a scenario's `[floor]` table.
    pub fn traffic(&self) -> BTreeMap<String, u64> {
        self.state().counts.iter().map(|(what, count)| (what.word().to_owned(), *count)).collect()
    }

    /// Takes the recorded history.
    pub fn take(&self) -> Vec<Record> {
        std::mem::take(&mut self.state().records)
    }
}
