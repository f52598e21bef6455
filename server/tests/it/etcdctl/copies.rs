//! Tests that a cluster with an arbiter protects the copies of its keys, and reports when they run short.

use mettle_api::health::health_check_response::ServingStatus::{NotServing, Serving};
use mettle_api::health::{HealthCheckRequest, health_client::HealthClient};
use mettle_server::platform::real;

use super::client::soon;
use super::cluster::{Binary, Cluster, get, mettled, wait_until};
use super::members::{change, id};
use super::roles::at;

const ARBITER: usize = 2;
/// Short timeouts, and no check of connections that could reject a change before the guard under test does.
pub(super) const QUICK: [&str; 3] =
    ["--heartbeat-interval=30", "--election-timeout=300", "--strict-reconfig-check=false"];

fn start(cluster: &mut Cluster, n: usize, is_arbiter: bool) {
    let role = format!("--arbiter={is_arbiter}");
    cluster.start_member_with(
        n,
        &[&QUICK[..], &[&role, "--bound-arbiter-log-bytes=1048576"]].concat(),
    );
}

/// Repeats an etcdctl command at member `n` until its output contains `expected`.
#[track_caller]
pub(super) fn until(cluster: &Cluster, n: usize, line: &str, expected: &str) {
    let mut output = String::new();
    let found = wait_until(|| {
        output = at(cluster, n, line);
        output.contains(expected)
    });
    assert!(found.is_ok(), "{line}: {output}\n{}", cluster.log(n));
}

fn with_arbiter() -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..3).for_each(|n| start(&mut cluster, n, n == ARBITER));
    wait_until(|| (0..3).all(|n| cluster.log(n).contains("ready to serve client requests")))
        .unwrap();
    cluster
}

#[track_caller]
fn assert_reported(cluster: &Cluster, n: usize, text: &str, metric: &str) {
    until(cluster, n, "endpoint status", text);
    wait_until(|| {
        cluster.log(n).contains(text) && cluster.metrics(n).contains(&format!("\n{metric} 1"))
    })
    .unwrap();
}

#[test(needs(ETCDCTL), slow)]
fn the_only_current_copy_cannot_be_removed() {
    let mut cluster = with_arbiter();
    let first = id(&cluster, 0, "m1");
    cluster.kill(1);
    until(&cluster, 0, "put k kept", "OK");
    assert!(at(&cluster, 0, &format!("member remove {first}")).contains("unhealthy cluster"));
    wait_until(|| {
        cluster.log(0).contains("no other reachable data voter has every committed write")
    })
    .unwrap();
    start(&mut cluster, 1, false);
    until(&cluster, 1, "get k", "kept");
    change(&cluster, &["remove", &first]);
    cluster.wait_for_exit(0);
    until(&cluster, 1, "get k", "kept");

    cluster.kill(1);
    cluster.kill(ARBITER);
    let saved =
        mettled(&["snapshot", "save", &cluster.path("db"), "--data-dir", &cluster.path("m3")]);
    assert!(saved.contains("an arbiter stores no keys") && !saved.contains("salvage"), "{saved}");
    cluster.start_member_with(0, &["--force-new-cluster"]);
    assert!(cluster.wait_for_exit(0).contains("--force-new-cluster: this member was removed"));
}

#[test(needs(ETCDCTL), slow)]
fn every_member_reports_a_shortage_of_copies() {
    let mut cluster = with_arbiter();
    cluster.kill(1);
    for n in [0, ARBITER] {
        assert_reported(&cluster, n, "only one current copy", "mettle_single_copy");
    }
    wait_until(|| {
        cluster.etcdctl(&["put", "big"], &"x".repeat(1_000_000)).contains("database space exceeded")
    })
    .unwrap();
    // The arbiter has kept every write, so the other data member takes over, and the alarm ends once both are back.
    cluster.kill(0);
    start(&mut cluster, 1, false);
    until(&cluster, 1, "get big --keys-only", "big");
    assert_reported(&cluster, 1, "only one current copy", "mettle_single_copy");
    start(&mut cluster, 0, false);
    wait_until(|| cluster.log(1).contains("several current copies again")).unwrap();
    until(&cluster, 1, "put k after", "OK");
    cluster.kill(ARBITER);
    wait_until(|| cluster.metrics(1).contains("\nmettle_arbiters_unreachable 1")).unwrap();
}

#[test(needs(ETCDCTL), slow)]
fn arbiters_without_a_data_member_are_unhealthy() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..3).for_each(|n| start(&mut cluster, n, true));
    for n in 0..3 {
        until(&cluster, n, "endpoint status", "stuck behind its arbiter");
        for (path, code) in [("/health", 503), ("/readyz", 503), ("/livez", 200)] {
            let page = get(cluster.client_addr(n), path);
            assert!(page.starts_with(&format!("HTTP/1.1 {code}")), "{path}: {page}");
        }
    }
}

#[test]
#[tokio::main]
async fn a_healthy_arbiter_does_not_report_the_key_services_as_serving() {
    let cluster = with_arbiter();
    let platform = real::platform(cluster.path("client").as_ref()).unwrap();
    let mut health = HealthClient::new(cluster.channel(ARBITER, &platform.net, &platform.clock));
    let mut server = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    while soon(server.message()).await.unwrap().unwrap().status() != Serving {}
    for service in ["etcdserverpb.KV", "etcdserverpb.Watch", "v3lockpb.Lock"] {
        let request = HealthCheckRequest { service: service.to_owned() };
        assert_eq!(health.check(request.clone()).await.unwrap().get_ref().status(), NotServing);
        let mut updates = health.watch(request).await.unwrap().into_inner();
        assert_eq!(updates.message().await.unwrap().unwrap().status(), NotServing);
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_data_member_without_its_store_cannot_return_as_an_arbiter() {
    let mut cluster = with_arbiter();
    until(&cluster, 1, "put k kept", "OK");
    // The first WAL still starts at entry 1. After the wipe, it starts at a snapshot.
    for (refusals, keeps_wal) in (1..).zip([true, false, true]) {
        cluster.kill(1);
        if keeps_wal {
            std::fs::remove_file(cluster.data_dir(1).join("state.redb")).unwrap();
        } else {
            cluster.wipe(1);
        }
        start(&mut cluster, 1, true);
        let log = cluster.wait_for_exit(1);
        assert_eq!(log.matches("the cluster knows this member as one").count(), refusals, "{log}");
        start(&mut cluster, 1, false);
        until(&cluster, 1, "get k", "kept");
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_restored_arbiter_joins_only_members_with_the_same_backup() {
    let source = Cluster::start(Binary::Mettled, 1);
    let [first, second] = ["first", "second"].map(|value| {
        source.etcdctl(&["put", "k", value], "");
        source.etcdctl(&["snapshot", "save", &source.path(value)], "");
        source.path(value)
    });
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    cluster.restore_member(0, Binary::Mettled, &first, &[]);
    cluster.restore_member(1, Binary::Mettled, &second, &[]);
    cluster.restore_member(ARBITER, Binary::Mettled, &first, &["--arbiter"]);
    cluster.start_member_with(ARBITER, &["--arbiter", "--found-with-quorum"]);
    start(&mut cluster, 1, false);
    wait_until(|| cluster.log(1).contains("waiting for all voters to be restored")).unwrap();
    cluster.start_member_with(0, &["--found-with-quorum"]);
    until(&cluster, 0, "get k", "first");
    assert!(at(&cluster, 1, "--command-timeout=1s get k").contains("Error"));
}
