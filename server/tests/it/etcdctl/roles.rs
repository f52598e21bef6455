//! Tests arbiters, read replicas and follower commit with real processes.

use mettle_client::Options;

use super::client::{client, put, soon};
use super::cluster::{Binary, Cluster, get, wait_until};
use super::members::{change, id};

const ARBITER: usize = 2;

pub(super) fn at(cluster: &Cluster, n: usize, line: &str) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    cluster.etcdctl(&[&[&endpoint[..]], &line.split(' ').collect::<Vec<_>>()[..]].concat(), "")
}

/// Each member is killed while the one that was killed before it has not caught up.
#[test(needs(ETCDCTL))]
#[tokio::main]
async fn two_data_members_and_an_arbiter_survive_the_loss_of_any_one() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    let start = |cluster: &mut Cluster, n| {
        cluster.start_member_with(n, &[&format!("--arbiter={}", n == ARBITER)]);
    };
    (0..3).for_each(|n| start(&mut cluster, n));
    let any = client(&cluster, &[ARBITER, 0, 1], Options::default());
    put(&any, "before", "1").await;
    for n in [0, 1] {
        wait_until(|| at(&cluster, n, "get before") == "before\n1\n").unwrap();
    }
    wait_until(|| at(&cluster, ARBITER, "member list").matches("started, m").count() == 3).unwrap();
    assert!(!at(&cluster, 0, "member list").contains(&cluster.client_addr(ARBITER).to_string()));
    assert!(at(&cluster, ARBITER, "--command-timeout=1s get before").contains("Error"));

    cluster.kill(1);
    put(&any, "without m2", "1").await;
    cluster.kill(0);
    start(&mut cluster, 1);
    let read = soon(client(&cluster, &[1], Options::default()).get("without m2")).await.unwrap();
    assert!(read.value.is_some(), "only the arbiter had this write");
    put(&any, "without m1", "1").await;
    start(&mut cluster, 0);
    cluster.kill(ARBITER);
    put(&any, "without the arbiter", "1").await;
    assert_eq!(at(&cluster, 0, "get without --prefix --keys-only").matches("without").count(), 3);

    cluster.start_member(ARBITER);
    assert!(cluster.wait_for_exit(ARBITER).contains("the state file belongs to an arbiter"));
    start(&mut cluster, ARBITER);
    cluster.kill(1);
    put(&any, "at last", "1").await;
}

#[test(needs(ETCDCTL))]
fn a_read_replica_serves_reads_and_stays_a_learner() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, &["--promote-learners"]);
    cluster.wait_until_serving();
    let (replica, url) = cluster.declare_another();
    change(&cluster, &["add", "m2", "--learner", &format!("peer-urls={url}")]);
    cluster.start_member_with(replica, &["--read-replica"]);
    cluster.wait_until_serving();
    assert!(get(cluster.client_addr(replica), "/readyz").starts_with("HTTP/1.1 200"));
    assert_eq!(at(&cluster, 0, "put k 1"), "OK\n");
    assert_eq!(at(&cluster, replica, "get k"), "k\n1\n");
    let endpoint = format!("endpoints={}", cluster.client_addr(replica));
    assert_eq!(cluster.watch(&[&endpoint, "watch", "k", "rev=1"], 3), "PUT\nk\n1\n");
    let promoted = cluster.etcdctl(&["member", "promote", &id(&cluster, 0, "m2")], "");
    assert!(promoted.contains("restart it without --read-replica"), "{promoted}");

    cluster.signal(replica, "-STOP");
    assert_eq!(at(&cluster, 0, "put k 2"), "OK\n");
    cluster.signal(replica, "-CONT");
    assert_eq!(at(&cluster, replica, "get k"), "k\n2\n");
    assert!(
        at(&cluster, replica, "endpoint status").contains("false, true"),
        "it is still a learner"
    );
    cluster.kill(replica);
    cluster.start_member_with(replica, &["--read-replica", "--force-new-cluster"]);
    assert!(cluster.wait_for_exit(replica).contains("remove --read-replica"));
}

/// A follower responds before the leader has committed, so the leader's read is the one that could be stale.
#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn a_write_at_a_follower_is_visible_at_every_member() {
    let cluster = Cluster::start(Binary::Mettled, 3);
    let (leader, members) =
        (cluster.leader(), [0, 1, 2].map(|n| client(&cluster, &[n], Options::default())));
    for round in 0..100 {
        let key = format!("k{round}");
        let written = put(&members[(leader + 1 + round % 2) % 3], &key, "v").await;
        for member in members.iter().cycle().skip(leader).take(3) {
            assert_eq!(
                soon(member.get(key.clone())).await.unwrap().value.unwrap().mod_revision,
                written
            );
        }
    }
}
