//! Tests that users and roles move between `mettled` and etcd, by snapshot and by takeover.

use serde_json::json;

use super::{ANONYMOUS, DENIED, OK, PASSWORD, User, enable, restart, start, wait_until_ready};
use crate::etcdctl::cluster::{Binary, Cluster};

fn assert_protected(cluster: &Cluster) {
    wait_until_ready(cluster, [0]);
    let alice = User::log_in(cluster, 0, "alice");
    let results = [alice.put("w"), alice.put("r"), alice.get("r"), alice.get("key-299")];
    assert_eq!(results, [OK, DENIED, OK, OK]);
    assert_eq!(User::anonymous(cluster, 0).get("r"), ANONYMOUS);
}

/// Starts a member whose role fills several pages of etcd's file.
fn protected(binary: Binary) -> Cluster {
    let cluster = start(binary, 1, &[]);
    let root = enable(&cluster);
    for number in 0..300 {
        root.grant("staff", "READ", &format!("key-{number}"), "");
    }
    cluster
}

fn restored(from: &Cluster, binary: Binary, flags: &[&str]) -> Cluster {
    let (file, user) = (from.path("backup.db"), format!("--user=root:{PASSWORD}"));
    from.etcdctl(&[&user, "snapshot", "save", &file], "");
    let mut cluster = Cluster::start_some(binary, 1, 0);
    cluster.restore_member(0, binary, &file, flags);
    restart(&mut cluster, 0, &[]);
    cluster
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn users_and_roles_survive_a_round_trip_through_etcd() {
    let first = protected(Binary::Mettled);
    let etcd = restored(&first, Binary::Etcd, &[]);
    assert_protected(&etcd);
    assert_protected(&restored(&etcd, Binary::Mettled, &[]));
    let open = restored(&first, Binary::Mettled, &["--drop-auth"]);
    wait_until_ready(&open, [0]);
    assert_eq!(User::anonymous(&open, 0).get("r"), OK);
}

#[test(needs(ETCD), slow)]
fn a_takeover_keeps_users_and_roles() {
    let mut cluster = protected(Binary::Etcd);
    cluster.stop(0);
    cluster.set_binary(Binary::Mettled);
    restart(&mut cluster, 0, &[]);
    assert_protected(&cluster);
}

#[test(needs(ETCD))]
fn a_takeover_does_not_drop_a_revocation_that_only_etcds_wal_has() {
    let mut cluster = start(Binary::Etcd, 1, &["--backend-batch-interval=1h"]);
    enable(&cluster).ok("auth/user/revoke", json!({ "name": "alice", "role": "staff" }));
    cluster.kill(0);
    cluster.set_binary(Binary::Mettled);
    restart(&mut cluster, 0, &[]);
    let log = cluster.wait_for_exit(0);
    assert!(log.contains("has a change to users or roles at the end of its log"), "{log}");
}
