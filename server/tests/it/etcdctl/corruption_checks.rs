//! Tests the corruption checks and the repairs that follow. In most tests, one member has a state file from a different
//! snapshot than the others. Its checksums are valid and no client writes, so only a check can find the difference.

use std::path::Path;

use super::cluster::{Binary, Cluster, wait_until};

/// Restores member `n` from a snapshot in which key `k` has `value` at revision 2.
fn restore(cluster: &Cluster, n: usize, value: &str) {
    let file = cluster.path(&format!("{value}.db"));
    if !Path::new(&file).exists() {
        let source = Cluster::start(Binary::Mettled, 1);
        assert_eq!(source.etcdctl(&["put", "k", value], ""), "OK\n");
        source.etcdctl(&["snapshot", "save", &file], "");
    }
    cluster.restore_member(n, Binary::Mettled, &file, &["--reuse-revisions"]);
}

/// Starts members with identical logs. The last member's state file has `k` set to "wrong" instead of "right".
fn with_a_wrong_state(size: usize, flags: &[&str]) -> Cluster {
    let (mut cluster, last) = (Cluster::start_some(Binary::Mettled, size, 0), size - 1);
    let (state, wrong) = (cluster.data_dir(last).join("state.redb"), cluster.path("wrong.state"));
    restore(&cluster, last, "wrong");
    std::fs::rename(&state, &wrong).unwrap();
    cluster.wipe(last);
    for n in 0..size {
        restore(&cluster, n, "right");
        cluster.start_member(n);
    }
    cluster.wait_until_serving();
    (0..size).for_each(|n| cluster.kill(n));
    std::fs::rename(&wrong, &state).unwrap();
    (0..size).for_each(|n| cluster.start_member_with(n, flags));
    cluster
}

fn has(cluster: &Cluster, n: usize, value: &str) -> Result<(), ()> {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    let get = [&endpoint, "get", "k", "--print-value-only"];
    wait_until(|| cluster.etcdctl(&get, "").trim_end() == value)
}

#[test(needs(ETCDCTL), slow)]
fn a_divergent_member_is_repaired_by_the_initial_or_periodic_check() {
    for flag in ["--experimental-initial-corrupt-check", "--experimental-corrupt-check-time=1s"] {
        let cluster = with_a_wrong_state(3, &[flag]);
        assert_eq!(has(&cluster, 2, "right"), Ok(()), "{flag}: {}", cluster.log(2));
        assert_eq!(cluster.etcdctl(&["alarm", "list"], ""), "");
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_divergent_member_is_repaired_after_a_compaction() {
    let flags = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms"];
    let cluster = with_a_wrong_state(3, &flags);
    has(&cluster, 2, "wrong")
        .expect("the wrong value must remain until a compaction triggers the check");
    wait_until(|| cluster.etcdctl(&["compact", "2"], "").contains("compacted")).unwrap();
    assert_eq!(has(&cluster, 2, "right"), Ok(()), "{}", cluster.log(2));
    assert!(
        cluster.data_dir(2).join("set-aside").exists(),
        "the divergent state file must be kept"
    );
}

#[test(needs(ETCDCTL), slow)]
fn the_alarm_is_raised_when_no_quorum_agrees() {
    let cluster = with_a_wrong_state(2, &["--initial-corrupt-check"]);
    let is_raised = || cluster.etcdctl(&["alarm", "list"], "").contains("alarm:CORRUPT");
    assert_eq!(wait_until(is_raised), Ok(()), "{}", cluster.log(0));
    let refused = cluster.etcdctl(&["put", "k", "new"], "");
    assert!(refused.contains("etcdserver: corrupt cluster"), "{refused}");
}

#[test(needs(ETCDCTL))]
fn a_member_from_another_snapshot_is_refused_and_keeps_its_data() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    for (n, value) in ["right", "right", "other"].into_iter().enumerate() {
        restore(&cluster, n, value);
        cluster.start_member_with(n, &["--found-with-quorum"]);
    }
    assert_eq!(has(&cluster, 0, "right"), Ok(()), "{}", cluster.log(0));
    // The member may log either the error from its peers or its own message about the divergence.
    let reports = ["another history", "has diverged"];
    let is_refused = || reports.iter().any(|report| cluster.log(2).contains(*report));
    assert_eq!(wait_until(is_refused), Ok(()), "{}", cluster.log(2));
    (0..3).for_each(|n| cluster.kill(n));
    cluster.start_member_with(2, &["--force-new-cluster"]);
    assert_eq!(has(&cluster, 2, "other"), Ok(()), "{}", cluster.log(2));
}

#[test(needs(ETCDCTL))]
fn a_state_that_is_intact_on_a_second_check_is_kept() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    // After a restore, the WAL cannot rebuild the state.
    restore(&cluster, 0, "right");
    let marker = cluster.data_dir(0).join("state.lost");
    std::fs::write(&marker, "").unwrap();
    cluster.start_member(0);
    assert_eq!(has(&cluster, 0, "right"), Ok(()), "{}", cluster.log(0));
    let is_logged = || cluster.log(0).contains("intact on a second check");
    assert_eq!(wait_until(is_logged), Ok(()), "{}", cluster.log(0));
    assert!(!marker.exists());
}

#[test(needs(ETCDCTL))]
fn a_repair_waits_once_16_directories_are_set_aside() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    let dir = cluster.data_dir(0);
    for number in 1..16 {
        std::fs::create_dir_all(dir.join(format!("set-aside/{number}"))).unwrap();
    }
    let repair = |cluster: &mut Cluster| {
        cluster.stop(0);
        std::fs::write(dir.join("state.differs"), "").unwrap();
        cluster.start_member(0);
    };
    repair(&mut cluster);
    cluster.wait_until_serving();
    assert!(dir.join("set-aside/16/state.redb").exists());
    repair(&mut cluster);
    let is_logged = || cluster.log(0).contains("set-aside/ is full");
    assert_eq!(wait_until(is_logged), Ok(()), "{}", cluster.log(0));
    assert!(dir.join("state.redb").exists(), "the state file must be kept");
    std::fs::rename(dir.join("set-aside"), cluster.path("moved")).unwrap();
    cluster.wait_until_serving();
}
