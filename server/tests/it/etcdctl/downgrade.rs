//! Tests the `Downgrade` RPC on real processes: its responses, and the WAL files that it leaves.
//!
//! The requests use the JSON gateway, because `etcdctl downgrade` requires etcdctl 3.6.

use super::cluster::{Binary, Cluster, get, wait_until};
use crate::gateway::ask;

pub(super) fn downgrade(cluster: &Cluster, n: usize, action: &str) -> String {
    let request = format!(r#"{{"action":"{action}","version":"3.6"}}"#);
    ask(cluster.client_addr(n), "/v3/maintenance/downgrade", &request)
}

pub(super) fn wait_for_version(cluster: &Cluster, n: usize, version: &str) {
    let wanted = format!(r#""etcdcluster":"{version}","storage":"{version}""#);
    let version_page = || get(cluster.client_addr(n), "/version");
    assert_eq!(wait_until(|| version_page().contains(&wanted)), Ok(()), "{}", version_page());
}

fn has_recycled(cluster: &Cluster, n: usize) -> bool {
    let files = std::fs::read_dir(cluster.path(&format!("m{}/wal", n + 1))).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let mut segments = paths.filter(|path| path.extension().is_some_and(|end| end == "wal"));
    // The member may delete a segment before it is read here.
    segments.any(|path| mettle_server::wal::is_recycled(&std::fs::read(path).unwrap_or_default()))
}

/// Writes until every member has a recycled segment.
pub(super) fn write_until_recycled(cluster: &Cluster) {
    let value = "v".repeat(1 << 20);
    let is_recycled = (0..200).any(|_| {
        cluster.etcdctl(&["put", "large"], &value);
        (0..cluster.size()).all(|n| has_recycled(cluster, n))
    });
    assert!(is_recycled, "a member has recycled no WAL segment after 200 MiB of puts");
}

#[test(needs(ETCDCTL), slow)]
fn a_downgrade_leaves_no_recycled_segment_and_outlives_a_kill() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
    write_until_recycled(&cluster);
    let expect_response = |cluster: &Cluster, action: &str, part: &str| {
        let response = downgrade(cluster, 0, action);
        assert!(response.contains(part), "{action}: {response}");
    };
    expect_response(&cluster, "VALIDATE", r#""version":"3.7""#);
    expect_response(&cluster, "CANCEL", "no inflight downgrade job");
    expect_response(&cluster, "ENABLE", r#""version":"3.6""#);
    wait_for_version(&cluster, 0, "3.6.0");
    cluster.kill(0);
    assert!(!has_recycled(&cluster, 0));

    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
    assert_eq!(cluster.etcdctl(&["member", "list"], "").lines().count(), 1);
    let status = ask(cluster.client_addr(0), "/v3/maintenance/status", "");
    assert!(status.contains(r#"{"enabled":true,"targetVersion":"3.6.0"}"#), "{status}");
    expect_response(&cluster, "ENABLE", "cluster has a downgrade job in progress");
    expect_response(&cluster, "CANCEL", r#""version":"3.7""#);
    wait_for_version(&cluster, 0, "3.7.0");
    write_until_recycled(&cluster);
}
