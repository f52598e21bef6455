//! A downgrade of real processes: the answers of the call, and the files that are left.
//!
//! The calls go through the gateway, since etcdctl has `downgrade` only from 3.6 on.

use super::cluster::{Cluster, Program, get, wait_until};
use crate::gateway::ask;

pub(super) fn downgrade(cluster: &Cluster, n: usize, action: &str) -> String {
    let request = format!(r#"{{"action":"{action}","version":"3.6"}}"#);
    ask(cluster.client_addr(n), "/v3/maintenance/downgrade", &request)
}

pub(super) fn wait_for_version(cluster: &Cluster, n: usize, version: &str) {
    let wanted = format!(r#""etcdcluster":"{version}","storage":"{version}""#);
    let told = || get(cluster.client_addr(n), "/version");
    assert_eq!(wait_until(|| told().contains(&wanted)), Ok(()), "{}", told());
}

fn has_recycled(cluster: &Cluster, n: usize) -> bool {
    let files = std::fs::read_dir(cluster.path(&format!("m{}/wal", n + 1))).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let mut segments = paths.filter(|path| path.extension().is_some_and(|end| end == "wal"));
    // A segment may be swept meanwhile.
    segments.any(|path| mettle_server::wal::is_recycled(&std::fs::read(path).unwrap_or_default()))
}

/// Writes until every member has a recycled segment.
pub(super) fn write_until_recycled(cluster: &Cluster) {
    let value = "v".repeat(1 << 20);
    let is_recycled = (0..200).any(|_| {
        cluster.etcdctl(&["put", "large"], &value);
        (0..cluster.size()).all(|n| has_recycled(cluster, n))
    });
    assert!(is_recycled, "no segment is recycled after 200 MiB");
}

#[test(needs(ETCDCTL), slow)]
fn a_downgrade_leaves_no_recycled_segment_and_outlives_a_kill() {
    let mut cluster = Cluster::start(Program::Mettled, 1);
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
    write_until_recycled(&cluster);
    let answers = |cluster: &Cluster, action: &str, part: &str| {
        let answer = downgrade(cluster, 0, action);
        assert!(answer.contains(part), "{action}: {answer}");
    };
    answers(&cluster, "VALIDATE", r#""version":"3.7""#);
    answers(&cluster, "CANCEL", "no inflight downgrade job");
    answers(&cluster, "ENABLE", r#""version":"3.6""#);
    wait_for_version(&cluster, 0, "3.6.0");
    cluster.kill(0);
    assert!(!has_recycled(&cluster, 0));

    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
    assert_eq!(cluster.etcdctl(&["member", "list"], "").lines().count(), 1);
    let status = ask(cluster.client_addr(0), "/v3/maintenance/status", "");
    assert!(status.contains(r#"{"enabled":true,"targetVersion":"3.6.0"}"#), "{status}");
    answers(&cluster, "ENABLE", "cluster has a downgrade job in progress");
    answers(&cluster, "CANCEL", r#""version":"3.7""#);
    wait_for_version(&cluster, 0, "3.7.0");
    write_until_recycled(&cluster);
}
