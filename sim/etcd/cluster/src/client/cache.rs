//! A recording client that uses `mettle-client`. Each call of the library is one operation in the history, with all its
//! retries, so the checkers verify what the library returns.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_checker::history::{
    Blob, DeleteRangeResponse, Operand, PutResponse, RangeRequest, RangeResponse, Request,
    RequestOp, Response, ResponseOp, TxnRequest, TxnResponse, WatchCreateRequest,
};
use mettle_checker::model::Span;
use mettle_client::{
    Batch, Bytes, Cache, CacheOptions, Client, Consistency, Error, KeyRange, KeyValue, Listing,
    Login, Options, Outcome, Read, Write,
};
use mettle_observe::model::{Model, Role};
use mettle_observe::spec::RunSpec;
use mettle_platform::transport::{Channel, Settings};
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::{Code, Status};

use super::accounts::{ROOT, password};
use super::{ClientEnv, connection, error_answer, from_wire, relay};
use crate::client::recorder::{CallResult, Recorder, WatchStream};
use crate::generator::{build, cache::Source};
use crate::target::Capabilities;

/// The library chooses its member, so the history names none. The recorder ignores this one.
const ANY: Member = Member::first();

/// Draws a cache's options. Timeouts follow the election timeout, and a short history makes watchers fall behind.
pub(crate) fn cache_options(env: &ClientEnv, stream: &mut Stream) -> CacheOptions {
    let election = Duration::from_millis(env.election_ms);
    CacheOptions {
        history_bytes: [0, 20_000, 16 << 20][stream.below(3) as usize],
        catch_up_timeout: election,
        probe_interval: election,
        ..CacheOptions::default()
    }
}

/// The endpoints of a library client.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// Every machine that may ever store keys, beginning with a random one.
    Direct,
    /// The same through the relay, which records each request.
    Relayed,
    Only(Member),
}

impl Route {
    /// Creates a library client whose timeouts follow the election timeout.
    pub(crate) fn connect(
        self,
        env: &ClientEnv,
        spec: &RunSpec,
        server: Capabilities,
        model: &Model,
        stream: &mut Stream,
    ) -> Client {
        let mut members = if let Route::Only(member) = self {
            vec![member]
        } else {
            model.machines(|it| it.role != Role::Arbiter)
        };
        let (first, timeout) = (stream.below(members.len() as u64), request_timeout(env));
        members.rotate_left(first as usize);
        let settings = Settings {
            connect_timeout: timeout / 2,
            connection_window_bytes: 512 << 10,
            ..connection::settings(env.election_ms)
        };
        let channels = members.into_iter().map(|member| {
            let direct = SocketAddr::new(Host::Member(member).ip(), CLIENT_PORT);
            let to = if let Route::Relayed = self { relay::address(member) } else { direct };
            Channel::new(env.net.clone(), env.clock.clone(), to, settings.clone())
        });
        // A list must meet the latency limit with all its pages.
        let is_near = spec.network.longest_latency() == spec.network.latency;
        let page_keys =
            if is_near && stream.below(2) == 0 { 20 + spec.traffic.keys as u32 / 8 } else { 1000 };
        let needs_login = spec.traffic.access && !server.has_root_certificate;
        let options = Options {
            login: needs_login.then(|| Login { user: ROOT.to_owned(), password: password(0) }),
            request_timeout: timeout,
            retry_for: timeout.max(Duration::from_nanos(spec.service.latency_ns)),
            page_keys,
            ..Options::default()
        };
        Client::with_channels(channels.collect(), env.clock.clone(), options)
    }
}

fn request_timeout(env: &ClientEnv) -> Duration {
    2 * Duration::from_millis(env.election_ms)
}

/// Records the end of a local watch, even if its process is killed. Falling behind is no failure of a stream.
struct Watching<'a>(&'a CacheClient, WatchStream);

impl Drop for Watching<'_> {
    fn drop(&mut self) {
        self.0.recorder.stream_over(self.1, self.0.now_ns(), None);
    }
}

/// One sequential process on a library client and its cache.
#[derive(Clone)]
pub(crate) struct CacheClient {
    env: ClientEnv,
    host: ClientNumber,
    recorder: Recorder,
    process: u64,
    client: Client,
    cache: Cache,
}

impl CacheClient {
    pub(crate) fn new(
        env: ClientEnv,
        host: ClientNumber,
        recorder: Recorder,
        client: Client,
        cache: Cache,
    ) -> Self {
        CacheClient { process: recorder.cache_process(host), env, host, recorder, client, cache }
    }

    /// Returns another process with the same client and cache.
    pub(crate) fn beside(&self) -> CacheClient {
        CacheClient { process: self.recorder.cache_process(self.host), ..self.clone() }
    }

