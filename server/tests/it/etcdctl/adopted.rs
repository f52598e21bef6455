//! A member that is started where an etcd was: in the directory of a single etcd, or in one that etcdctl restored.

use std::path::Path;

use super::backup::keys;
use super::cluster::{Cluster, Program};

#[test(needs(ETCD, ETCDCTL))]
fn a_member_goes_on_where_a_single_etcd_has_ended() {
    let mut cluster = Cluster::start_some(Program::Etcd, 1, 0);
    // Nothing of this is in the state when the process is killed.
    cluster.start_member_with(0, &["--backend-batch-interval=1h"]);
    cluster.wait_until_serving();
    for n in 0..20 {
        cluster.etcdctl(&["put", &format!("k{}", n % 7), &"v".repeat(n * n)], "");
    }
    cluster.etcdctl(&["del", "k3"], "");
    let before = keys(&cluster, &[]);
    cluster.kill(0);
    cluster.becomes(Program::Mettled);
    cluster.start_member(0);
    let said = cluster.last_words(0);
    assert!(said.contains("did not end in peace"), "{said}");

    cluster.becomes(Program::Etcd);
    cluster.start_member(0);
    cluster.wait_until_serving();
    // etcd does not note in its state that it has done these.
    cluster.etcdctl(&["lease", "grant", "100"], "");
    cluster.etcdctl(&["compact", "3"], "");
    cluster.stop(0);
    cluster.becomes(Program::Mettled);
    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(keys(&cluster, &[]), before);
    let past = cluster.etcdctl(&["get", "k3", "--rev", "18", "--print-value-only"], "");
    assert_eq!(past.len(), 10 * 10 + 1, "history came too");
    assert!(Path::new(&cluster.path("m1/member.etcd/snap/db")).is_file());
    cluster.kill(0);
    cluster.start_member(0);
    cluster.wait_until_serving();
    assert_eq!(keys(&cluster, &[]), before);
}

/// An etcd with one key, and the snapshot that was saved of it; the file goes with the cluster.
fn saved() -> (Cluster, String) {
    let etcd = Cluster::start(Program::Etcd, 1);
    etcd.etcdctl(&["put", "k", "v"], "");
    let file = etcd.path("backup.db");
    etcd.etcdctl(&["snapshot", "save", &file], "");
    (etcd, file)
}

#[test(needs(ETCD, ETCDCTL))]
fn members_begin_where_etcdctl_has_restored_a_snapshot() {
    let (etcd, file) = saved();
    let restored = Cluster::restored_by(Program::Etcd, Program::Mettled, 3, &file, &[]);
    assert_eq!(keys(&restored, &[]), keys(&etcd, &[]));
}

#[test(needs(ETCD, ETCDCTL))]
fn clients_notice_that_a_backup_was_older_than_what_they_saw() {
    let (_etcd, file) = saved();
    let flags = ["--bump-revision=1000", "--mark-compacted"];
    let restored = Cluster::restored_by(Program::Mettled, Program::Mettled, 1, &file, &flags);
    assert_eq!(restored.etcdctl(&["get", "k"], ""), "k\nv\n");
    let seen = restored.etcdctl(&["get", "k", "--rev", "500"], "");
    assert!(seen.contains("required revision has been compacted"), "{seen}");
    let put = restored.etcdctl(&["put", "k", "w", "-w", "json"], "");
    assert!(put.contains("\"revision\":1003"), "{put}");
}
