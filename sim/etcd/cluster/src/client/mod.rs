//! The recording client: calls the real gRPC API, records every response, and never retries.
//!
//! Only this module writes the history. The client records an operation before sending the request, and completes the
//! record when the call returns. Timestamps use simulated time, not the client's own clock.
//!
//! An outcome is `fail` only if the request was definitely never sent, or if the error is on the checker's list of
//! definite failures. As in Jepsen, an unknown outcome retires the logical process, and the client continues under a
//! new process id.

pub(crate) mod accounts;
mod admin;
#[cfg(madsim)]
mod any_method;
#[cfg(madsim)]
mod cache;
mod called;
mod connection;
#[cfg(madsim)]
pub(crate) mod contents;
mod credentials;
mod environment;
mod from_wire;
#[cfg(madsim)]
mod invalid_arguments;
mod json_dialect;
mod lease;
#[cfg(madsim)]
mod malformed;
#[cfg(madsim)]
mod other_protocols;
#[cfg(madsim)]
mod processes;
mod range_stream;
#[cfg(madsim)]
mod raw;
pub mod recorder;
#[cfg(madsim)]
mod relay;
#[cfg(madsim)]
mod renewals;
mod rpc;
#[cfg(madsim)]
mod slow_reader;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;
mod transport;
#[cfg(madsim)]
mod unrecorded;
mod watch;
mod watch_progress;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_checker::history::{Outcome, Request, Response, RpcError};
use mettle_observe::model::Model;
use mettle_platform::transport::{Channel, Dial, never_sent};
use mettle_platform::{BoxFuture, timeout};
use mettle_world::host::{CLIENT_PORT, ClientNumber, HTTP_PORT, Host};
use mettle_world::member::Member;
use mettle_world::trace::{Kind, Topic};
use tonic::{Status, Streaming, metadata::MetadataValue};

#[cfg(madsim)]
pub(crate) use self::{
    any_method::typed,
    cache::{CacheClient, Route, cache_options},
    processes::ClientProcesses,
    raw::watch_request,
    relay::RELAY,
    renewals::Renewals,
    slow_reader::Reading,
};
#[cfg(madsim)]
pub use self::{
    invalid_arguments::{Refusal, WRONG},
    malformed::{MalformedRequest, UNBUILT, UNFIT},
    other_protocols::{Form, REFLECTION},
};
use crate::client::recorder::{CallResult, Count};
use crate::generator::{CallTimeout, RangeRpc};
use crate::target::Capabilities;
use crate::to_wire;
use crate::transcript::Connection;
pub use called::Called;
pub use connection::notices_silence_ns;
pub(crate) use credentials::Credentials;
pub use environment::ClientEnv;
pub(crate) use from_wire::key_value;
pub(crate) use json_dialect::Dialect;
use recorder::Recorder;
pub(crate) use rpc::{Observe, Rpc};
pub(crate) use transport::{Converted, Transport};
pub use watch::{Act, TimedAct, WatchSession};
pub(crate) use watch::{Pause, Tap, with_pauses};
pub use watch_progress::{WatchOver, WatcherProgress};

/// A deadline that is not sent, for a caller that limits several calls together with [`Client::within`].
pub(crate) const NO_DEADLINE: u64 = u64::MAX;

/// One sequential logical process on a client host, with that host's channel to each member.
pub struct Client {
    place: ClientEnv,
    number: ClientNumber,
    recorder: Recorder,
    process: u64,
    channels: BTreeMap<Member, Channel>,
    /// Channels to each member's JSON gateway. Same as `channels` unless the gateway has its own port.
    gateways: BTreeMap<Member, Channel>,
    /// The transport of the calls and watches in the history.
    transport: Transport,
    /// Whether requests also take their less common forms on the wire.
    has_edge_cases: bool,
    /// What the members support.
    server: Capabilities,
    /// Knows which machines serve clients.
    model: Option<Model>,
    /// The channel to the proxy, if the calls and watches in the history go through it.
    proxy: Option<Channel>,
    credentials: Credentials,
    /// The members whose calls go into the transcript.
    transcribed: BTreeMap<Member, Connection>,
    /// Why the server last cancelled a watcher of this client.
    pub(crate) cancel_reason: String,
    pub(crate) tap: Option<Arc<Tap>>,
}

