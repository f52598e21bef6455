//! Tests gRPC behaviour that etcdctl does not exercise: size limits, health and streams.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::health::HealthCheckRequest;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_api::health::health_client::HealthClient;
use mettle_server::platform::{real, timeout};
use mettle_server::transport::Channel;
use tokio_stream::StreamExt as _;
use tonic::{Code, Request};

use super::cluster::{Binary, Cluster, wait_until};

const MIB: usize = 1 << 20;

fn start() -> (Cluster, Channel) {
    let platform = real::platform(env!("CARGO_TARGET_TMPDIR").as_ref()).unwrap();
    let cluster = Cluster::start(Binary::Mettled, 1);
    let channel = cluster.channel(0, &platform.net, &platform.clock);
    (cluster, channel)
}

#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn request_size_is_limited_and_response_size_is_not() {
    let (cluster, channel) = start();
    let mut client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    let put = |key: String, bytes: usize| pb::PutRequest {
        key: key.into(),
        value: vec![b'v'; bytes].into(),
        ..Default::default()
    };
    // The limit applies to the entire request, so a value of exactly that size is too large.
    let refused = client.put(put("k".into(), 3 * MIB / 2)).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(refused.message(), "etcdserver: request is too large");
    for number in 0..12 {
        client.put(put(format!("k{number:02}"), 3 * MIB / 2 - 64)).await.unwrap();
    }
    let all = pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let found = client.range(all).await.unwrap().into_inner();
    assert_eq!(found.count, 12);
    assert!(found.kvs.iter().all(|kv| kv.value.len() == 3 * MIB / 2 - 64));
    drop(cluster);
}

#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn a_member_reports_health_and_unimplemented_methods() {
    let (cluster, channel) = start();
    let mut health = HealthClient::new(channel.clone());
    let whole = HealthCheckRequest::default();
    let response = health.check(whole.clone()).await.unwrap().into_inner();
    assert_eq!(response.status(), ServingStatus::Serving);
    let mut updates = health.watch(whole).await.unwrap().into_inner();
    assert_eq!(updates.message().await.unwrap().unwrap().status(), ServingStatus::Serving);
    let part = HealthCheckRequest { service: "other.Service".into() };
    assert_eq!(health.check(part).await.unwrap_err().code(), Code::NotFound);
    let enable = pb::AuthEnableRequest::default();
    let refused = AuthClient::new(channel).auth_enable(enable).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert_eq!(refused.message(), "etcdserver: root user does not exist");
    drop(cluster);
}

/// clientv3 sets `hasleader` on its keep-alive stream, and switches to another member when the stream fails.
#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn a_keep_alive_stream_that_requires_a_leader_fails_without_one() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let platform = real::platform(dir).unwrap();
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let mut leases = LeaseClient::new(cluster.channel(0, &platform.net, &platform.clock));
    let grant = pb::LeaseGrantRequest { id: 7, ttl: 60 };
    leases.lease_grant(grant).await.unwrap();
    let renewal = pb::LeaseKeepAliveRequest { id: 7 };
    let mut renewals = Request::new(tokio_stream::once(renewal).chain(tokio_stream::pending()));
    renewals.metadata_mut().insert("hasleader", "true".parse().unwrap());
    let mut responses = leases.lease_keep_alive(renewals).await.unwrap().into_inner();
    assert_eq!(responses.message().await.unwrap().unwrap().ttl, 60);
    cluster.kill(1);
    cluster.kill(2);
    let ended = timeout(&*platform.clock, Duration::from_secs(20), responses.message()).await;
    let ended = ended.expect("the stream must fail without a leader").unwrap_err();
    assert_eq!((ended.code(), ended.message()), (Code::Unavailable, "etcdserver: no leader"));
    drop(cluster);
}

#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn a_single_member_that_is_starting_serves_calls_that_require_a_leader() {
    let (mut cluster, channel) = start();
    cluster.kill(0);
    cluster.start_member(0);
    wait_until(|| std::net::TcpStream::connect(cluster.client_addr(0)).is_ok()).unwrap();
    let mut range = Request::new(pb::RangeRequest { key: "k".into(), ..Default::default() });
    range.metadata_mut().insert("hasleader", "true".parse().unwrap());
    assert_eq!(KvClient::new(channel).range(range).await.unwrap().into_inner().count, 0);
    drop(cluster);
}

/// Five of the values are large, so that the stream has several responses.
#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn a_streamed_range_equals_the_unary_range() {
    let (cluster, channel) = start();
    let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    for n in 0..100 {
        let value = vec![b'v'; if n % 20 == 10 { 1_000_000 } else { n }].into();
        let key = format!("k{n:02}").into();
        kv.put(pb::PutRequest { key, value, ..Default::default() }).await.unwrap();
    }
    let all = pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let limited = pb::RangeRequest { limit: 37, ..all.clone() };
    let past = pb::RangeRequest { revision: 50, keys_only: true, ..all.clone() };
    let one = pb::RangeRequest { key: "k07".into(), ..Default::default() };
    let counted = pb::RangeRequest { count_only: true, ..all.clone() };
    for (request, least) in [(all.clone(), 3), (limited, 2), (past, 2), (one, 1), (counted, 1)] {
        let whole = kv.range(request.clone()).await.unwrap().into_inner();
        let mut stream = kv.range_stream(request).await.unwrap().into_inner();
        let (mut kvs, mut pieces, mut last) = (Vec::new(), 0, pb::RangeResponse::default());
        while let Some(piece) = stream.message().await.unwrap() {
            assert_eq!(last.header, None, "only the last response may have a header");
            last = piece.range_response.unwrap();
            kvs.extend(std::mem::take(&mut last.kvs));
            pieces += 1;
        }
        assert!(pieces >= least, "only {pieces} responses");
        assert_eq!(pb::RangeResponse { kvs, ..last }, whole);
    }
    let sorted = pb::RangeRequest { sort_order: 2, ..all };
    let refused = kv.range_stream(sorted).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unimplemented);
    drop(cluster);
}
