//! Tests basic operational features, such as health probes, file permissions, auto-compaction and exit codes.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_server::platform::{real, timeout};
use tokio_stream::StreamExt as _;

use super::cluster::{Binary, Cluster, get, wait_until};
use crate::boot::temp_dir;
use crate::ports::free_addr;

/// Starts a single-member cluster and waits until it serves.
fn alone(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, flags);
    cluster.wait_until_serving();
    cluster
}

#[test(needs(ETCDCTL))]
fn a_member_without_a_quorum_is_live_but_not_ready() {
    let (mut cluster, probes) = (Cluster::start_some(Binary::Mettled, 2, 0), free_addr());
    cluster.start_member_with(0, &[&format!("--listen-metrics-urls=http://{probes}")]);
    cluster.start_member(1);
    cluster.wait_until_serving();
    let is = |path: &str, code: &str| get(probes, path).starts_with(&format!("HTTP/1.1 {code}"));
    for path in ["/livez", "/readyz", "/health", "/metrics"] {
        wait_until(|| is(path, "200")).expect(path);
    }
    cluster.kill(1);
    wait_until(|| is("/readyz", "503")).expect("/readyz must fail without a quorum");
    assert!(is("/livez", "200") && is("/readyz?exclude=linearizable_read", "200"));
    assert!(is("/health", "503") && is("/health?serializable=true", "200"));
    assert!(get(probes, "/readyz/non_learner?verbose").ends_with("[+]non_learner ok\nok\n"));
}

/// The kubelet must not kill an initial member just because its peers start late.
#[test]
fn a_member_that_waits_for_its_peers_is_live_but_not_ready() {
    let (mut cluster, probes) = (Cluster::start_some(Binary::Mettled, 3, 0), free_addr());
    cluster.start_member_with(0, &[&format!("--listen-metrics-urls=http://{probes}")]);
    wait_until(|| cluster.log(0).contains("waiting for more members"))
        .expect("the member must wait for its peers");
    let is = |path: &str, code: &str| get(probes, path).starts_with(&format!("HTTP/1.1 {code}"));
    assert!(is("/livez", "200") && is("/readyz", "503") && is("/health", "503"));
    (1..3).for_each(|n| cluster.start_member(n));
    for path in ["/readyz", "/health", "/livez", "/metrics"] {
        wait_until(|| is(path, "200")).expect(path);
    }
}

/// The election timeout is longer than the test's timeout, so the member must campaign immediately.
#[test(needs(ETCDCTL))]
fn a_single_member_becomes_leader_immediately() {
    let cluster = alone(&["--election-timeout=50000"]);
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
}

#[test(needs(ETCDCTL))]
fn data_files_are_accessible_only_to_their_owner() {
    fn look_at(path: &Path) -> usize {
        let mode = path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
        path.read_dir().map_or(1, |inside| inside.map(|name| look_at(&name.unwrap().path())).sum())
    }
    let dir = temp_dir("modes");
    alone(&[&format!("--data-dir={}", dir.display())]).stop(0);
    assert!(look_at(&dir) >= 3, "expected at least a WAL segment, a state file and a lock file");
}

#[test(needs(ETCDCTL))]
fn old_revisions_are_compacted_without_a_request() {
    let cluster = alone(&["--auto-compaction-mode=periodic", "--auto-compaction-retention=1s"]);
    for value in ["1", "2", "3"] {
        assert_eq!(cluster.etcdctl(&["put", "k", value], ""), "OK\n");
    }
    let is_gone = || cluster.etcdctl(&["get", "k", "--rev=2"], "").contains("has been compacted");
    wait_until(is_gone).expect("revision 2 must be compacted after the 1 s retention");
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\n3\n");
}

#[test(needs(ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn an_idle_watcher_gets_progress_at_the_configured_interval() {
    let cluster = alone(&["--experimental-watch-progress-notify-interval=200ms"]);
    assert_eq!(cluster.etcdctl(&["put", "other", "v"], ""), "OK\n");
    let platform = real::platform(&temp_dir("progress")).unwrap();
    let mut client = WatchClient::new(cluster.channel(0, &platform.net, &platform.clock));
    let create =
        pb::WatchCreateRequest { key: "k".into(), progress_notify: true, ..Default::default() };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    let requests =
        tokio_stream::once(pb::WatchRequest { request_union }).chain(tokio_stream::pending());
    let mut responses = client.watch(requests).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    let progress = timeout(&*platform.clock, Duration::from_secs(30), responses.message()).await;
    let progress = progress.expect("no progress notification within 30 s").unwrap().unwrap();
    assert_eq!((progress.events.len(), progress.header.unwrap().revision), (0, 2));
}

#[test(needs(ETCDCTL))]
fn the_exit_code_is_0_after_a_signal_and_4_after_an_error() {
    for signal in ["-TERM", "-INT"] {
        let mut cluster = alone(&[]);
        cluster.signal(0, signal);
        assert_eq!(cluster.exit_code(0), Some(0), "{signal}: {}", cluster.log(0));
        cluster.start_member_with(0, &["--bound-values-bytes=many"]);
        assert_eq!(cluster.exit_code(0), Some(4), "{}", cluster.log(0));
    }
}

#[test(needs(ETCDCTL))]
fn logs_are_json_unless_the_format_is_console() {
    let is_json = |flags: &[&str]| {
        let cluster = alone(flags);
        wait_until(|| cluster.log(0).contains('\n')).expect("the member must log its start");
        let log = cluster.log(0);
        serde_json::from_str::<serde_json::Value>(log.lines().next().unwrap()).is_ok()
    };
    assert!(is_json(&[]));
    assert!(!is_json(&["--log-format=console"]));
}
