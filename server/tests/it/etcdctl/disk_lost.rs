//! Tests that a member that lost some or all of its data recovers it from its peers, and does not take part in a
//! quorum before that.

use super::cluster::{Binary, Cluster, wait_until};
use super::members::join;

fn get(cluster: &Cluster, n: usize) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    cluster.etcdctl(&["--command-timeout=3s", &endpoint, "get", "k", "--print-value-only"], "")
}

/// Asserts that the current process of member `n` reports exactly one repair in its metrics, and has logged it.
fn assert_repaired(cluster: &Cluster, n: usize, what: &str, by: &str) {
    let page = cluster.metrics(n);
    let value = |name: &str| {
        let sample = format!("mettle_{name}{{what=\"{what}\",by=\"{by}\"}} ");
        page.lines().find_map(|line| line.strip_prefix(sample.as_str())).expect(&page)
    };
    assert_eq!([value("damage_found_total"), value("damage_mended_total")], ["1", "1"], "{page}");
    let seconds = |name: &str| value(name).parse::<f64>().unwrap();
    let took = seconds("last_repair_duration_seconds");
    assert!(took > 0.0 && took < 60.0, "implausible repair duration: {took} s");
    assert!(seconds("last_repair_timestamp_seconds") > 1e9, "{page}");
    let fragments = [
        "storage repair completed".to_owned(),
        format!("\"what\":\"{what}\""),
        format!("\"by\":\"{by}\""),
    ];
    let is_repair_line =
        |line: &str| fragments.iter().all(|fragment| line.contains(fragment.as_str()));
    let logged = wait_until(|| cluster.log(n).lines().any(is_repair_line));
    assert_eq!(logged, Ok(()), "{}", cluster.log(n));
}

/// Wipes the second member, which holds a write that the third has missed. `replace` populates the new directory.
fn keeps_the_acknowledged_write(cluster: &mut Cluster, replace: impl FnOnce(&Cluster)) {
    cluster.etcdctl(&["put", "k", "old"], "");
    cluster.kill(2);
    assert_eq!(cluster.etcdctl(&["put", "k", "acknowledged"], ""), "OK\n");
    cluster.kill(0);
    cluster.kill(1);
    cluster.wipe(1);
    replace(cluster);
    cluster.start_member(2);
    cluster.start_member(1);
    assert!(
        get(cluster, 2).starts_with("Error:"),
        "the wiped member must not count towards a quorum"
    );
    cluster.start_member(0);
    cluster.wait_until_serving();
    for n in 0..3 {
        assert_eq!(get(cluster, n), "acknowledged\n");
    }
    assert_repaired(cluster, 1, "log", "peer");
}

#[test(needs(ETCDCTL), slow)]
fn a_restored_member_rejoins_after_a_wipe_or_a_second_restore() {
    let before = Cluster::start(Binary::Mettled, 1);
    let file = before.path("backup.db");
    before.etcdctl(&["snapshot", "save", &file], "");
    let restored = || Cluster::restore(Binary::Mettled, 3, &file);
    keeps_the_acknowledged_write(&mut restored(), |_| ());
    keeps_the_acknowledged_write(&mut restored(), |cluster| {
        cluster.restore_member(1, Binary::Mettled, &file, &[]);
    });
}

#[test(needs(ETCDCTL), slow)]
fn a_wiped_member_rejoins_without_losing_an_acknowledged_write() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    keeps_the_acknowledged_write(&mut cluster, |_| ());
    let unharmed = "mettle_damage_found_total{what=\"log\",by=\"peer\"} 0";
    assert!(cluster.metrics(0).contains(unharmed));
    // The first member's WAL starts at index 1, so it can rebuild its state. The second member needs a peer's snapshot.
    for (n, file, by) in [(0, "m1/state.redb", "log"), (1, "m2/state.redb", "peer")] {
        cluster.kill(n);
        std::fs::write(cluster.path(file), vec![0; 73_728]).unwrap();
        cluster.start_member(n);
        cluster.wait_until_serving();
        assert_eq!(get(&cluster, n), "acknowledged\n");
        assert_repaired(&cluster, n, "state", by);
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_member_recovers_from_a_corrupt_wal_or_state_file() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    for (n, file) in ["state.redb", "wal/0000000000000001.wal"].into_iter().enumerate() {
        for key in 0..20 {
            assert_eq!(cluster.etcdctl(&["put", &format!("k{key}"), "whole"], ""), "OK\n");
        }
        assert_eq!(cluster.etcdctl(&["put", "k", file], ""), "OK\n");
        cluster.kill(n);
        cluster.damage(n, file);
        cluster.start_member(n);
        cluster.wait_until_serving();
        assert_eq!(get(&cluster, n), format!("{file}\n"));
    }
}

#[test(needs(ETCDCTL), slow)]
fn an_initial_member_recovers_from_members_that_joined_later() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    for _ in 0..2 {
        join(&mut cluster, &[]);
        cluster.wait_until_serving();
    }
    for file in ["wal/0000000000000001.wal", "state.redb"] {
        assert_eq!(cluster.etcdctl(&["put", "k", file], ""), "OK\n");
        cluster.kill(0);
        cluster.damage(0, file);
        cluster.start_member(0);
        cluster.wait_until_serving();
        assert_eq!(get(&cluster, 0), format!("{file}\n"));
    }
}

#[test(needs(ETCDCTL))]
fn a_member_that_comes_late_joins_the_cluster_it_was_declared_in() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..2).for_each(|n| cluster.start_member_with(n, &["--found-with-quorum"]));
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    cluster.start_member(2);
    cluster.wait_until_serving();
    assert_eq!(get(&cluster, 2), "early\n");
}

#[test(needs(ETCDCTL))]
fn a_separate_wal_dir_cannot_be_changed_by_the_flag_alone() {
    let temp_dir = crate::boot::temp_dir("log-elsewhere");
    let (own, other) = (temp_dir.join("own"), temp_dir.join("other"));
    let [own_flag, other_flag] = [&own, &other].map(|dir| format!("--wal-dir={}", dir.display()));
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    cluster.kill(0);
    cluster.wipe(0);
    cluster.start_member_with(0, &[&own_flag]);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "there"], ""), "OK\n");
    assert!(own.join("0000000000000001.wal").is_file());
    cluster.kill(0);
    cluster.start_member_with(0, &[&other_flag]);
    let last = cluster.wait_for_exit(0);
    assert!(last.contains("this member's WAL is in"), "{last}");
    cluster.start_member_with(0, &[&own_flag]);
    cluster.wait_until_serving();
    assert_eq!(get(&cluster, 0), "there\n");
}
