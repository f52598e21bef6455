//! Tests that all members have the same users and roles, across restarts, snapshots and upgrades.

use serde_json::json;

use super::{
    ANONYMOUS, DENIED, Lines, OK, User, b64, enable, receive, restart, send, start,
    wait_until_ready,
};
use crate::etcdctl::cluster::{Binary, Cluster, EARLIER_BUILD, wait_until};

/// etcd#14648, etcd#13205 and etcd#20874: permissions, tokens and lease expiry must work after a snapshot install, and
/// so must a learner promotion that a follower forwards.
#[test(slow)]
fn a_member_that_installs_a_snapshot_has_the_users_and_their_tokens() {
    let mut cluster = start(Binary::Mettled, 3, &[]);
    let root = enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    cluster.kill(2);
    cluster.wipe(2);
    restart(&mut cluster, 2, &[]);
    wait_until_ready(&cluster, 0..3);
    assert!(cluster.log(2).contains("storage repair completed"), "{}", cluster.log(2));
    let alice = alice.at(&cluster, 2);
    assert_eq!(
        [alice.put("w"), alice.put("r"), User::anonymous(&cluster, 2).get("r")],
        [OK, DENIED, ANONYMOUS]
    );

    let status = |n| root.at(&cluster, n).ok("maintenance/status", json!({}));
    let target = json!({ "targetID": status(2)["header"]["member_id"] });
    let moves =
        |n| root.at(&cluster, n).result("maintenance/transfer-leadership", target.clone()) == OK;
    wait_until(|| (0..3).any(moves)).unwrap();
    root.ok("lease/grant", json!({ "ID": 1, "TTL": 1 }));
    wait_until(|| root.ok("lease/timetolive", json!({ "ID": 1 }))["TTL"] == "-1")
        .expect("the lease must expire");
    let promote =
        |user: &User| user.at(&cluster, 0).result("cluster/member/promote", json!({ "ID": 7 }));
    assert_eq!([promote(&alice), promote(&root)], [DENIED, "etcdserver: member not found"]);
}

/// etcd#11652 and etcd#14409: auth entries were applied twice after a restart, and permissions were empty.
#[test]
fn a_restart_changes_nothing() {
    for backend in ["--state-redb=false", "--state-redb=true"] {
        let mut cluster = start(Binary::Mettled, 1, &[backend]);
        let root = enable(&cluster);
        // Unlike the anonymous changes in `enable`, this one would advance the revision if it were applied again.
        root.grant("staff", "READ", "z", "");
        let alice = User::log_in(&cluster, 0, "alice");
        let revision = || root.ok("auth/status", json!({}))["authRevision"].clone();
        let before = revision();
        for end in [Cluster::kill, Cluster::stop] {
            end(&mut cluster, 0);
            restart(&mut cluster, 0, &[backend]);
            wait_until_ready(&cluster, [0]);
            assert_eq!(revision(), before);
            assert_eq!([alice.put("w"), alice.put("r")], [OK, DENIED]);
            root.ok("maintenance/defragment", json!({}));
        }
    }
}

#[test]
fn a_member_that_has_not_applied_auth_enable_gives_nothing_away() {
    let mut cluster = start(Binary::Mettled, 3, &[]);
    let root = enable(&cluster);
    root.ok("auth/disable", json!({}));
    let anonymous = User::anonymous(&cluster, 2);
    assert_eq!(anonymous.put("k"), OK);
    cluster.stop(2);
    wait_until_ready(&cluster, 0..2);
    root.ok("auth/enable", json!({}));
    assert_eq!(User::log_in(&cluster, 0, "root").put("k"), OK);
    for n in 0..2 {
        cluster.signal(n, "-STOP");
    }
    restart(&mut cluster, 2, &[]);
    wait_until(|| std::net::TcpStream::connect(anonymous.to).is_ok()).unwrap();
    let mut events =
        Lines::of(anonymous.begin("watch", &json!({ "create_request": { "key": b64("k") } })));
    let alarm =
        anonymous.begin("maintenance/alarm", &json!({ "action": "ACTIVATE", "alarm": "CORRUPT" }));
    for n in 0..2 {
        cluster.signal(n, "-CONT");
    }
    let (_, response) = receive(alarm);
    assert!(response.contains(ANONYMOUS), "{response}");
    let refused = events.next().to_string();
    assert!(refused.contains(ANONYMOUS), "{refused}");
}

