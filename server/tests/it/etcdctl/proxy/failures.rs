//! Tests the proxy with stalled clients, hung members and a shutdown.

use std::net::TcpStream;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_client::{Client, KeyRange};
use tokio_stream::StreamExt as _;
use tonic::{Code, Request, Streaming};
use tonic_prost::ProstCodec;

use super::stream::Stream;
use super::{Binary, Cluster, Proxy, soon, wait_until};
use crate::etcdctl::client::put;

async fn fill(client: &Client, megabytes: usize) {
    for n in 0..megabytes {
        put(client, &format!("big{n}"), &"x".repeat(1_000_000)).await;
    }
}

fn list(serializable: bool) -> pb::RangeRequest {
    pb::RangeRequest {
        key: "big".into(),
        range_end: "bih".into(),
        serializable,
        ..Default::default()
    }
}

/// Starts a list, and reads only the headers of the response.
async fn unread(client: &Client, serializable: bool) -> Streaming<pb::RangeResponse> {
    let mut grpc = tonic::client::Grpc::new(client.endpoint().await.unwrap());
    let (request, path) =
        (Request::new(list(serializable)), "/etcdserverpb.KV/Range".parse().unwrap());
    grpc.server_streaming(request, path, ProstCodec::default()).await.unwrap().into_inner()
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn a_stalled_reader_loses_only_its_own_call() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let proxy = Proxy::start(&cluster, &["--bound-answers-bytes=12000000"]);
    let (slow, other) = (proxy.client(), proxy.client());
    let mut watch = Stream::open(&slow, "k").await;
    fill(&other, 3).await;
    for serializable in [true, false] {
        let mut stalled = unread(&slow, serializable).await;
        assert!(proxy.metric("mettle_proxy_reserved_bytes") > 6_000_000);
        assert_eq!(other.list(KeyRange::prefix("big")).await.unwrap().value.len(), 3);
        assert!(soon(stalled.message()).await.is_err(), "the other list needed its memory");
    }
    fill(&other, 8).await;
    let _stalled =
        KvClient::new(slow.endpoint().await.unwrap()).range_stream(list(false)).await.unwrap();
    assert_eq!(other.list(KeyRange::prefix("big")).await.unwrap().value.len(), 8);
    assert_eq!(proxy.metric("mettle_proxy_stalled_calls_total"), 3);
    put(&slow, "k", "v").await;
    watch.expect(0, "v").await;
    wait_until(|| proxy.metric("mettle_proxy_reserved_bytes") == 0).unwrap();
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn streams_leave_a_hung_member_for_a_synced_endpoint() {
    let cluster = Cluster::start(Binary::Mettled, 3);
    let proxy =
        Proxy::start(&cluster, &["--endpoints-auto-sync-interval=50ms", "--dial-keepalive-time=0"]);
    let client = proxy.client();
    let mut leases = LeaseClient::new(client.endpoint().await.unwrap());
    let id =
        leases.lease_grant(pb::LeaseGrantRequest { ttl: 60, id: 0 }).await.unwrap().into_inner().id;
    let requests =
        tokio_stream::once(pb::LeaseKeepAliveRequest { id }).chain(tokio_stream::pending());
    let mut renewals = leases.lease_keep_alive(requests).await.unwrap().into_inner();
    assert_eq!(renewals.message().await.unwrap().unwrap().ttl, 60);
    cluster.signal(0, "-STOP");
    assert_eq!(soon(renewals.message()).await.unwrap_err().code(), Code::Unavailable);
    let mut watch = Stream::open(&client, "k").await;
    put(&client, "k", "v").await;
    watch.expect(0, "v").await;
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn a_stopping_proxy_finishes_its_calls() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let mut proxy = Proxy::start(&cluster, &[]);
    let client = proxy.client();
    fill(&client, 3).await;
    let mut response = unread(&client, true).await;
    proxy.signal("-TERM");
    wait_until(|| TcpStream::connect(proxy.addr).is_err()).expect("the listener must close");
    assert_eq!(response.message().await.unwrap().unwrap().kvs.len(), 3);
    assert!(proxy.process.0[0].wait().unwrap().success());
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn cached_reads_respect_revocations_and_the_size_limit() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let proxy = Proxy::start(&cluster, &["--max-recv-bytes=1000"]);
    let endpoint = proxy.client().endpoint().await.unwrap();
    let (mut kv, mut leases) = (KvClient::new(endpoint.clone()), LeaseClient::new(endpoint));
    for id in 1..=20 {
        leases.lease_grant(pb::LeaseGrantRequest { ttl: 60, id }).await.unwrap();
        let value = vec![0; 1000].into();
        kv.put(pb::PutRequest { key: "big".into(), value, lease: id, ..Default::default() })
            .await
            .unwrap();
        assert_eq!(kv.range(list(id % 2 == 0)).await.unwrap_err().code(), Code::ResourceExhausted);
        leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
        assert_eq!(kv.range(list(true)).await.unwrap().into_inner().count, 0);
    }
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn forwarded_watchers_take_turns_with_a_small_budget() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let proxy = Proxy::start(&cluster, &["--bound-answers-bytes=3000000", "--cache-prefix=other"]);
    let client = proxy.client();
    let (mut first, mut second) =
        (Stream::open(&client, "k").await, Stream::open(&client, "k").await);
    for letter in ["x", "y"] {
        let value = letter.repeat(1_000_000);
        put(&client, "k", &value).await;
        tokio::join!(first.expect(0, &value), second.expect(0, &value));
    }
    wait_until(|| proxy.metric("mettle_proxy_reserved_bytes") == 0).unwrap();
}