impl Client {
    /// Creates client `number`, on host `Host::Client(number)`, for a cluster of size `members`.
    pub fn new(place: ClientEnv, number: ClientNumber, members: u32, recorder: Recorder) -> Client {
        let to_each = |port| -> BTreeMap<_, _> {
            Member::all(members).map(|it| (it, place.channel(Host::Member(it), port))).collect()
        };
        let channels = to_each(CLIENT_PORT);
        let gateways = if place.is_http_apart { to_each(HTTP_PORT) } else { channels.clone() };
        Client {
            place,
            number,
            process: recorder.process(),
            recorder,
            channels,
            gateways,
            transport: Transport::Grpc,
            has_edge_cases: false,
            server: if cfg!(madsim) { Capabilities::BUILT_IN } else { Capabilities::default() },
            model: None,
            proxy: None,
            credentials: Credentials::Root,
            transcribed: BTreeMap::new(),
            cancel_reason: String::new(),
            tap: None,
        }
    }

    /// Sends the calls and watches of the history only to machines that are in use and store keys.
    pub(crate) fn with_model(self, model: Model) -> Client {
        Client { model: Some(model), ..self }
    }

    /// Sends the calls and watches of the history to the proxy, whichever member they name.
    pub(crate) fn through_proxy(self) -> Client {
        let proxy = Some(self.place.channel(Host::Client(ClientNumber::PROXY), CLIENT_PORT));
        Client { proxy, process: self.recorder.indirect_process(), ..self }
    }

    /// Returns whether the proxy chooses the member that serves this client.
    pub(crate) fn is_indirect(&self) -> bool {
        self.proxy.is_some()
    }

    /// Names the receiver of a call to `member`.
    pub(crate) fn destination(&self, member: Member) -> String {
        if self.is_indirect() { "the proxy".to_owned() } else { member.to_string() }
    }

    fn new_process(&self) -> u64 {
        if self.is_indirect() { self.recorder.indirect_process() } else { self.recorder.process() }
    }

    /// Returns `member`, or a data member instead of an arbiter or an unused machine.
    pub(crate) fn serving(&self, member: Member) -> Member {
        match self.model.as_ref().map(Model::endpoints) {
            Some(known) if !known.contains(&member) => known[self.process as usize % known.len()],
            _ => member,
        }
    }

    pub(crate) fn calling(self, server: Capabilities) -> Client {
        Client { server, ..self }
    }

    pub(crate) fn with_edge_cases(self, has_edge_cases: bool) -> Client {
        Client { has_edge_cases, ..self }
    }

    pub(crate) fn using(self, transport: Transport) -> Client {
        Client { transport, ..self }
    }

    /// Returns a new logical process on the same host, which shares this client's connections.
    #[must_use]
    pub fn beside(&self) -> Client {
        Client {
            place: self.place.clone(),
            recorder: self.recorder.clone(),
            process: self.new_process(),
            channels: self.channels.clone(),
            gateways: self.gateways.clone(),
            proxy: self.proxy.clone(),
            model: self.model.clone(),
            credentials: self.credentials.clone(),
            transcribed: self.transcribed.clone(),
            cancel_reason: String::new(),
            tap: None,
            ..*self
        }
    }

    /// Returns the reference time used for history timestamps (ns).
    pub fn now_ns(&self) -> u64 {
        (self.place.now_ns)()
    }

    /// Sleeps for `duration_ns` on the client's clock.
    pub async fn pause(&self, duration_ns: u64) {
        self.place.clock.sleep(Duration::from_nanos(duration_ns)).await;
    }

    /// Returns the recorder that holds the history.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Returns the connection id for the history, unique across all clients and members.
    fn connection(&self, member: Member, dial: Dial) -> u64 {
        u64::from(self.number.get()) << 40 | u64::from(member) << 32 | dial.0
    }

    /// Returns the connection to `member`, for calls that the history does not record.
    pub(crate) fn channel(&self, member: Member) -> Converted {
        let recorded = self.transcribed.get(&member).cloned();
        Converted(self.channels[&member].clone(), Transport::Grpc, self.token(true), recorded)
    }

    /// Returns the connection to `member` in this client's transport.
    pub(crate) fn converted(&self, member: Member) -> Converted {
        let channels = if self.transport.is_json() { &self.gateways } else { &self.channels };
        let channel = self.proxy.as_ref().unwrap_or(&channels[&member]).clone();
        let recorded = self.transcribed.get(&member).cloned();
        Converted(channel, self.transport, self.token(self.takes_certificate()), recorded)
    }

    /// Sends `request` to `member` once, records it in the history and returns the outcome.
    pub async fn call(&mut self, member: Member, request: Request, deadline_ns: u64) -> Called {
        self.call_for(member, request, CallTimeout::of(deadline_ns)).await
    }