    /// Lists `range`, or else the cached range.
    pub(crate) async fn list(&mut self, range: Option<KeyRange>, from: Source) -> Option<Listing> {
        let (range, serializable) =
            (range.unwrap_or_else(|| self.cache.range().clone()), from == Source::Serializable);
        let id = self.called(Request::Range(RangeRequest { serializable, ..read_of(&range) }));
        let listed = match from {
            Source::Serializable => self.cache.list(range, Consistency::Serializable).await,
            Source::Linearizable => self.cache.list(range, Consistency::Linearizable).await,
            Source::Cluster => self.client.list(range).await,
        };
        let response = listed
            .clone()
            .map(|Read { value, revision }| Response::Range(self.range(value, revision)));
        self.ended(id, response);
        listed.ok()
    }

    /// Puts `value`, or deletes the key without one, if its revision is `expected`.
    pub(crate) async fn write(&mut self, key: Bytes, value: Option<String>, expected: i64) {
        let name = Blob::from(&key[..]);
        let (write, change, mut changed) = if let Some(value) = value {
            let put = RequestOp::Put(build::put(name.clone(), value.as_str().into()));
            (Write::put(key, value, expected), put, ResponseOp::Put(PutResponse::default()))
        } else {
            let delete = RequestOp::DeleteRange(build::delete(Span::one(&name), false));
            let deleted =
                DeleteRangeResponse { deleted: (expected > 0).into(), ..Default::default() };
            (Write::delete(key, expected), delete, ResponseOp::DeleteRange(deleted))
        };
        let compare = vec![build::equals(name.clone(), Operand::ModRevision(expected))];
        let failure = vec![RequestOp::Range(build::get(name))];
        let id = self.called(Request::Txn(TxnRequest { compare, success: vec![change], failure }));
        let response = self.client.write(write).await.map(|outcome| {
            let (succeeded, revision) = match outcome {
                Outcome::Applied(revision) => (true, revision),
                Outcome::Conflict(Read { value, revision }) => {
                    changed = ResponseOp::Range(self.range(value.into_iter().collect(), revision));
                    (false, revision)
                }
            };
            let header = header(revision).map(from_wire::header);
            Response::Txn(TxnResponse { header, succeeded, responses: vec![changed] })
        });
        self.ended(id, response);
    }

    /// Watches all cached keys until the watcher falls behind.
    pub(crate) async fn watch(&self) {
        let range = self.cache.range().clone();
        let Ok(mut watcher) = self.cache.watch(range.clone(), 0) else { return };
        let on = WatchStream { process: self.process, member: ANY, stream: self.recorder.stream() };
        let RangeRequest { key, range_end, .. } = read_of(&range);
        let create = WatchCreateRequest {
            stream: on.stream,
            key,
            range_end,
            prev_kv: true,
            ..Default::default()
        };
        self.recorder.sent(on, self.now_ns(), Request::WatchCreate(create));
        let record = |created, revision, events| {
            let header = header(revision);
            let response = pb::WatchResponse { header, created, events, ..Default::default() };
            let response = from_wire::watch(response, self.recorder.values());
            self.recorder.arrived(on, self.now_ns(), response);
        };
        let _watching = Watching(self, on);
        record(true, watcher.next_revision() - 1, Vec::new());
        while let Ok(Batch { events, revision }) = watcher.next().await {
            record(false, revision, events);
        }
    }

    fn now_ns(&self) -> u64 {
        (self.env.now_ns)()
    }

    fn range(&self, kvs: Vec<KeyValue>, revision: i64) -> RangeResponse {
        let count = kvs.len() as i64;
        let response = pb::RangeResponse { header: header(revision), count, kvs, more: false };
        from_wire::range(response, self.recorder.values())
    }

    fn called(&self, request: Request) -> u64 {
        let id = self.recorder.called(self.process, ANY, self.now_ns(), request);
        // The end of the traffic cancels a call, so one without an outcome proves nothing.
        self.recorder.waits(id, 0, true);
        id
    }

    /// Takes the library at its word: only [`Error::OutcomeUnknown`] may have had an effect.
    fn ended(&mut self, id: u64, result: Result<Response, Error>) {
        // The library retries for at least the latency limit, except after a write's timeout.
        let deadline_ns = match &result {
            Err(Error::OutcomeUnknown(it)) if it.code() == Code::DeadlineExceeded => {
                request_timeout(&self.env).as_nanos() as u64
            }
            _ => u64::MAX,
        };
        self.recorder.waits(id, deadline_ns, false);
        let described = |it| error_answer(&Status::unavailable(format!("mettle-client: {it}")));
        let ending = match result {
            Ok(response) => CallResult::Answered(response),
            Err(error @ Error::OutcomeUnknown(_)) => {
                self.process = self.recorder.cache_process(self.host);
                CallResult::Refused(described(error))
            }
            // Policy changes can overtake every attempt. As for a direct client, that is a response and no outage.
            Err(Error::Failed(status)) if status.message().ends_with("auth store is old") => {
                CallResult::Refused(error_answer(&status))
            }
            Err(error) => CallResult::NeverSent(described(error)),
        };
        self.recorder.ended(id, self.now_ns(), &ending);
    }
}

fn read_of(KeyRange { key, range_end }: &KeyRange) -> RangeRequest {
    build::range(Span { key: key[..].into(), range_end: range_end[..].into() })
}

#[expect(clippy::unnecessary_wraps, reason = "the type of a response's field")]
fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..Default::default() })
}
