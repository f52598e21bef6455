//! Tests that the metrics of requests, storage, streams and peers follow what a member does.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_server::platform::real;
use tonic::body::Body;
use tower_service::Service as _;

use super::cluster::{Binary, Cluster, get, wait_until};
use super::members::{change, id, join};

/// Waits until member `n` exports each line of `expected`. The value `+` stands for any but 0.
fn expect(cluster: &Cluster, n: usize, expected: &str) {
    let mut wrong = Vec::new();
    let waited = wait_until(|| {
        let page = cluster.metrics(n);
        wrong.clear();
        for line in expected.trim().lines() {
            let (series, value) = line.trim().rsplit_once(' ').unwrap();
            let found = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
            if !found.is_some_and(|found| found == value || value == "+" && found != "0") {
                wrong.push(format!("{series} is {found:?}, not {value}"));
            }
        }
        wrong.is_empty()
    });
    assert_eq!(waited, Ok(()), "{wrong:#?}");
}

fn single(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, flags);
    wait_until(|| std::net::TcpStream::connect(cluster.client_addr(0)).is_ok()).unwrap();
    cluster.wait_until_serving();
    cluster
}

fn run(cluster: &Cluster, commands: &str) {
    for command in commands.split("; ") {
        cluster.etcdctl(&command.split(' ').collect::<Vec<_>>(), "");
    }
}

/// With redb, a defragmentation replaces the store, and the new one must be measured too.
#[test(needs(ETCDCTL))]
fn requests_and_storage_are_measured() {
    let cluster = single(&["--state-redb", "--initial-corrupt-check"]);
    run(&cluster, "put k one; compact 2; defrag; put k two; put k three; put k x lease=7");
    run(&cluster, "compact 4 --physical; get k rev=2; lease grant 100; endpoint hashkv");
    cluster.etcdctl(&["txn"], "\nget k\n\n\n");
    get(cluster.client_addr(0), "/livez");
    let expected = r#"
        etcd_server_request_duration_seconds_count{success="true",type="Put"} 4
        etcd_server_request_duration_seconds_sum{success="true",type="Range"} +
        etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"} 1
        etcd_server_range_duration_seconds_bucket{success="false",le="52.4288"} 1
        etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"} 3
        etcd_server_apply_duration_seconds_count{op="Put",success="false",version="v3"} 1
        etcd_debugging_mvcc_total_put_size_in_bytes 14
        etcd_debugging_mvcc_db_compaction_keys_total 2
        etcd_debugging_mvcc_db_compaction_last +
        etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count 1
        etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_bucket{le="819200"} 2
        etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count 2
        etcd_debugging_lease_ttl_total_bucket{le="64"} 0
        etcd_debugging_lease_ttl_total_bucket{le="128"} 1
        etcd_disk_wal_write_bytes_total +
        etcd_disk_wal_write_duration_seconds_sum +
        etcd_mvcc_hash_rev_duration_seconds_count 1
        etcd_server_healthcheck{name="serializable_read",type="livez"} 1
        etcd_server_healthchecks_total{name="serializable_read",status="success",type="livez"} 1
        etcd_server_feature_enabled{name="CompactHashCheck",stage="ALPHA"} 0
        etcd_server_feature_enabled{name="InitialCorruptCheck",stage="ALPHA"} 1"#;
    expect(&cluster, 0, expected);
}

