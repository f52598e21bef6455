//! Tests starting `mettled` on an etcd data directory, either from a single-member etcd or from an etcdctl restore.

use std::fs;
use std::path::Path;

use super::backup::keys;
use super::cluster::{Binary, Cluster, mettled};

#[test(needs(ETCD, ETCDCTL))]
fn a_member_takes_over_a_cleanly_stopped_single_etcd() {
    let mut cluster = Cluster::start_some(Binary::Etcd, 1, 0);
    // With this interval, the writes below are only in etcd's WAL when it is killed.
    cluster.start_member_with(0, &["--backend-batch-interval=1h"]);
    cluster.wait_until_serving();
    for n in 0..20 {
        cluster.etcdctl(&["put", &format!("k{}", n % 7), &"v".repeat(n * n)], "");
    }
    cluster.etcdctl(&["del", "k3"], "");
    let before = keys(&cluster, &[]);
    cluster.kill(0);
    cluster.set_binary(Binary::Mettled);
    cluster.start_member(0);
    let output = cluster.wait_for_exit(0);
    assert!(output.contains("was not shut down cleanly"), "{output}");

    cluster.set_binary(Binary::Etcd);
    cluster.start_member(0);
    cluster.wait_until_serving();
    // These requests do not advance the consistent index in etcd's database.
    cluster.etcdctl(&["lease", "grant", "100"], "");
    cluster.etcdctl(&["compact", "3"], "");
    cluster.stop(0);
    cluster.set_binary(Binary::Mettled);
    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(keys(&cluster, &[]), before);
    let past = cluster.etcdctl(&["get", "k3", "--rev", "18", "--print-value-only"], "");
    assert_eq!(past.len(), 10 * 10 + 1, "the takeover must preserve history");
    assert!(Path::new(&cluster.path("m1/member.etcd/snap/db")).is_file());
    cluster.kill(0);
    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(keys(&cluster, &[]), before);
}

/// Starts an etcd with one key and saves a snapshot of it. The file is deleted when the cluster is dropped.
fn saved() -> (Cluster, String) {
    let etcd = Cluster::start(Binary::Etcd, 1);
    etcd.etcdctl(&["put", "k", "v"], "");
    let file = etcd.path("backup.db");
    etcd.etcdctl(&["snapshot", "save", &file], "");
    (etcd, file)
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn members_start_from_directories_that_etcdctl_restored() {
    let (etcd, file) = saved();
    let restored = Cluster::restored_by(Binary::Etcd, Binary::Mettled, 3, &file, &[]);
    assert_eq!(keys(&restored, &[]), keys(&etcd, &[]));
}

#[test(needs(ETCD, ETCDCTL))]
fn clients_notice_that_a_backup_was_older_than_what_they_saw() {
    let (_etcd, file) = saved();
    let flags = ["--bump-revision=1000", "--mark-compacted"];
    let restored = Cluster::restored_by(Binary::Mettled, Binary::Mettled, 1, &file, &flags);
    assert_eq!(restored.etcdctl(&["get", "k"], ""), "k\nv\n");
    let seen = restored.etcdctl(&["get", "k", "--rev", "500"], "");
    assert!(seen.contains("required revision has been compacted"), "{seen}");
    let put = restored.etcdctl(&["put", "k", "w", "-w", "json"], "");
    assert!(put.contains("\"revision\":1003"), "{put}");
}

/// Starts a single-member etcd with one key.
fn single_etcd() -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Etcd, 1, 0);
    start_quickly(&mut cluster, &[]);
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
    cluster
}

/// Starts the first member with a short election timeout, and waits until it serves.
fn start_quickly(cluster: &mut Cluster, flags: &[&str]) {
    let timing = ["--heartbeat-interval=20", "--election-timeout=200"];
    cluster.start_member_with(0, &[&timing[..], flags].concat());
    cluster.wait_until_serving();
}

/// Stops the first member, and starts `mettled` in its directory.
fn take_over(cluster: &mut Cluster, flags: &[&str]) {
    cluster.stop(0);
    cluster.set_binary(Binary::Mettled);
    start_quickly(cluster, flags);
}