    /// Like [`Client::call`], but may abandon the call in flight as `patience` specifies. An abandoned call has an
    /// unknown outcome.
    pub(crate) async fn call_for(
        &mut self,
        member: Member,
        request: Request,
        patience: CallTimeout,
    ) -> Called {
        self.call_via(member, request, patience, None).await
    }

    /// Like [`Client::call_for`], with the RPC that reads a range.
    pub(crate) async fn call_via(
        &mut self,
        member: Member,
        request: Request,
        patience: CallTimeout,
        rpc: Option<RangeRpc>,
    ) -> Called {
        let (op, member) = (request.op().name(), self.serving(member));
        let rpc = rpc.or_else(|| self.next_rpc(&request));
        let id = self.recorder.called(self.process, member, self.now_ns(), request.clone());
        self.record_transport();
        let presented = self.present(member);
        let is_local = matches!(&request, Request::Range(range) if range.serializable);
        let may_fail = patience.abandoned_ns.is_some()
            || is_local && presented.is_new() && !self.is_indirect();
        self.recorder.waits(id, patience.deadline_ns, may_fail);
        self.note(format_args!("{} calls {id} {op} at {member}", self.number));
        let sending = self.send(member, &request, patience.deadline_ns, Some((id, rpc)));
        let answer = match patience.abandoned_ns {
            None => sending.await,
            Some(after_ns) => self.within(after_ns, sending).await.unwrap_or_else(|| {
                self.recorder.count(Count::Abandoned);
                Err(Status::cancelled("the client dropped the call"))
            }),
        };
        let ending = match answer.map(opened) {
            Ok((response, dial)) => {
                if matches!(response, Response::Put(_) | Response::Range(_)) && !is_local {
                    self.accepted(&presented);
                }
                // The proxy may switch members, so its reads on one connection need not be monotonic.
                if self.proxy.is_none() {
                    self.recorder.connected(id, self.connection(member, dial));
                }
                CallResult::Answered(response)
            }
            Err(status) => {
                self.rejected(&presented, op, status.message());
                failure(&status)
            }
        };
        let outcome = self.recorder.ended(id, self.now_ns(), &ending);
        let said = match &ending {
            CallResult::Answered(_) => "",
            CallResult::NeverSent(error) | CallResult::Refused(error) => &error.code,
        };
        self.note(format_args!("{} has {id} {outcome:?} {said}", self.number));
        if outcome == Outcome::Unknown {
            self.process = self.new_process();
        }
        Called { outcome, ending }
    }

    /// Like [`Client::call`], but outside the history.
    #[cfg(madsim)]
    pub(crate) async fn call_unrecorded(
        &self,
        member: Member,
        request: Request,
        deadline_ns: u64,
    ) -> Result<Response, Status> {
        self.send(member, &request, deadline_ns, None).await.map(tonic::Response::into_inner)
    }

    /// Records a write that a call to the Lock or Election service may make. Returns the function to call with
    /// whether it may have been made. The response reveals neither its revision nor its latency.
    pub(crate) fn implied(&self, member: Member, request: Request) -> impl FnOnce(bool) + use<> {
        let (recorder, call_ns) = (self.recorder.clone(), self.now_ns());
        let id = recorder.called(self.new_process(), member, call_ns, request);
        recorder.waits(id, 0, true);
        move |is_possible| {
            let error = error_answer(&Status::cancelled("implied by a lock or an election"));
            let ending = if is_possible { CallResult::Refused } else { CallResult::NeverSent };
            recorder.ended(id, call_ns, &ending(error));
        }
    }

    /// Describes a call that is not in the history, for the event list that a replay prints.
    pub(crate) fn list(&self, member: Member, line: std::fmt::Arguments<'_>) {
        self.place.trace.tell(self.now_ns(), Some(member), Topic::Rpc, line);
    }

    /// Waits up to `limit_ns` for the next message of a stream.
    pub(crate) async fn first<T>(
        &self,
        stream: &mut Streaming<T>,
        limit_ns: u64,
    ) -> Result<T, Status> {
        let next = self.within(limit_ns, stream.message()).await;
        next.unwrap_or(Ok(None))?.ok_or_else(|| Status::deadline_exceeded("no message arrived"))
    }

    /// Returns the result of `work`, unless it takes longer than `limit_ns` on the client's clock.
    pub(crate) async fn within<T>(
        &self,
        limit_ns: u64,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        timeout(&*self.place.clock, Duration::from_nanos(limit_ns), Box::pin(work)).await.ok()
    }

