//! Tests that large range responses are correct, and that all clients share one memory budget for responses.

use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::mvccpb::KeyValue;
use mettle_server::limits::Limits;
use mettle_server::platform::real;
use mettle_server::server;
use mettle_server::transport::{Channel, Settings};
use prost::Message;
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service as _;

use super::boot::{config, temp_dir};
use super::ports::free_addr;

const KEYS: usize = 200;
const VALUE_BYTES: usize = 2000;
/// Chunk size of a large response. Each such response reserves four times this much of the response budget.
const PIECE_BYTES: usize = 10_000;

/// Returns key `number` as the store holds it. It is written at revision `number + 2`.
fn kv(number: usize) -> KeyValue {
    let revision = number as i64 + 2;
    KeyValue {
        key: format!("k{number:03}").into(),
        value: vec![b'v'; if number == 0 { 1 } else { VALUE_BYTES }].into(),
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    }
}

pub(crate) fn all() -> pb::RangeRequest {
    pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() }
}

/// Runs `client_fn` against a member that holds all test keys and has a budget for two large responses.
pub(crate) async fn serve(name: &str, client_fn: impl AsyncFnOnce(Channel)) {
    serve_within(name, |_| {}, client_fn).await;
}

/// Like [`serve`], but `limit` adjusts the member's limits.
async fn serve_within(name: &str, limit: fn(&mut Limits), client_fn: impl AsyncFnOnce(Channel)) {
    serve_two(name, limit, async |channel, _| client_fn(channel).await).await;
}

/// Like [`serve_within`], with two connections.
async fn serve_two(
    name: &str,
    limit: fn(&mut Limits),
    client_fn: impl AsyncFnOnce(Channel, Channel),
) {
    let mut config = config(free_addr(), free_addr());
    config.limits.watch.response_bytes = PIECE_BYTES;
    config.limits.answers_bytes = 8 * PIECE_BYTES;
    limit(&mut config.limits);
    let (stop, stopped) = oneshot::channel::<()>();
    let to = config.listen_client[0];
    let platform = real::platform(&temp_dir(name)).unwrap();
    let (net, clock) = (platform.net.clone(), platform.clock.clone());
    let member = tokio::spawn(server::run(config, platform, async move {
        let _ = stopped.await;
    }));
    let settings = Settings { stream_window_bytes: 65_535, ..Settings::client_api() };
    let [channel, other] =
        [(); 2].map(|()| Channel::new(net.clone(), clock.clone(), to, settings.clone()));
    let mut client = KvClient::new(channel.clone());
    for number in 0..KEYS {
        let KeyValue { key, value, .. } = kv(number);
        let put = pb::PutRequest { key, value, ..Default::default() };
        while client.put(put.clone()).await.is_err() {
            assert_eq!(number, 0, "only the first put may fail, while the member starts");
            clock.sleep(Duration::from_millis(20)).await;
        }
    }
    client_fn(channel, other).await;
    stop.send(()).unwrap();
    member.await.unwrap().unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_large_response_is_complete() {
    serve("large-response", async |channel| {
        let mut client = KvClient::new(channel);
        let limited = pb::RangeRequest { limit: 170, ..all() };
        let past = pb::RangeRequest { revision: 101, ..all() };
        let keys_only = pb::RangeRequest { keys_only: true, sort_order: 1, ..all() };
        for (query, returned, count) in
            [(all(), KEYS, KEYS), (limited, 170, KEYS), (past, 100, 100), (keys_only, KEYS, KEYS)]
        {
            let found = client.range(query.clone()).await.unwrap().into_inner();
            let header = found.header.unwrap();
            assert_eq!(header.revision, KEYS as i64 + 1);
            assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
            assert_eq!((found.count, found.more), (count as i64, returned < count));
            let mut expected: Vec<KeyValue> = (0..returned).map(kv).collect();
            if query.keys_only {
                for kv in &mut expected {
                    kv.value.clear();
                }
            }
            assert!(found.kvs == expected, "{query:?}");
        }
    })
    .await;
}

/// Requests all keys, and reads only the response headers.
async fn begin(channel: Channel) -> Result<Response<Body>, Status> {
    begin_call(channel, "Range", all()).await
}

async fn begin_call(
    mut channel: Channel,
    method: &str,
    query: impl Message,
) -> Result<Response<Body>, Status> {
    let mut message = BytesMut::new();
    message.put_u8(0);
    message.put_u32(query.encoded_len() as u32);
    query.encode(&mut message).unwrap();
    let request = Request::post(format!("/etcdserverpb.KV/{method}"))
        .header("content-type", "application/grpc");
    let request = request.body(Body::new(Full::new(message.freeze()))).unwrap();
    channel.call(request).await
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_slow_reader_gives_way_to_a_read_that_waits() {
    serve_two(
        "budget",
        |_| {},
        async |slow, other| {
            let mut client = KvClient::new(other);
            // If either response were built in one piece, it alone would exhaust the budget.
            let untaken = [begin(slow.clone()).await.unwrap(), begin(slow).await.unwrap()];
            let small = pb::RangeRequest { key: kv(0).key, ..Default::default() };
            assert_eq!(client.range(small).await.unwrap().into_inner().kvs, [kv(0)]);
            let found = client.range(all()).await.unwrap().into_inner();
            assert_eq!(found.kvs.len(), KEYS);
            for response in untaken {
                assert!(
                    response.into_body().collect().await.is_err(),
                    "the slow reader must be cut off"
                );
            }
        },
    )
    .await;
}

/// Returns a transaction that repeats `range` `times` times.
fn txn(range: pb::RangeRequest, times: usize) -> pb::TxnRequest {
    let op = pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(range)) };
    pb::TxnRequest { success: vec![op; times], ..Default::default() }
}

#[test]
#[tokio::main(flavor = "current_thread")]
#[expect(clippy::disallowed_methods, reason = "a real member needs the real clock")]
async fn a_transaction_response_counts_against_the_budget() {
    serve("txn-budget", async |channel| {
        let mut client = KvClient::new(channel.clone());
        let untaken = begin_call(channel, "Txn", txn(all(), 2)).await.unwrap();
        let small = pb::RangeRequest { key: kv(0).key, ..Default::default() };
        assert_eq!(client.txn(txn(small, 2)).await.unwrap().into_inner().responses.len(), 2);
        let waited = tokio::time::timeout(Duration::from_millis(500), client.txn(txn(all(), 1)));
        assert!(waited.await.is_err(), "the unread response must exhaust the budget");
        drop(untaken);
        assert_eq!(client.txn(txn(all(), 1)).await.unwrap().into_inner().responses.len(), 1);
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn reads_over_the_byte_limit_are_rejected_until_others_finish() {
    let limit = |limits: &mut Limits| limits.reads_bytes = 4000;
    serve_within("reads-bytes", limit, async |channel| {
        let client_fn = async || KvClient::new(channel.clone()).range(all()).await;
        // These reads wait for the response budget while holding their share of `reads_bytes`. Only three fit.
        let untaken = begin_call(channel.clone(), "Txn", txn(all(), 1)).await.unwrap();
        let mut query: FuturesUnordered<_> = (0..5).map(|_| client_fn()).collect();
        for _ in 0..2 {
            let refused = query.next().await.unwrap().unwrap_err();
            assert_eq!(refused.message(), "etcdserver: too many requests");
        }
        drop(untaken);
        while let Some(found) = query.next().await {
            assert_eq!(found.unwrap().into_inner().kvs.len(), KEYS);
        }
        assert_eq!(client_fn().await.unwrap().into_inner().kvs.len(), KEYS);
    })
    .await;
}
