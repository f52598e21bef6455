//! A member that lost its disk, or a part of it, never comes back as though it remembered, and gets back what
//! it lost from the others.

use super::cluster::{Cluster, Program, wait_until};
use super::members::join;

fn get(cluster: &Cluster, n: usize) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    cluster.etcdctl(&["--command-timeout=3s", &endpoint, "get", "k", "--print-value-only"], "")
}

/// Asserts that the process of a member tells of one repair, in its metrics and in its log.
fn assert_mended(cluster: &Cluster, n: usize, what: &str, by: &str) {
    let page = cluster.metrics(n);
    let value = |name: &str| {
        let sample = format!("mettle_{name}{{what=\"{what}\",by=\"{by}\"}} ");
        page.lines().find_map(|line| line.strip_prefix(sample.as_str())).expect(&page)
    };
    assert_eq!([value("damage_found_total"), value("damage_mended_total")], ["1", "1"], "{page}");
    let seconds = |name: &str| value(name).parse::<f64>().unwrap();
    let took = seconds("last_repair_duration_seconds");
    assert!(took > 0.0 && took < 60.0, "{took} s");
    assert!(seconds("last_repair_timestamp_seconds") > 1e9, "{page}");
    let words = [
        "the member is whole again".to_owned(),
        format!("\"what\":\"{what}\""),
        format!("\"by\":\"{by}\""),
    ];
    let says_it = |line: &str| words.iter().all(|word| line.contains(word.as_str()));
    let said = wait_until(|| cluster.log(n).lines().any(says_it));
    assert_eq!(said, Ok(()), "{}", cluster.log(n));
}

/// The second member loses its disk, and with it a write that the third has missed. `replace` fills the new disk.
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
    assert!(get(cluster, 2).starts_with("Error:"), "one of three is no quorum");
    cluster.start_member(0);
    cluster.wait_until_serving();
    for n in 0..3 {
        assert_eq!(get(cluster, n), "acknowledged\n");
    }
    assert_mended(cluster, 1, "log", "peer");
}

#[test(needs(ETCDCTL), slow)]
fn a_restored_member_that_is_wiped_or_restored_again_is_taken_in_anew() {
    let before = Cluster::start(Program::Mettled, 1);
    let file = before.path("backup.db");
    before.etcdctl(&["snapshot", "save", &file], "");
    let restored = || Cluster::restore(Program::Mettled, 3, &file);
    keeps_the_acknowledged_write(&mut restored(), |_| ());
    keeps_the_acknowledged_write(&mut restored(), |cluster| {
        cluster.restore_member(1, Program::Mettled, &file, &[]);
    });
}

#[test(needs(ETCDCTL))]
fn a_wiped_member_is_taken_in_anew_and_the_acknowledged_write_stays() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
    keeps_the_acknowledged_write(&mut cluster, |_| ());
    let unharmed = "mettle_damage_found_total{what=\"log\",by=\"peer\"} 0";
    assert!(cluster.metrics(0).contains(unharmed));
    // The first member's log begins at the first entry, and the new log of the second does not.
    for (n, file, by) in [(0, "m1/state.redb", "log"), (1, "m2/state.redb", "peer")] {
        cluster.kill(n);
        std::fs::write(cluster.path(file), vec![0; 73_728]).unwrap();
        cluster.start_member(n);
        cluster.wait_until_serving();
        assert_eq!(get(&cluster, n), "acknowledged\n");
        assert_mended(&cluster, n, "state", by);
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_member_gets_back_a_log_or_a_state_that_is_damaged() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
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
fn a_founder_gets_back_its_log_and_its_state_from_members_that_came_later() {
    let mut cluster = Cluster::start(Program::Mettled, 1);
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
    let mut cluster = Cluster::start_some(Program::Mettled, 3, 2);
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    cluster.start_member(2);
    cluster.wait_until_serving();
    assert_eq!(get(&cluster, 2), "early\n");
}

#[test(needs(ETCDCTL))]
fn a_log_on_a_disk_of_its_own_stays_there() {
    let folder = crate::boot::folder("log-elsewhere");
    let (own, other) = (folder.join("own"), folder.join("other"));
    let [own_flag, other_flag] = [&own, &other].map(|dir| format!("--wal-dir={}", dir.display()));
    let mut cluster = Cluster::start(Program::Mettled, 1);
    cluster.kill(0);
    cluster.wipe(0);
    cluster.start_member_with(0, &[&own_flag]);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "there"], ""), "OK\n");
    assert!(own.join("0000000000000001.wal").is_file());
    cluster.kill(0);
    cluster.start_member_with(0, &[&other_flag]);
    let last = cluster.last_words(0);
    assert!(last.contains("the log of this member lies in"), "{last}");
    cluster.start_member_with(0, &[&own_flag]);
    cluster.wait_until_serving();
    assert_eq!(get(&cluster, 0), "there\n");
}
