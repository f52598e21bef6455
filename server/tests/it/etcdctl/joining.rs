//! Tests members that join while a voter is down, or that take over a peer URL from another member.

use super::cluster::{Binary, Cluster, wait_until};
use super::copies::{QUICK, until};
use super::members::{change, id};

fn started(size: usize) -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, size, 0);
    (0..size).for_each(|n| cluster.start_member_with(n, &QUICK));
    cluster.wait_until_serving();
    cluster
}

fn add(cluster: &Cluster, n: usize) {
    let added = change(cluster, &["add", "new", &format!("peer-urls={}", cluster.peer_url(n))]);
    assert!(added.contains("added to cluster"), "{added}");
}

#[track_caller]
fn start(cluster: &mut Cluster, n: usize) {
    cluster.start_member_with(n, &QUICK);
    until(cluster, n, "put k v", "OK");
}

#[test(needs(ETCDCTL))]
fn an_added_member_waits_while_one_of_two_voters_is_down() {
    let mut cluster = started(2);
    let (new, _) = cluster.declare_another();
    add(&cluster, new);
    until(&cluster, 0, "member list", &cluster.peer_url(new));
    cluster.kill(1);
    cluster.start_member_with(new, &QUICK);
    wait_until(|| cluster.log(new).contains("cannot rule out that this member has run before"))
        .unwrap();
    cluster.start_member_with(1, &QUICK);
    until(&cluster, new, "put k v", "OK");
}

#[test(needs(ETCDCTL), slow)]
fn a_member_keeps_its_identity_at_a_reused_peer_url() {
    let mut cluster = started(3);
    let (moved, _) = cluster.declare_another();
    add(&cluster, moved);
    start(&mut cluster, moved);
    let moved_id = id(&cluster, 0, "m4");
    let (new, _) = cluster.declare_another();
    let url = cluster.swap_peer_addrs(moved, new);
    change(&cluster, &["update", &moved_id, &format!("peer-urls={url}")]);
    cluster.stop(moved);
    start(&mut cluster, moved);
    add(&cluster, new);
    start(&mut cluster, new);
    cluster.kill(new);
    start(&mut cluster, new);

    // This member moves back while it is down, so its directory lists another member at that URL.
    let new_id = id(&cluster, 0, "m5");
    cluster.stop(moved);
    change(&cluster, &["remove", &new_id]);
    cluster.wait_for_exit(new);
    let url = cluster.swap_peer_addrs(moved, new);
    change(&cluster, &["update", &moved_id, &format!("peer-urls={url}")]);
    start(&mut cluster, moved);
    until(&cluster, moved, "endpoint status", &moved_id);
}