/// Returns a field of the first member's response header.
fn header(cluster: &Cluster, field: &str) -> u64 {
    let response = cluster.etcdctl(&["get", "k", "-w", "json"], "");
    let response: serde_json::Value = serde_json::from_str(&response).unwrap();
    response["header"][field].as_u64().unwrap()
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn a_takeover_keeps_the_ids_and_the_term_whatever_the_flags_say() {
    let mut cluster = single_etcd();
    for _ in 0..2 {
        cluster.stop(0);
        start_quickly(&mut cluster, &[]);
    }
    let ids = |cluster: &Cluster| [header(cluster, "cluster_id"), header(cluster, "member_id")];
    let (before, term) = (ids(&cluster), header(&cluster, "raft_term"));
    take_over(&mut cluster, &["--initial-cluster-token=another"]);
    assert_eq!(ids(&cluster), before);
    assert!(header(&cluster, "raft_term") > term);
    assert_eq!(cluster.etcdctl(&["put", "k", "later"], ""), "OK\n");
    cluster.kill(0);
    start_quickly(&mut cluster, &[]);
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nlater\n");
}

#[test(needs(ETCD, ETCDCTL))]
fn requests_that_changed_nothing_do_not_prevent_a_takeover() {
    let mut cluster = single_etcd();
    cluster.etcdctl(&["del", "absent"], "");
    cluster.etcdctl(&["put", "k", "leased", "lease=1234"], "");
    cluster.etcdctl(&["txn"], "version(\"k\") = \"9\"\n\nput k compared\n\n\n");
    cluster.etcdctl(&["alarm", "list"], "");
    take_over(&mut cluster, &[]);
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
    assert_eq!(header(&cluster, "revision"), 2);
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn an_etcd_that_has_gained_a_learner_is_refused() {
    let mut cluster = single_etcd();
    let peer = format!("--peer-urls=http://{}", crate::ports::free_addrs(1)[0]);
    let added = cluster.etcdctl(&["member", "add", "second", "--learner", &peer], "");
    assert!(added.contains("added to cluster"), "{added}");
    cluster.stop(0);
    cluster.set_binary(Binary::Mettled);
    cluster.start_member(0);
    let output = cluster.wait_for_exit(0);
    assert!(output.contains("was one of several members"), "{output}");
    assert!(Path::new(&cluster.path("m1/member/snap/db")).is_file());
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn restored_members_find_each_other_without_the_cluster_flag() {
    let (_etcd, file) = saved();
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    for n in 0..3 {
        cluster.restore_member(n, Binary::Etcd, &file, &[]);
        // An empty value overrides the flag that the harness passes.
        cluster.start_member_with(n, &["--initial-cluster="]);
    }
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["member", "list"], "").lines().count(), 3);
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn a_takeover_reads_the_log_in_the_wal_dir() {
    for place in ["m1/wal", "elsewhere"] {
        let mut cluster = Cluster::start_some(Binary::Etcd, 1, 0);
        let flag = format!("--wal-dir={}", cluster.path(place));
        start_quickly(&mut cluster, &[&flag]);
        cluster.etcdctl(&["put", "k", "v"], "");
        take_over(&mut cluster, &[&flag]);
        assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
        let first = cluster.path(&format!("{place}/{0:016x}-{0:016x}.wal", 0));
        assert!(Path::new(&first).is_file(), "the takeover must keep etcd's WAL segment");
    }
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn etcd_starts_after_a_takeover_only_once_it_is_rolled_back() {
    let mut cluster = single_etcd();
    take_over(&mut cluster, &[]);
    cluster.stop(0);
    cluster.set_binary(Binary::Etcd);
    cluster.start_member(0);
    cluster.wait_for_exit(0);

    fs::remove_file(cluster.path("m1/member")).unwrap();
    fs::rename(cluster.path("m1/member.etcd"), cluster.path("m1/member")).unwrap();
    start_quickly(&mut cluster, &[]);
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn an_interrupted_takeover_starts_over() {
    let mut cluster = single_etcd();
    take_over(&mut cluster, &[]);
    cluster.stop(0);
    // Recreate the directory as it is just before the takeover renames `member/`, with a torn state file.
    fs::remove_file(cluster.path("m1/member")).unwrap();
    fs::rename(cluster.path("m1/member.etcd"), cluster.path("m1/member")).unwrap();
    fs::write(cluster.path("m1/takeover.incomplete"), "").unwrap();
    fs::write(cluster.path("m1/state.redb"), "torn").unwrap();
    start_quickly(&mut cluster, &[]);
    assert_eq!(cluster.etcdctl(&["get", "k"], ""), "k\nv\n");
    assert!(!Path::new(&cluster.path("m1/takeover.incomplete")).exists());
}

#[test(needs(ETCDCTL))]
fn a_member_directory_beside_our_data_is_refused() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    let file = cluster.path("backup.db");
    cluster.etcdctl(&["snapshot", "save", &file], "");
    cluster.kill(0);
    fs::remove_file(cluster.path("m1/member")).unwrap();
    fs::create_dir_all(cluster.path("m1/member/snap")).unwrap();
    cluster.start_member(0);
    let output = cluster.wait_for_exit(0);
    assert!(output.contains("move member/ out of the directory"), "{output}");
    let output = mettled(&["snapshot", "restore", "--data-dir", &cluster.path("m1"), &file]);
    assert!(output.contains("already holds etcd data"), "{output}");

    // Earlier versions left `member.etcd/` without the `member` marker file after a takeover.
    fs::rename(cluster.path("m1/member"), cluster.path("m1/member.etcd")).unwrap();
    start_quickly(&mut cluster, &[]);
    assert!(Path::new(&cluster.path("m1/member")).is_file());
}