#[test]
fn a_restarted_member_serves_nothing_until_it_has_confirmed_its_policy() {
    let mut cluster = start(Binary::Mettled, 2, &[]);
    let root = enable(&cluster);
    let read = json!({ "key": b64("r"), "serializable": true }).to_string();
    cluster.kill(1);
    // A kill leaves the policy only in the WAL; a stop flushes what was applied.
    for end in [Cluster::kill, Cluster::stop] {
        end(&mut cluster, 0);
        restart(&mut cluster, 0, &[]);
        wait_until(|| std::net::TcpStream::connect(root.to).is_ok()).unwrap();
        for token in [String::new(), format!("Authorization: {}\r\n", root.token)] {
            let headers = format!("Grpc-Timeout: 200m\r\n{token}");
            let (head, body) = receive(send(root.to, "/v3/kv/range", &headers, &read));
            assert!(head.contains(" 504 "), "{head} {body}");
        }
        let status = User::anonymous(&cluster, 0).result("maintenance/status", json!({}));
        assert!(status == OK || status == ANONYMOUS, "the status needs no quorum: {status}");
    }
    restart(&mut cluster, 1, &[]);
    wait_until_ready(&cluster, 0..2);
    assert_eq!([root.get("r"), User::anonymous(&cluster, 0).get("r")], [OK, ANONYMOUS]);
}

#[test]
fn a_member_without_a_leader_stops_trusting_its_policy() {
    let mut cluster = start(Binary::Mettled, 2, &[]);
    let root = enable(&cluster);
    let read = json!({ "key": b64("r"), "serializable": true }).to_string();
    let headers = format!("Grpc-Timeout: 200m\r\nAuthorization: {}\r\n", root.token);
    let is_served = || receive(send(root.to, "/v3/kv/range", &headers, &read)).0.contains(" 200 ");
    wait_until(is_served).unwrap();
    cluster.kill(1);
    wait_until(|| !is_served()).expect("the policy may have changed meanwhile");
}

#[test]
fn a_new_member_serves_nothing_before_it_has_caught_up() {
    let mut cluster = start(Binary::Mettled, 1, &[]);
    assert_eq!(User::anonymous(&cluster, 0).put("k"), OK);
    let root = enable(&cluster);
    let (new, url) = cluster.declare_another();
    root.ok("cluster/member/add", json!({ "peerURLs": [url], "isLearner": true }));
    restart(&mut cluster, new, &[]);
    let anonymous = User::anonymous(&cluster, new);
    wait_until(|| std::net::TcpStream::connect(anonymous.to).is_ok()).unwrap();
    assert_eq!(
        anonymous.result("kv/range", json!({ "key": b64("k"), "serializable": true })),
        ANONYMOUS
    );
}

#[test(slow)]
fn writes_do_not_fail_while_unrelated_permissions_change() {
    let cluster = start(Binary::Mettled, 3, &[]);
    let root = enable(&cluster);
    let alice = User::log_in(&cluster, 1, "alice");
    for round in 0..30 {
        let change = root.begin("auth/role/add", &json!({ "name": format!("role-{round}") }));
        assert_eq!(alice.put("w"), OK);
        receive(change);
    }
}

#[test]
fn a_quorum_adds_the_first_user() {
    let mut cluster = start(Binary::Mettled, 3, &[]);
    cluster.stop(2);
    wait_until_ready(&cluster, 0..2);
    let root = enable(&cluster);
    restart(&mut cluster, 2, &[]);
    wait_until_ready(&cluster, 0..3);
    assert_eq!(
        [root.at(&cluster, 2).get("k"), User::anonymous(&cluster, 2).get("k")],
        [OK, ANONYMOUS]
    );
}

#[test(needs(EARLIER_BUILD))]
fn an_earlier_release_neither_gets_nor_ignores_users() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    for (n, binary) in [Binary::Mettled, Binary::Mettled, Binary::Earlier].into_iter().enumerate() {
        cluster.set_binary(binary);
        restart(&mut cluster, n, &[]);
    }
    wait_until_ready(&cluster, 0..3);
    let added = User::anonymous(&cluster, 0).result("auth/user/add", json!({ "name": "root" }));
    assert_eq!(added, "etcdserver: not capable");
    cluster.stop(2);
    wait_until_ready(&cluster, 0..2);
    let added = User::anonymous(&cluster, 0).result("auth/user/add", json!({ "name": "root" }));
    assert_eq!(added, "etcdserver: unhealthy cluster");
    cluster.set_binary(Binary::Mettled);
    restart(&mut cluster, 2, &[]);
    wait_until_ready(&cluster, 0..3);
    assert_eq!(enable(&cluster).at(&cluster, 2).get("k"), OK);
    cluster.stop(2);
    cluster.set_binary(Binary::Earlier);
    restart(&mut cluster, 2, &[]);
    let log = cluster.wait_for_exit(2);
    assert!(log.lines().last().unwrap().contains("format"), "{log}");
}