    fn note(&self, words: std::fmt::Arguments<'_>) {
        self.place.trace.record(self.now_ns(), None, Kind::Client, words);
    }

    /// Records how this process sends its requests, unless that is plain gRPC.
    fn record_transport(&self) {
        let forms = [self.transport.name(), self.proxy.as_ref().map(|_| "proxy")];
        for form in forms.into_iter().flatten() {
            self.recorder.wire_forms(|it| it.add_process(form, self.process));
        }
    }

    /// Boxes [`Client::exchange`], so that it is compiled once, and optimised. A call in the history has its id in
    /// `recorded`.
    fn send<'a>(
        &'a self,
        member: Member,
        request: &'a Request,
        deadline_ns: u64,
        recorded: Option<(u64, Option<RangeRpc>)>,
    ) -> BoxFuture<'a, Result<tonic::Response<Response>, Status>> {
        Box::pin(self.exchange(member, request, deadline_ns, recorded))
    }

    async fn exchange(
        &self,
        member: Member,
        request: &Request,
        deadline_ns: u64,
        recorded: Option<(u64, Option<RangeRpc>)>,
    ) -> Result<tonic::Response<Response>, Status> {
        let values = self.recorder.values();
        let mut kv = KvClient::new(self.converted(member)).max_decoding_message_size(usize::MAX);
        Ok(match request {
            // The gateway has no route for a stream.
            Request::Range(range)
                if let Some((id, Some(RangeRpc::RangeStream))) = recorded
                    && !self.transport.is_json() =>
            {
                let reading = self.stream_range(&mut kv, id, to_wire::range(range), deadline_ns);
                let late = || Status::deadline_exceeded("the RangeStream call timed out");
                let response = self.within(deadline_ns, reading).await.ok_or_else(late)??;
                response.map(|it| Response::Range(from_wire::range(it, values)))
            }
            Request::Range(range) => {
                let response = kv.range(timed(to_wire::range(range), deadline_ns)).await?;
                response.map(|it| Response::Range(from_wire::range(it, values)))
            }
            Request::Put(put) => {
                let response = kv.put(timed(to_wire::put(put), deadline_ns)).await?;
                response.map(|it| Response::Put(from_wire::put(it, values)))
            }
            Request::DeleteRange(keys) => {
                let response =
                    kv.delete_range(timed(to_wire::delete_range(keys), deadline_ns)).await?;
                response.map(|it| Response::DeleteRange(from_wire::delete_range(it, values)))
            }
            Request::Compact(compact) => {
                let response = kv.compact(timed(to_wire::compact(compact), deadline_ns)).await?;
                response.map(|it| Response::Compact(from_wire::compact(it)))
            }
            Request::Txn(txn) => {
                let mut txn = to_wire::txn(txn);
                // Every second transaction takes its other encoding.
                if let Some((id, _)) = recorded.filter(|(id, _)| id.is_multiple_of(2))
                    && self.has_edge_cases
                    && to_wire::omit_zero_operands(&mut txn)
                {
                    self.recorder.wire_forms(|it| it.add_record("omitted_zeros", id));
                }
                let mut response = kv.txn(timed(txn, deadline_ns)).await?;
                let txn = from_wire::txn(std::mem::take(response.get_mut()), values);
                let empty = "the transaction response contains an empty operation response";
                let txn = txn.ok_or_else(|| Status::internal(empty))?;
                response.map(|_| Response::Txn(txn))
            }
            _ => lease::send(self.converted(member), request, deadline_ns).await?,
        })
    }
}

/// Splits a response into its message and the connection that it arrived on.
fn opened<T>(answer: tonic::Response<T>) -> (T, Dial) {
    let dial = answer.extensions().get().copied();
    (answer.into_inner(), dial.expect("the channel tags every response with its connection"))
}

fn with_leader<T>(mut request: tonic::Request<T>) -> tonic::Request<T> {
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

pub(crate) fn timed<T>(message: T, deadline_ns: u64) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if deadline_ns != NO_DEADLINE {
        request.set_timeout(Duration::from_nanos(deadline_ns));
    }
    request
}

fn failure(status: &Status) -> CallResult {
    let error = error_answer(status);
    if never_sent(status) { CallResult::NeverSent(error) } else { CallResult::Refused(error) }
}

fn error_answer(status: &Status) -> RpcError {
    RpcError { code: format!("{:?}", status.code()), message: status.message().to_owned() }
}
