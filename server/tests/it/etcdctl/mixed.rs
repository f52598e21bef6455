//! A cluster goes from an earlier `mettled` to today's or back, one member at a time, and serves all the while.
//!
//! `METTLE_EARLIER` names the earlier program. `../versions/README.md` says which ones were tried.

use super::cluster::{Cluster, EARLIER_BUILD, Program, wait_until};
use super::downgrade::{downgrade, wait_for_version, write_until_recycled};

/// Members compare their states every hundred heartbeats.
const FLAGS: [&str; 1] = ["--heartbeat-interval=20"];

pub(super) fn at(cluster: &Cluster, n: usize, words: &[&str]) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    cluster.etcdctl(&[&[endpoint.as_str()], words].concat(), "")
}

fn restart(cluster: &mut Cluster, n: usize, program: Program, is_wiped: bool) {
    cluster.stop(n);
    if is_wiped {
        cluster.wipe(n);
    }
    cluster.becomes(program);
    cluster.start_member_with(n, &FLAGS);
    cluster.wait_until_serving();
}

/// Each member leads in its turn, while each one is given leases and keys. Answers how many keys were added.
fn all_lead_and_write(cluster: &Cluster, stage: &str) -> usize {
    const ROUNDS: usize = 12;
    for leader in 0..3 {
        let status = at(cluster, leader, &["endpoint", "status"]);
        let id = status.split(", ").nth(1).expect(&status);
        let leads = wait_until(|| {
            at(cluster, cluster.leader(), &["move-leader", id]);
            cluster.leader() == leader
        });
        assert_eq!(leads, Ok(()), "m{} does not lead in stage {stage}", leader + 1);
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
    let mut cluster = Cluster::start(Program::Earlier, 3);
    for n in 0..3 {
        restart(&mut cluster, n, Program::Earlier, false);
    }
    let mut keys = all_lead_and_write(&cluster, "earlier");
    // A wiped member takes a state from the others: first today's program from earlier ones, then the other way.
    for (n, wiped) in [(0, Some(Program::Mettled)), (1, Some(Program::Earlier)), (2, None)] {
        restart(&mut cluster, n, Program::Mettled, false);
        keys += all_lead_and_write(&cluster, &n.to_string());
        all_agree(&cluster, keys);
        if let Some(program) = wiped {
            restart(&mut cluster, 2 * n, program, true);
            all_agree(&cluster, keys);
        }
    }
    // Both programs say these words, and each repair says one of them.
    let repairs = |n: usize| {
        let said = ["state taken from another member", "the state was damaged"];
        said.iter().map(|words| cluster.log(n).matches(words).count()).sum::<usize>()
    };
    assert_eq!([0, 1, 2].map(repairs), [1, 0, 1], "only the wiped members needed a repair");
}

/// Needs a program from before recycled segments.
#[test(needs(ETCDCTL, EARLIER_BUILD))]
fn a_cluster_is_downgraded_and_comes_back() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
    write_until_recycled(&cluster);
    cluster.stop(0);
    cluster.becomes(Program::Earlier);
    cluster.start_member(0);
    let refusal = cluster.last_words(0);
    assert!(refusal.contains("has format version 3"), "{refusal}");
    cluster.becomes(Program::Mettled);
    cluster.start_member(0);
    cluster.wait_until_serving();

    assert!(downgrade(&cluster, 0, "ENABLE").starts_with("200"));
    let mut keys = 0;
    for n in 0..3 {
        wait_for_version(&cluster, n, "3.6.0");
        restart(&mut cluster, n, Program::Earlier, false);
        keys += all_lead_and_write(&cluster, &n.to_string());
        all_agree(&cluster, keys);
    }
    // The first member learns the setting from a state that the earlier program sends.
    for n in 0..3 {
        restart(&mut cluster, n, Program::Mettled, n == 0);
        wait_for_version(&cluster, n, "3.6.0");
    }
    assert!(downgrade(&cluster, 0, "CANCEL").starts_with("200"));
    all_agree(&cluster, keys);
}
