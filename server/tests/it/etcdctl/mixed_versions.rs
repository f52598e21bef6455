//! Tests that a cluster stays available during a rolling upgrade from, or downgrade to, an earlier `mettled`.
//!
//! `METTLE_EARLIER` holds the path of the earlier binary. `docs/contributing/testing.md` lists suitable builds.

use super::cluster::{Binary, Cluster, EARLIER_BUILD, wait_until};
use super::downgrade::{downgrade, wait_for_version, write_until_recycled};

/// Members compare state digests every 100 heartbeats, so short heartbeats make the comparison frequent.
const FLAGS: [&str; 1] = ["--heartbeat-interval=20"];

pub(super) fn at(cluster: &Cluster, n: usize, args: &[&str]) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    cluster.etcdctl(&[&[endpoint.as_str()], args].concat(), "")
}

fn restart(cluster: &mut Cluster, n: usize, binary: Binary, is_wiped: bool) {
    cluster.stop(n);
    if is_wiped {
        cluster.wipe(n);
    }
    cluster.set_binary(binary);
    cluster.start_member_with(n, &FLAGS);
    cluster.wait_until_serving();
}

/// Makes each member the leader in turn, and writes leased keys through all members. Returns the number of new keys.
fn all_lead_and_write(cluster: &Cluster, stage: &str) -> usize {
    const ROUNDS: usize = 12;
    for leader in 0..3 {
        let status = at(cluster, leader, &["endpoint", "status"]);
        let id = status.split(", ").nth(1).expect(&status);
        let leads = wait_until(|| {
            at(cluster, cluster.leader(), &["move-leader", id]);
            cluster.leader() == leader
        });
        assert_eq!(leads, Ok(()), "m{} did not become the leader in stage {stage}", leader + 1);
        for round in 0..ROUNDS {
            let granted = at(cluster, round % 3, &["lease", "grant", "3600"]);
            let lease = granted.split(' ').nth(1).expect(&granted);
            let key = format!("k/{stage}/{leader}/{round}");
            assert_eq!(at(cluster, round % 3, &["put", &key, "v", "--lease", lease]), "OK\n");
            let kept = at(cluster, (round + 1) % 3, &["lease", "keep-alive", "--once", lease]);
            assert!(kept.contains("keepalived with TTL(3600)"), "{kept}");
        }
    }
    3 * ROUNDS
}

fn all_agree(cluster: &Cluster, keys: usize) {
    let hashes: Vec<String> = (0..3)
        .map(|n| {
            let found = at(cluster, n, &["get", "k/", "--prefix", "--print-value-only"]);
            assert_eq!(found, "v\n".repeat(keys), "the keys of m{}", n + 1);
            let hash = at(cluster, n, &["endpoint", "hashkv"]);
            hash.trim_end().split(", ").nth(1).expect(&hash).to_owned()
        })
        .collect();
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}

#[test(needs(ETCDCTL, EARLIER_BUILD))]
fn a_cluster_is_upgraded_one_member_at_a_time() {
    let mut cluster = Cluster::start(Binary::Earlier, 3);
    for n in 0..3 {
        restart(&mut cluster, n, Binary::Earlier, false);
    }
    let mut keys = all_lead_and_write(&cluster, "earlier");
    // A wiped member fetches a snapshot: first the current binary from the earlier one, then the reverse.
    for (n, wiped) in [(0, Some(Binary::Mettled)), (1, Some(Binary::Earlier)), (2, None)] {
        restart(&mut cluster, n, Binary::Mettled, false);
        keys += all_lead_and_write(&cluster, &n.to_string());
        all_agree(&cluster, keys);
        if let Some(binary) = wiped {
            restart(&mut cluster, 2 * n, binary, true);
            all_agree(&cluster, keys);
        }
    }
    // Each repair logs exactly one of these messages. The last two are the wording of earlier builds.
    let repairs = |n: usize| {
        let messages = [
            "fetched a snapshot from a peer to repair this member",
            "the state file was damaged",
            "state taken from another member",
            "the state was damaged",
        ];
        messages.iter().map(|text| cluster.log(n).matches(text).count()).sum::<usize>()
    };
    assert_eq!(
        [0, 1, 2].map(repairs),
        [1, 0, 1],
        "only the wiped members may be repaired, once each"
    );
}

/// Requires an earlier binary that predates WAL segment recycling.
#[test(needs(ETCDCTL, EARLIER_BUILD))]
fn a_cluster_is_downgraded_and_comes_back() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    write_until_recycled(&cluster);
    cluster.stop(0);
    cluster.set_binary(Binary::Earlier);
    cluster.start_member(0);
    let refusal = cluster.wait_for_exit(0);
    assert!(refusal.contains("has format version 3"), "{refusal}");
    cluster.set_binary(Binary::Mettled);
    cluster.start_member(0);
    cluster.wait_until_serving();

    assert!(downgrade(&cluster, 0, "ENABLE").starts_with("200"));
    let mut keys = 0;
    for n in 0..3 {
        wait_for_version(&cluster, n, "3.6.0");
        restart(&mut cluster, n, Binary::Earlier, false);
        keys += all_lead_and_write(&cluster, &n.to_string());
        all_agree(&cluster, keys);
    }
    // The first member is wiped, so it learns of the downgrade from a snapshot that the earlier binary sends.
    for n in 0..3 {
        restart(&mut cluster, n, Binary::Mettled, n == 0);
        wait_for_version(&cluster, n, "3.6.0");
    }
    assert!(downgrade(&cluster, 0, "CANCEL").starts_with("200"));
    all_agree(&cluster, keys);
}