#[test(needs(ETCDCTL))]
fn an_alarm_shows_until_it_is_disarmed() {
    let cluster = single(&["--quota-backend-bytes=1"]);
    let id = id(&cluster, 0, "m1");
    let alarm = format!(r#"etcd_debugging_server_alarms{{alarm_type="NOSPACE",server_id="{id}"}}"#);
    run(&cluster, "put k v; put k v");
    expect(&cluster, 0, &format!("{alarm} 1"));
    run(&cluster, "alarm disarm");
    expect(&cluster, 0, &format!("{alarm} 0"));
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn streams_are_measured_and_a_departed_client_is_no_failure() {
    let cluster = single(&[]);
    run(&cluster, "put k v");
    cluster.watch(&["watch", "k", "rev=1"], 3);
    expect(&cluster, 0, "etcd_debugging_mvcc_watch_stream_total 0");
    let platform = real::platform(cluster.path("client").as_ref()).unwrap();
    let mut channel = cluster.channel(0, &platform.net, &platform.clock);
    let mut calls = Vec::new();
    for (path, message) in [
        ("Watch/Watch", "\0\0\0\0\x01\x07"),
        ("Lease/LeaseKeepAlive", "\0\0\0\0\x01\x07"),
        ("Maintenance/Hash", "\0\0\0\0\0"),
    ] {
        let call = http::Request::post(format!("/etcdserverpb.{path}"));
        let call =
            call.header("content-type", "application/grpc").body(Body::new(message.to_owned()));
        calls.push(channel.call(call.unwrap()).await.unwrap());
    }
    let requests = [
        RequestUnion::CreateRequest(pb::WatchCreateRequest::default()),
        RequestUnion::ProgressRequest(pb::WatchProgressRequest {}),
    ];
    let requests = requests.map(|request| pb::WatchRequest { request_union: Some(request) });
    let _watch = WatchClient::new(channel).watch(tokio_stream::iter(requests)).await.unwrap();
    let expected = r#"
        etcd_network_server_stream_failures_total{API="watch",Type="receive"} 1
        etcd_network_server_stream_failures_total{API="lease-keepalive",Type="receive"} 1
        etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds_count 1
        etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds_count 1
        etcd_debugging_server_watch_send_loop_control_stream_duration_seconds_count 2
        etcd_debugging_server_watch_send_loop_progress_duration_seconds_count 1
        etcd_mvcc_hash_duration_seconds_count 1"#;
    expect(&cluster, 0, expected);
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn a_learners_snapshot_promotion_and_outage_are_measured() {
    let mut cluster = single(&["--snapshot-count=10"]);
    let platform = real::platform(cluster.path("client").as_ref()).unwrap();
    let mut kv = KvClient::new(cluster.channel(0, &platform.net, &platform.clock));
    // More than the 4 MiB of log that a single member retains.
    for _ in 0..40 {
        kv.put(pb::PutRequest {
            key: "k".into(),
            value: vec![0; 256 << 10].into(),
            ..Default::default()
        })
        .await
        .unwrap();
    }
    let learner = join(&mut cluster, &["--learner"]);
    let [m1, m2] = ["m1", "m2"].map(|name| id(&cluster, 0, name));
    get(cluster.client_addr(learner), "/readyz");
    wait_until(|| change(&cluster, &["promote", &m2]).contains("promoted")).unwrap();
    change(&cluster, &["promote", &m2]);
    let received = format!(
        r#"etcd_network_snapshot_receive_success{{From="{m1}"}} +
        etcd_network_snapshot_receive_inflights_total{{From="{m1}"}} 0
        etcd_network_snapshot_receive_total_duration_seconds_sum{{From="{m1}"}} +
        etcd_snap_db_save_total_duration_seconds_sum +
        etcd_snap_db_fsync_duration_seconds_sum +
        etcd_server_snapshot_apply_in_progress_total 0
        etcd_server_healthcheck{{name="non_learner",type="readyz"}} 0
        etcd_server_learner_promote_successes 0"#
    );
    expect(&cluster, learner, &received);
    cluster.kill(learner);
    run(&cluster, "command-timeout=1s del k");
    let sent = format!(
        r#"etcd_network_snapshot_send_success{{To="{m2}"}} +
        etcd_network_snapshot_send_total_duration_seconds_sum{{To="{m2}"}} +
        etcd_network_disconnected_peers_total{{Local="{m1}",Remote="{m2}"}} +
        etcd_server_request_duration_seconds_count{{success="false",type="DeleteRange"}} 1
        etcd_server_learner_promote_successes 1
        etcd_server_learner_promote_failures{{Reason="etcdserver: can only promote a learner member"}} 1"#
    );
    expect(&cluster, 0, &sent);
}
