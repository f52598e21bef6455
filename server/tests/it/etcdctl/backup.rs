//! A snapshot that etcdctl saved begins a new cluster, of this server or of etcd, whichever it was taken from.

use super::cluster::{Cluster, Program, mettled, wait_until};

/// All keys with their revisions, but without the answer's header.
pub(super) fn keys(cluster: &Cluster, more: &[&str]) -> String {
    let all = [&["get", "", "--prefix", "-w", "json"], more].concat();
    let answer = cluster.etcdctl(&all, "");
    answer.split_once("\"kvs\"").unwrap_or_else(|| panic!("no keys: {answer}")).1.to_owned()
}

/// etcdctl asks the member for the file.
fn saved_running(cluster: &mut Cluster, file: &str) {
    let saved = cluster.etcdctl(&["snapshot", "save", file], "");
    assert!(saved.contains("Snapshot saved"), "{saved}");
}

/// The member is killed, and the file made of its data directory.
pub(super) fn saved_killed(cluster: &mut Cluster, file: &str) {
    let directory = cluster.path("m1");
    cluster.kill(0);
    let saved = mettled(&["export", file, "--format=etcd", "--data-dir", &directory]);
    assert!(saved.starts_with(&format!("{file} has the store of revision ")), "{saved}");
}

/// The same; a member that runs is left alone, and goes on afterwards.
fn saved_stopped(cluster: &mut Cluster, file: &str) {
    let save = ["snapshot", "save", file, "--data-dir", &cluster.path("m1")];
    let refused = mettled(&save);
    assert!(refused.contains("the member runs: stop it first"), "{refused}");
    saved_killed(cluster, file);
    cluster.start_member(0);
    cluster.wait_until_serving();
}

fn goes_over(from: Program, to: Program, size: usize, save: fn(&mut Cluster, &str)) {
    let mut before = Cluster::start(from, 1);
    let ask = |words: &[&str]| before.etcdctl(words, "");
    let granted = ask(&["lease", "grant", "3000"]);
    let lease = granted.split(' ').nth(1).expect("lease ID granted …").to_owned();
    let with_lease = format!("lease={lease}");
    for n in 0..20 {
        ask(&["put", &format!("k{n}"), &"v".repeat(n * n * n)]);
    }
    ask(&["del", "k3"]);
    ask(&["put", "k4", "again", &with_lease]);
    ask(&["compact", "12"]);
    ask(&["del", "k5"]);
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
    // Revisions go on where they were.
    let put = after.etcdctl(&["put", "k5", "new", "-w", "json"], "");
    assert!(put.contains("\"revision\":25"), "{put}");
}

#[test(needs(ETCDCTL))]
fn a_snapshot_begins_a_new_cluster() {
    goes_over(Program::Mettled, Program::Mettled, 3, saved_running);
}

#[test(needs(ETCDCTL))]
fn a_member_that_does_not_run_is_saved() {
    goes_over(Program::Mettled, Program::Mettled, 1, saved_stopped);
}

#[test(needs(ETCDCTL))]
fn what_was_restored_may_start_as_existing() {
    let before = Cluster::start(Program::Mettled, 1);
    assert_eq!(before.etcdctl(&["put", "k", "saved"], ""), "OK\n");
    let file = before.path("backup.db");
    before.etcdctl(&["snapshot", "save", &file], "");
    let mut after = Cluster::restore(Program::Mettled, 3, &file);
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

#[test(needs(ETCD, ETCDCTL))]
fn what_this_server_holds_goes_over_to_etcd() {
    goes_over(Program::Mettled, Program::Etcd, 1, saved_running);
}

#[test(needs(ETCD, ETCDCTL))]
fn what_etcd_holds_goes_over_to_this_server() {
    goes_over(Program::Etcd, Program::Mettled, 3, saved_running);
}
