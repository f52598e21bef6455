//! Tests that `/metrics` exports the metrics that common etcd dashboards and alerts use, and compares them with etcd's.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::platform::{Platform, real};

use super::cluster::{Binary, Cluster, wait_until};

/// The metrics that etcd's `contrib/mixin` queries, except `grpc_server_handling_seconds`, which etcd exports only
/// with `--metrics=extensive`. The last nine are used by third-party dashboards and alerts.
const REQUIRED: [&str; 32] = [
    "etcd_disk_backend_commit_duration_seconds_bucket",
    "etcd_disk_wal_fsync_duration_seconds_bucket",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_round_trip_time_seconds_bucket",
    "etcd_network_peer_sent_bytes_total",
    "etcd_server_has_leader",
    "etcd_server_id",
    "etcd_server_is_leader",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_applied_total",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_quota_backend_bytes",
    "grpc_server_handled_total",
    "grpc_server_started_total",
    "process_max_fds",
    "process_open_fds",
    "process_resident_memory_bytes",
    "etcd_debugging_mvcc_pending_events_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_disk_backend_defrag_duration_seconds_bucket",
    "etcd_disk_backend_snapshot_duration_seconds_bucket",
    "etcd_server_read_indexes_failed_total",
    "etcd_server_slow_apply_total",
    "etcd_server_slow_read_indexes_total",
    "os_fd_limit",
    "os_fd_used",
];

/// The expected increase of each counter in `counters_grow_as_etcds_do`.
const COUNTED: [(&str, u64); 7] = [
    ("etcd_debugging_lease_granted_total", 1),
    ("etcd_debugging_lease_renewed_total", 1),
    ("etcd_debugging_lease_revoked_total", 1),
    ("etcd_disk_backend_defrag_duration_seconds_count", 1),
    ("etcd_disk_backend_snapshot_duration_seconds_count", 1),
    ("etcd_mvcc_range_total", 3),
    ("etcd_mvcc_txn_total", 1),
];

#[test(needs(ETCD, ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn the_metrics_that_dashboards_use_are_exported() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let Platform { net, clock, .. } = real::platform(dir).unwrap();
    for binary in [Binary::Etcd, Binary::Mettled] {
        let cluster = Cluster::start(binary, 3);
        let leader = cluster.leader();
        let mut client = KvClient::new(cluster.channel(leader, &net, &clock));
        let put = pb::PutRequest { key: "k".into(), ..Default::default() };
        client.put(put).await.unwrap();
        client.put(pb::PutRequest::default()).await.unwrap_err();
        let mut page = String::new();
        let mut missing = Vec::new();
        // etcd samples the peer round-trip time only every few seconds.
        let all = wait_until(|| {
            page = cluster.metrics(leader);
            let names: Vec<&str> =
                page.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
            missing = REQUIRED.into_iter().filter(|name| !names.contains(name)).collect();
            missing.is_empty()
        });
        assert_eq!(all, Ok(()), "{binary:?} does not export {missing:?}");
        // etcd 3.5 dropped this name, which older dashboards still use.
        let has_old_name = page.contains("\netcd_debugging_mvcc_db_total_size_in_bytes ");
        assert!(has_old_name || binary == Binary::Etcd);
        let put = r#"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
        for line in [
            format!("grpc_server_started_total{{{put} 2"),
            format!(r#"grpc_server_handled_total{{grpc_code="OK",{put} 1"#),
            format!(r#"grpc_server_handled_total{{grpc_code="InvalidArgument",{put} 1"#),
        ] {
            assert!(page.lines().any(|sample| sample == line), "{binary:?} does not export {line}");
        }
    }
}

/// Returns the value of a metric that has no labels.
fn value(cluster: &Cluster, member: usize, name: &str) -> u64 {
    let page = cluster.metrics(member);
    let samples = page.lines().filter_map(|line| line.split_once(' '));
    let mut found = samples.filter(|(found, _)| *found == name).map(|(_, value)| value.parse());
    found.next().expect(name).unwrap()
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main(flavor = "current_thread")]
async fn counters_grow_as_etcds_do() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let Platform { clock, .. } = real::platform(dir).unwrap();
    for binary in [Binary::Etcd, Binary::Mettled] {
        let mut cluster = Cluster::start(binary, 3);
        let leader = cluster.leader();
        let endpoint = format!("endpoints={}", cluster.client_addr(leader));
        let run =
            |args: &[&str], stdin| cluster.etcdctl(&[&[endpoint.as_str()], args].concat(), stdin);
        let before = COUNTED.map(|(name, _)| value(&cluster, leader, name));
        run(&["get", "a"], "");
        run(&["txn"], "\nget b\nget c\n\n\n");
        let granted = run(&["lease", "grant", "100"], "");
        let lease = granted.split(' ').nth(1).expect(&granted);
        run(&["lease", "keep-alive", "--once", lease], "");
        run(&["lease", "revoke", lease], "");
        run(&["defrag"], "");
        run(&["snapshot", "save", &cluster.path("saved.db")], "");
        for ((name, more), before) in COUNTED.into_iter().zip(before) {
            let grown = value(&cluster, leader, name) - before;
            assert_eq!(grown, more, "{binary:?}: {name}");
        }
        // The leader may have transferred leadership before defragmenting.
        let leader = cluster.leader();
        let endpoint = format!("endpoints={}", cluster.client_addr(leader));
        // The 500 ms pause is longer than the heartbeat interval (100 ms) and shorter than the election timeout (1 s).
        let late = "etcd_server_heartbeat_send_failures_total";
        let before = value(&cluster, leader, late);
        cluster.signal(leader, "-STOP");
        clock.sleep(Duration::from_millis(500)).await;
        cluster.signal(leader, "-CONT");
        let is_counted = wait_until(|| value(&cluster, leader, late) > before);
        assert_eq!(is_counted, Ok(()), "{binary:?}");
        for other in (0..3).filter(|n| *n != leader) {
            cluster.kill(other);
        }
        cluster.etcdctl(&["--command-timeout=15s", &endpoint, "get", "a"], "");
        let slow = value(&cluster, leader, "etcd_server_slow_read_indexes_total");
        assert!(slow > 0, "{binary:?}");
    }
}
