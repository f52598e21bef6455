//! Long answers: they are what short ones are, and those of all clients together have only so much room.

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
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service as _;

use super::boot::{config, folder};
use super::ports::free_addr;

const KEYS: usize = 200;
const VALUE_BYTES: usize = 2000;
/// Four of them are the room of a long answer.
const PIECE_BYTES: usize = 10_000;

/// The key of this number, which was put with this revision less 2.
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

/// Runs `ask` with a member that has all keys, and room for two long answers.
pub(crate) async fn serve(name: &str, ask: impl AsyncFnOnce(Channel)) {
    serve_within(name, |_| {}, ask).await;
}

/// The same with other limits.
async fn serve_within(name: &str, limit: fn(&mut Limits), ask: impl AsyncFnOnce(Channel)) {
    let mut config = config(free_addr(), free_addr());
    config.limits.watch.response_bytes = PIECE_BYTES;
    config.limits.answers_bytes = 8 * PIECE_BYTES;
    limit(&mut config.limits);
    let (stop, stopped) = oneshot::channel::<()>();
    let to = config.listen_client[0];
    let platform = real::platform(&folder(name)).unwrap();
    let (net, clock) = (platform.net.clone(), platform.clock.clone());
    let member = tokio::spawn(server::run(config, platform, async move {
        let _ = stopped.await;
    }));
    let settings = Settings { stream_window_bytes: 65_535, ..Settings::client_api() };
    let channel = Channel::new(net, clock.clone(), to, settings);
    let mut client = KvClient::new(channel.clone());
    for number in 0..KEYS {
        let KeyValue { key, value, .. } = kv(number);
        let put = pb::PutRequest { key, value, ..Default::default() };
        while client.put(put.clone()).await.is_err() {
            assert_eq!(number, 0, "a member that serves goes on serving");
            clock.sleep(Duration::from_millis(20)).await;
        }
    }
    ask(channel).await;
    stop.send(()).unwrap();
    member.await.unwrap().unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_long_answer_is_the_whole_answer() {
    serve("long-answer", async |channel| {
        let mut client = KvClient::new(channel);
        let limited = pb::RangeRequest { limit: 170, ..all() };
        let past = pb::RangeRequest { revision: 101, ..all() };
        let keys_only = pb::RangeRequest { keys_only: true, sort_order: 1, ..all() };
        for (asked, told, count) in
            [(all(), KEYS, KEYS), (limited, 170, KEYS), (past, 100, 100), (keys_only, KEYS, KEYS)]
        {
            let found = client.range(asked.clone()).await.unwrap().into_inner();
            let header = found.header.unwrap();
            assert_eq!(header.revision, KEYS as i64 + 1);
            assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
            assert_eq!((found.count, found.more), (count as i64, told < count));
            let mut expected: Vec<KeyValue> = (0..told).map(kv).collect();
            if asked.keys_only {
                for kv in &mut expected {
                    kv.value.clear();
                }
            }
            assert!(found.kvs == expected, "{asked:?}");
        }
    })
    .await;
}

/// Asks for everything, and reads nothing but the head of the answer.
async fn begin(channel: Channel) -> Result<Response<Body>, Status> {
    begin_call(channel, "Range", all()).await
}

async fn begin_call(
    mut channel: Channel,
    method: &str,
    asked: impl Message,
) -> Result<Response<Body>, Status> {
    let mut message = BytesMut::new();
    message.put_u8(0);
    message.put_u32(asked.encoded_len() as u32);
    asked.encode(&mut message).unwrap();
    let request = Request::post(format!("/etcdserverpb.KV/{method}"))
        .header("content-type", "application/grpc");
    let request = request.body(Body::new(Full::new(message.freeze()))).unwrap();
    channel.call(request).await
}

/// Takes a third of an answer, halfway through the server's patience. So the connection outlasts a request's timeout.
#[expect(clippy::disallowed_methods, reason = "a real member, on real time")]
async fn take_a_part(answer: &mut Response<Body>) {
    tokio::time::sleep(Duration::from_millis(2500)).await;
    let mut taken = 0;
    while taken < KEYS * VALUE_BYTES / 3 {
        taken += answer.body_mut().frame().await.unwrap().unwrap().into_data().unwrap().len();
    }
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn answers_wait_until_clients_have_taken_others() {
    serve("room", async |channel| {
        let mut client = KvClient::new(channel.clone());
        // Read as a whole, one of them alone would take all room.
        let mut untaken =
            vec![begin(channel.clone()).await.unwrap(), begin(channel).await.unwrap()];
        let small = pb::RangeRequest { key: kv(0).key, ..Default::default() };
        assert_eq!(client.range(small).await.unwrap().into_inner().kvs, [kv(0)]);
        let (refused, ()) = tokio::join!(client.range(all()), take_a_part(&mut untaken[0]));
        let refused = refused.unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        assert_eq!(refused.message(), "etcdserver: too many requests");
        untaken.pop();
        let found = client.range(all()).await.unwrap().into_inner();
        assert_eq!(found.kvs.len(), KEYS);
    })
    .await;
}

/// A transaction that reads a range so many times.
fn txn(range: pb::RangeRequest, times: usize) -> pb::TxnRequest {
    let op = pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(range)) };
    pb::TxnRequest { success: vec![op; times], ..Default::default() }
}

#[test]
#[tokio::main(flavor = "current_thread")]
#[expect(clippy::disallowed_methods, reason = "a real member, on real time")]
async fn the_answer_to_a_transaction_takes_room() {
    serve("txn-room", async |channel| {
        let mut client = KvClient::new(channel.clone());
        let untaken = begin_call(channel, "Txn", txn(all(), 2)).await.unwrap();
        let small = pb::RangeRequest { key: kv(0).key, ..Default::default() };
        assert_eq!(client.txn(txn(small, 2)).await.unwrap().into_inner().responses.len(), 2);
        let waited = tokio::time::timeout(Duration::from_millis(500), client.txn(txn(all(), 1)));
        assert!(waited.await.is_err(), "the first answer has all room");
        drop(untaken);
        assert_eq!(client.txn(txn(all(), 1)).await.unwrap().into_inner().responses.len(), 1);
    })
    .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn reads_beyond_their_bytes_are_refused_until_others_are_answered() {
    let limit = |limits: &mut Limits| limits.reads_bytes = 4000;
    serve_within("reads-bytes", limit, async |channel| {
        let ask = async || KvClient::new(channel.clone()).range(all()).await;
        // Reads of everything wait for room, and keep their shares meanwhile. Three get a share.
        let untaken = begin_call(channel.clone(), "Txn", txn(all(), 1)).await.unwrap();
        let mut asked: FuturesUnordered<_> = (0..5).map(|_| ask()).collect();
        for _ in 0..2 {
            let refused = asked.next().await.unwrap().unwrap_err();
            assert_eq!(refused.message(), "etcdserver: too many requests");
        }
        drop(untaken);
        while let Some(found) = asked.next().await {
            assert_eq!(found.unwrap().into_inner().kvs.len(), KEYS);
        }
        assert_eq!(ask().await.unwrap().into_inner().kvs.len(), KEYS);
    })
    .await;
}
