//! A recording client that uses `mettle-client`. Each call of the library is one operation in the history, with all its
//! retries, so the checkers verify what the library returns.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_checker::history::{
    Blob, Compare, CompareResult, DeleteRangeRequest, DeleteRangeResponse, Operand, PutRequest,
    PutResponse, RangeRequest, Request, RequestOp, Response, ResponseOp, RpcError, TxnRequest,
    TxnResponse, WatchCreateRequest,
};
use mettle_client::{
    Batch, Bytes, Cache, CacheOptions, Client, Consistency, Error, KeyRange, KeyValue, Listing,
    Options, Outcome, Read, Write,
};
use mettle_platform::transport::Channel;

use super::{ClientEnv, connection, error_answer, from_wire};
use crate::host::{CLIENT_PORT, Host};
use crate::member::Member;
use crate::recorder::{CallResult, Recorder, WatchStream};
use crate::stream::Stream;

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

/// One sequential process on a library client and its cache.
pub(crate) struct CacheClient {
    env: ClientEnv,
    recorder: Recorder,
    process: u64,
    client: Client,
    cache: Cache,
}

impl CacheClient {
    /// Creates a library client of the first `members` members, beginning with a random one.
    pub(crate) fn connect(env: &ClientEnv, members: u32, stream: &mut Stream) -> Client {
        let first = stream.below(members.into());
        let channel = |member: Member| {
            let to = SocketAddr::new(Host::Member(member.later(first, members)).ip(), CLIENT_PORT);
            Channel::new(
                env.net.clone(),
                env.clock.clone(),
                to,
                connection::settings(env.election_ms),
            )
        };
        let timeout = 2 * Duration::from_millis(env.election_ms);
        let page_keys = [1, 3, 1000][stream.below(3) as usize];
        let options = Options {
            request_timeout: timeout,
            retry_for: timeout,
            page_keys,
            ..Options::default()
        };
        Client::with_channels(
            Member::all(members).map(channel).collect(),
            env.clock.clone(),
            options,
        )
    }

    pub(crate) fn new(
        env: ClientEnv,
        recorder: Recorder,
        client: Client,
        cache: Cache,
    ) -> CacheClient {
        CacheClient { process: recorder.indirect_process(), env, recorder, client, cache }
    }

    /// Returns another process with the same client and cache.
    pub(crate) fn beside(&self) -> CacheClient {
        CacheClient::new(
            self.env.clone(),
            self.recorder.clone(),
            self.client.clone(),
            self.cache.clone(),
        )
    }

    /// Lists `range` from the cache with the given consistency, or else from the cluster.
    pub(crate) async fn list(
        &mut self,
        range: KeyRange,
        cached: Option<Consistency>,
    ) -> Option<Listing> {
        let serializable = cached == Some(Consistency::Serializable);
        let id = self.called(Request::Range(RangeRequest { serializable, ..read_of(&range) }));
        let listed = match cached {
            Some(consistency) => self.cache.list(range, consistency).await,
            None => self.client.list(range).await,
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
            let put = PutRequest {
                key: name.clone(),
                value: Blob::from(value.clone()),
                ..PutRequest::default()
            };
            (
                Write::put(key.clone(), value, expected),
                RequestOp::Put(put),
                ResponseOp::Put(PutResponse::default()),
            )
        } else {
            let delete = DeleteRangeRequest { key: name.clone(), ..DeleteRangeRequest::default() };
            let deleted = DeleteRangeResponse {
                deleted: (expected > 0).into(),
                ..DeleteRangeResponse::default()
            };
            (
                Write::delete(key.clone(), expected),
                RequestOp::DeleteRange(delete),
                ResponseOp::DeleteRange(deleted),
            )
        };
        let compare = Compare {
            key: name,
            range_end: Blob::default(),
            result: CompareResult::Equal,
            operand: Operand::ModRevision(expected),
        };
        let failure = vec![RequestOp::Range(read_of(&KeyRange::key(key)))];
        let id = self.called(Request::Txn(TxnRequest {
            compare: vec![compare],
            success: vec![change],
            failure,
        }));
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
        let mut response = pb::WatchResponse {
            header: header(watcher.next_revision() - 1),
            created: true,
            ..Default::default()
        };
        let error = loop {
            self.recorder.arrived(
                on,
                self.now_ns(),
                from_wire::watch(response, self.recorder.values()),
            );
            match watcher.next().await {
                Ok(Batch { events, revision }) => {
                    response = pb::WatchResponse {
                        header: header(revision),
                        events,
                        ..Default::default()
                    };
                }
                Err(error) => break error,
            }
        };
        self.recorder.stream_over(on, self.now_ns(), Some(described(&error)));
    }

    fn now_ns(&self) -> u64 {
        (self.env.now_ns)()
    }

    fn range(&self, kvs: Vec<KeyValue>, revision: i64) -> mettle_checker::history::RangeResponse {
        let response = pb::RangeResponse {
            header: header(revision),
            count: kvs.len() as i64,
            kvs,
            more: false,
        };
        from_wire::range(response, self.recorder.values())
    }

    fn called(&self, request: Request) -> u64 {
        self.recorder.called(self.process, ANY, self.now_ns(), request)
    }

    /// Takes the library at its word: only [`Error::OutcomeUnknown`] may have had an effect.
    fn ended(&mut self, id: u64, result: Result<Response, Error>) {
        let ending = match result {
            Ok(response) => CallResult::Answered(response),
            Err(error @ Error::OutcomeUnknown(_)) => {
                self.process = self.recorder.indirect_process();
                CallResult::Refused(described(&error))
            }
            Err(error) => CallResult::NeverSent(described(&error)),
        };
        self.recorder.ended(id, self.now_ns(), &ending);
    }
}

fn read_of(KeyRange { key, range_end }: &KeyRange) -> RangeRequest {
    RangeRequest {
        key: Blob::from(&key[..]),
        range_end: Blob::from(&range_end[..]),
        ..RangeRequest::default()
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the type of a response's field")]
fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..Default::default() })
}

fn described(error: &Error) -> RpcError {
    error_answer(&tonic::Status::unavailable(format!("mettle-client: {error}")))
}
