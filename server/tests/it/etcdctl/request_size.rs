//! Tests that `mettled` and etcd return the same status code and message for requests near the size limits.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::platform::{Clock, Platform, real, timeout};
use mettle_server::transport::Channel;
use prost::Message as _;
use tonic::Status;

use super::cluster::{Binary, Cluster};

/// The default of `--max-request-bytes`.
const LIMIT: usize = 1_572_864;
/// The gRPC message size limit. Larger messages are rejected without being read.
const MESSAGE_LIMIT: usize = LIMIT + (512 << 10);
/// Upper bound on the bytes that a Raft proposal adds to its request.
const PROPOSAL: usize = 64;
/// Timeout for the first watch response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

fn bytes(length: usize) -> Bytes {
    vec![b'v'; length].into()
}

/// Returns a put whose encoded size is exactly `length`.
fn put(length: usize) -> pb::PutRequest {
    let with = |value| pb::PutRequest { key: "k".into(), value, ..Default::default() };
    // Measure the overhead of the key and field tags with a value whose length varint has the same size.
    let near = length - 8;
    let put = with(bytes(length - (with(bytes(near)).encoded_len() - near)));
    assert_eq!(put.encoded_len(), length);
    put
}

/// Sends requests of many sizes, and returns each one's description and result.
async fn results(channel: &Channel, clock: &dyn Clock) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let mut record = |name: String, result: Result<(), Status>| {
        let result = match result {
            Ok(()) => "ok".to_owned(),
            Err(status) => format!("{:?}: {}", status.code(), status.message()),
        };
        all.push((name, result));
    };
    let mut kv = KvClient::new(channel.clone());
    let sizes = [
        LIMIT - PROPOSAL,
        LIMIT,
        LIMIT + 1,
        1_600_000,
        MESSAGE_LIMIT,
        MESSAGE_LIMIT + 1,
        2_200_000,
        9_000_000,
    ];
    for size in sizes {
        record(format!("put of {size}"), kv.put(put(size)).await.map(drop));
        let request = Some(Request::RequestPut(put(size - 16)));
        let success = vec![pb::RequestOp { request }];
        let txn = pb::TxnRequest { success, ..Default::default() };
        record(format!("txn of about {size}"), kv.txn(txn).await.map(drop));
    }
    for size in [1_600_000, 2_200_000] {
        let range = pb::RangeRequest { key: bytes(size), ..Default::default() };
        record(format!("range of {size}"), kv.range(range).await.map(drop));
        let delete = pb::DeleteRangeRequest { key: bytes(size), ..Default::default() };
        record(format!("delete of {size}"), kv.delete_range(delete).await.map(drop));
        let create = pb::WatchCreateRequest { key: bytes(size), ..Default::default() };
        record(format!("watch of {size}"), watch(channel, clock, create).await);
    }
    // The connection must remain usable after the rejections.
    let status = MaintenanceClient::new(channel.clone()).status(pb::StatusRequest {}).await;
    record("status".to_owned(), status.map(drop));
    all
}

/// Creates a watcher and waits for its first response.
async fn watch(
    channel: &Channel,
    clock: &dyn Clock,
    create: pb::WatchCreateRequest,
) -> Result<(), Status> {
    let create_request =
        pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = WatchClient::new(channel.clone());
    let first = async {
        let requests = tokio_stream::iter([create_request]);
        let requests = tokio_stream::StreamExt::chain(requests, tokio_stream::pending());
        client.watch(requests).await?.into_inner().message().await
    };
    timeout(clock, RESPONSE_TIMEOUT, first).await.expect("watch creation timed out").map(drop)
}

/// Returns how many bytes the largest accepted put is below the limit, excluding the proposal id. etcd counts that id
/// against the limit, and its encoded length depends on the member id.
async fn slack(channel: &Channel) -> usize {
    let mut kv = KvClient::new(channel.clone());
    let first = kv.put(put(100)).await.unwrap().into_inner();
    let member_id = first.header.expect("every response has a header").member_id;
    let id = prost::encoding::encoded_len_varint((member_id & 0xffff) << 48 | 1 << 47);
    let (mut taken, mut refused) = (LIMIT - PROPOSAL, LIMIT);
    while refused - taken > 1 {
        let middle = taken.midpoint(refused);
        match kv.put(put(middle)).await {
            Ok(_) => taken = middle,
            Err(_) => refused = middle,
        }
    }
    LIMIT - taken - id
}

/// Runs `calls` against a single-member cluster of `binary`.
async fn of<T>(binary: Binary, calls: impl AsyncFnOnce(Channel, Arc<dyn Clock>) -> T) -> T {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let Platform { net, clock, .. } = real::platform(dir).unwrap();
    let cluster = Cluster::start(binary, 1);
    let result = calls(cluster.channel(0, &net, &clock), clock).await;
    drop(cluster);
    result
}

#[test(needs(ETCD, ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn oversized_requests_are_rejected_as_etcd_does() {
    let all = async |channel: Channel, clock: Arc<dyn Clock>| results(&channel, &*clock).await;
    let ours = of(Binary::Mettled, all).await;
    let result_of = |name: &str| &ours.iter().find(|(call, _)| call == name).unwrap().1;
    assert_eq!(result_of("put of 1572800"), "ok");
    assert_eq!(result_of("put of 1600000"), "InvalidArgument: etcdserver: request is too large");
    assert_eq!(
        result_of("put of 2097153"),
        "ResourceExhausted: grpc: received message larger than max (2097153 vs. 2097152)"
    );
    let theirs = of(Binary::Etcd, all).await;
    for (ours, theirs) in ours.iter().zip(&theirs) {
        assert_eq!(ours, theirs);
    }
}

#[test(needs(ETCD, ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn the_largest_put_is_the_same_to_the_byte() {
    let of_one = async |channel: Channel, _| slack(&channel).await;
    assert_eq!(of(Binary::Mettled, of_one).await, of(Binary::Etcd, of_one).await);
}
