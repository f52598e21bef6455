//! Tests saving a snapshot and restoring it into a new cluster, within `mettled` and to and from etcd.

use super::cluster::{Binary, Cluster, mettled, wait_until};

/// Returns all keys with their values and revisions as JSON, without the response header.
pub(super) fn keys(cluster: &Cluster, more: &[&str]) -> String {
    let all = [&["get", "", "--prefix", "-w", "json"], more].concat();
    let response = cluster.etcdctl(&all, "");
    response
        .split_once("\"kvs\"")
        .unwrap_or_else(|| panic!("no keys in the response: {response}"))
        .1
        .to_owned()
}

/// Saves a snapshot of the running member with etcdctl.
fn saved_running(cluster: &mut Cluster, file: &str) {
    let saved = cluster.etcdctl(&["snapshot", "save", file], "");
    assert!(saved.contains("Snapshot saved"), "{saved}");
}

/// Kills the member and exports a snapshot from its data directory.
pub(super) fn saved_killed(cluster: &mut Cluster, file: &str) {
    let directory = cluster.path("m1");
    cluster.kill(0);
    let saved = mettled(&["export", file, "--format=etcd", "--data-dir", &directory]);
    assert!(saved.starts_with(&format!("saved {file} at revision ")), "{saved}");
}

/// Checks that an offline save rejects a running member, then kills the member, exports it and restarts it.
fn saved_stopped(cluster: &mut Cluster, file: &str) {
    let save = ["snapshot", "save", file, "--data-dir", &cluster.path("m1")];
    let refused = mettled(&save);
    assert!(refused.contains("the member is running: stop it first"), "{refused}");
    saved_killed(cluster, file);
    cluster.start_member(0);
    cluster.wait_until_serving();
}

fn migrates(from: Binary, to: Binary, size: usize, save: fn(&mut Cluster, &str)) {
    let mut before = Cluster::start(from, 1);
    let run = |args: &[&str]| before.etcdctl(args, "");
    let granted = run(&["lease", "grant", "3000"]);
    let lease = granted.split(' ').nth(1).expect("expected `lease ID granted …`").to_owned();
    let with_lease = format!("lease={lease}");
    for n in 0..20 {
        run(&["put", &format!("k{n}"), &"v".repeat(n * n * n)]);
    }
    run(&["del", "k3"]);
    run(&["put", "k4", "again", &with_lease]);
    run(&["compact", "12"]);
    run(&["del", "k5"]);
    let file = before.path("backup.db");
    save(&mut before, &file);
    let status = mettled(&["snapshot", "status", &file]);
    assert!(status.starts_with("revision 24, compacted at 12, "), "{status}");

    let after = Cluster::restore(to, size, &file);
    assert_eq!(keys(&after, &[]), keys(&before, &[]));
    let past = ["--rev", "15"];
    assert_eq!(keys(&after, &past), keys(&before, &past));
    let compacted = after.etcdctl(&["get", "k1", "--rev", "9"], "");
    assert!(compacted.contains("required revision has been compacted"), "{compacted}");
    let time = after.etcdctl(&["lease", "timetolive", &lease, "--keys"], "");
    assert!(time.contains("TTL(3000s)") && time.contains("[k4]"), "{time}");
    let put = after.etcdctl(&["put", "k5", "new", "-w", "json"], "");
    assert_eq!(
        put.contains("\"revision\":25,"),
        to == Binary::Etcd,
        "only etcd reuses revisions: {put}"
    );
}

#[test(needs(ETCDCTL))]
fn a_snapshot_restores_into_a_new_cluster() {
    migrates(Binary::Mettled, Binary::Mettled, 3, saved_running);
}

#[test(needs(ETCDCTL))]
fn a_stopped_member_can_be_exported() {
    migrates(Binary::Mettled, Binary::Mettled, 1, saved_stopped);
}

#[test(needs(ETCDCTL), slow)]
fn restored_members_may_start_as_existing() {
    let before = Cluster::start(Binary::Mettled, 1);
    assert_eq!(before.etcdctl(&["put", "k", "saved"], ""), "OK\n");
    let file = before.path("backup.db");
    before.etcdctl(&["snapshot", "save", &file], "");
    let mut after = Cluster::restore(Binary::Mettled, 3, &file);
    let others = ["--initial-cluster-state=existing", "--initial-cluster-token=another"];
    for n in 0..3 {
        after.kill(n);
        after.start_member_with(n, &others);
        after.wait_until_serving();
    }
    after.kill(0);
    let endpoint = format!("endpoints={}", after.client_addr(1));
    let get = [&endpoint, "get", "k", "--print-value-only"];
    assert_eq!(wait_until(|| after.etcdctl(&get, "") == "saved\n"), Ok(()));
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn a_mettled_snapshot_restores_into_etcd() {
    migrates(Binary::Mettled, Binary::Etcd, 1, saved_running);
}

#[test(needs(ETCD, ETCDCTL))]
fn an_etcd_snapshot_restores_into_mettled() {
    migrates(Binary::Etcd, Binary::Mettled, 3, saved_running);
}
