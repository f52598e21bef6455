//! Tests the rules of `docs/design/recovery.md`, and carries out the remedies that a waiting member prints.

use super::cluster::{Binary, Cluster, EARLIER_BUILD, get, wait_until};
use super::copies::{QUICK, until};
use super::members::{change, join};
use super::mixed_versions::at;

const FORCE: &str = "--force-new-cluster";

fn logs(cluster: &Cluster, n: usize, text: &str) {
    assert_eq!(wait_until(|| cluster.log(n).contains(text)), Ok(()), "{}", cluster.log(n));
}

/// Starts the first member with the flags that it was founded with, which name only itself.
fn start_first(cluster: &mut Cluster, flags: &[&str]) {
    let alone = format!("--initial-cluster=m1={}", cluster.peer_url(0));
    cluster.start_member_with(0, &[&[alone.as_str()], flags].concat());
}

/// Grows a cluster from one member to `size`, and wipes the first. That takes a write alone, while the others are down.
fn diverged(size: usize) -> Cluster {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    for _ in 1..size {
        join(&mut cluster, &[]);
        cluster.wait_until_serving();
    }
    until(&cluster, 0, "put k theirs", "OK");
    (1..size).for_each(|n| until(&cluster, n, "get k", "theirs"));
    (0..size).for_each(|n| cluster.kill(n));
    cluster.wipe(0);
    start_first(&mut cluster, &[]);
    until(&cluster, 0, "put k own", "OK");
    cluster
}

fn in_conflict(size: usize) -> Cluster {
    let mut cluster = diverged(size);
    (1..size).for_each(|n| cluster.start_member(n));
    assert_conflict(&cluster);
    cluster
}

fn assert_conflict(cluster: &Cluster) {
    logs(cluster, 0, "waiting for an operator");
    until(cluster, 0, "get k --command-timeout=2s", "Error");
    let addr = cluster.client_addr(0);
    let health = get(addr, "/health");
    assert!(
        health.starts_with("HTTP/1.1 503") && health.contains("move this data directory away"),
        "{health}"
    );
    let metrics = cluster.metrics(0);
    assert!(metrics.contains("mettle_startup_waiting{reason=\"conflict\""), "{metrics}");
    assert!(!cluster.data_dir(0).join("set-aside").exists());
}

#[test(needs(ETCDCTL), slow)]
fn a_conflict_outlasts_its_peers_and_a_restart() {
    let mut cluster = in_conflict(3);
    (0..3).for_each(|n| cluster.kill(n));
    // The record decides, not the marker.
    std::fs::remove_file(cluster.data_dir(0).join("cluster.found")).unwrap();
    start_first(&mut cluster, &[]);
    assert_conflict(&cluster);

    cluster.kill(0);
    start_first(&mut cluster, &[FORCE]);
    until(&cluster, 0, "get k", "own");
}

#[test(needs(ETCDCTL), slow)]
fn a_conflict_ends_when_the_directory_is_moved_away() {
    let mut cluster = in_conflict(3);
    cluster.stop(0);
    std::fs::rename(cluster.data_dir(0), cluster.path("moved")).unwrap();
    start_first(&mut cluster, &[]);
    until(&cluster, 0, "get k", "theirs");
}

#[test(needs(ETCDCTL), slow)]
fn a_conflict_without_another_quorum_ends_when_a_peer_is_forced() {
    let mut cluster = in_conflict(2);
    (0..2).for_each(|n| cluster.stop(n));
    cluster.start_member_with(1, &[FORCE]);
    until(&cluster, 1, "get k", "theirs");
}

#[test(needs(ETCDCTL), slow)]
fn a_conflict_is_found_although_the_rejected_peer_already_waits() {
    let mut cluster = diverged(2);
    // On another port, the peer can dial the first member, which cannot ask it in return.
    cluster.start_member_with(1, &["--listen-peer-urls=http://127.0.0.1:0"]);
    logs(&cluster, 1, "so it cannot form a quorum");
    cluster.kill(1);
    cluster.start_member(1);
    assert_conflict(&cluster);
}

#[test(needs(ETCDCTL), slow)]
fn a_sole_voter_stops_if_its_learner_is_ahead() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    let learner = join(&mut cluster, &["--learner"]);
    until(&cluster, 0, "put k old", "OK");
    cluster.stop(0);
    let (dir, copy) = (cluster.data_dir(0), cluster.path("copy"));
    assert!(
        std::process::Command::new("cp").arg("-a").arg(&dir).arg(&copy).status().unwrap().success()
    );
    cluster.start_member(0);
    until(&cluster, 0, "put k new", "OK");
    until(&cluster, learner, "get k --consistency=s", "new");
    cluster.kill(0);
    cluster.kill(learner);
    cluster.wipe(0);
    std::fs::rename(copy, &dir).unwrap();
    // As after a rollback of the whole volume, the member cannot notice the copy.
    let _ = std::fs::remove_file(dir.join("wal/birth"));
    // The learner returns only after the old copy has won an election.
    cluster.start_member(0);
    until(&cluster, 0, "get k", "old");
    cluster.start_member(learner);
    assert_conflict(&cluster);
}

#[test(needs(ETCDCTL), slow)]
fn a_member_with_writes_ignores_another_cluster_id() {
    let [own, other] = ["own", "other"].map(|value| {
        let cluster = Cluster::start(Binary::Mettled, 1);
        until(&cluster, 0, &format!("put k {value}"), "OK");
        cluster
    });
    change(&other, &["add", "typo", "--learner", &format!("peer-urls={}", own.peer_url(0))]);
    logs(&own, 0, "ignoring a member of another cluster");
    assert_eq!(at(&own, 0, &["get", "k"]), "k\nown\n");
}

#[test(needs(ETCDCTL))]
fn a_force_is_refused_beside_a_leader() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..3).for_each(|n| cluster.start_member_with(n, &QUICK));
    until(&cluster, 0, "put k v", "OK");
    until(&cluster, 1, "get k", "v");
    (0..3).for_each(|n| cluster.kill(n));
    cluster.start_member_with(0, &[FORCE]);
    until(&cluster, 0, "put k forced", "OK");
    cluster.start_member_with(1, &[FORCE]);
    let log = cluster.wait_for_exit(1);
    assert!(log.contains("there would be two clusters"), "{log}");
}

#[test(needs(ETCDCTL), slow)]
fn a_force_that_would_have_lost_a_write_does_not_apply_later() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    cluster.stop(0);
    cluster.start_member_with(0, &[FORCE]);
    assert!(cluster.wait_for_exit(0).contains("is ignored from now on"));
    until(&cluster, 1, "put k later", "OK");
    (1..3).for_each(|n| cluster.kill(n));
    cluster.start_member_with(0, &[FORCE]);
    logs(&cluster, 0, "ignoring --force-new-cluster");
    (1..3).for_each(|n| cluster.start_member(n));
    until(&cluster, 0, "get k", "later");
}

#[test(needs(ETCDCTL), slow)]
fn a_message_names_the_directories_that_its_remedy_moves() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..2).for_each(|n| cluster.start_member(n));
    let wal_dir = cluster.path("wal-of-m3");
    cluster.start_member_with(2, &["--wal-dir", &wal_dir]);
    until(&cluster, 2, "put k v", "OK");
    cluster.stop(2);
    cluster.wipe(2);
    std::fs::create_dir(cluster.data_dir(2)).unwrap();
    cluster.start_member_with(2, &["--wal-dir", &wal_dir, FORCE]);
    let log = cluster.wait_for_exit(2);
    let paths =
        format!("directory is {}, and its --wal-dir is {wal_dir}", cluster.data_dir(2).display());
    assert!(log.contains(&paths), "{log}");
}

#[test(needs(ETCDCTL), slow)]
fn a_forked_member_keeps_its_history_by_a_force() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let backup = cluster.path("backup.db");
    cluster.etcdctl(&["snapshot", "save", &backup], "");
    until(&cluster, 0, "put k later", "OK");
    (0..3).for_each(|n| cluster.stop(n));
    for n in 1..3 {
        cluster.wipe(n);
        cluster.restore_member(n, Binary::Mettled, &backup, &[]);
        cluster.start_member(n);
    }
    cluster.wait_until_serving();
    cluster.start_member(0);
    logs(&cluster, 0, "To keep this member's history: stop all members");
    (0..3).for_each(|n| cluster.stop(n));
    cluster.start_member_with(0, &[FORCE]);
    until(&cluster, 0, "get k", "later");
}

#[test(needs(ETCDCTL), slow)]
fn a_rejoin_sets_a_damaged_wal_aside() {
    const SEGMENT: &str = "wal/0000000000000001.wal";
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..3).for_each(|n| cluster.start_member_with(n, &QUICK));
    (0..10).for_each(|key| until(&cluster, 0, &format!("put k{key} v"), "OK"));
    cluster.kill(0);
    cluster.damage(0, SEGMENT);
    let damaged = std::fs::read(cluster.data_dir(0).join(SEGMENT)).unwrap();
    cluster.start_member_with(0, &QUICK);
    until(&cluster, 0, "get k9", "v");
    assert!(
        std::fs::read(cluster.data_dir(0).join("set-aside/1").join(SEGMENT)).unwrap() == damaged
    );
}

#[test(needs(ETCDCTL))]
fn an_existing_member_never_founds_a_cluster() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    cluster.stop(0);
    let dir = cluster.data_dir(0);
    std::fs::remove_dir_all(dir.join("wal")).unwrap();
    // Each round leaves the member with less evidence of its past.
    for file in ["state.redb", "members"] {
        std::fs::remove_file(dir.join(file)).unwrap();
        cluster.start_member_with(0, &["--initial-cluster-state=existing"]);
        let log = cluster.wait_for_exit(0);
        assert!(log.lines().last().unwrap().contains("WAL was lost"), "without {file}: {log}");
    }
    std::fs::remove_file(dir.join("identity")).unwrap();
    cluster.start_member_with(0, &["--initial-cluster-state=existing"]);
    logs(&cluster, 0, "existing never creates a cluster");
}

#[test(needs(ETCDCTL), slow)]
fn a_member_without_a_member_list_starts_with_its_original_flags() {
    let mut cluster = Cluster::start(Binary::Mettled, 2);
    until(&cluster, 0, "put k v", "OK");
    (0..2).for_each(|n| cluster.stop(n));
    for file in ["identity", "members"] {
        std::fs::remove_file(cluster.data_dir(0).join(file)).unwrap();
    }
    cluster.start_member_with(0, &["--initial-cluster-token=typo"]);
    logs(&cluster, 0, "the stored ids do not match the flags");
    cluster.stop(0);
    (0..2).for_each(|n| cluster.start_member(n));
    until(&cluster, 0, "get k", "v");
}

/// The earlier release finishes a repair that the record still demands. A second one would need the peers.
#[test(needs(ETCDCTL, EARLIER_BUILD))]
fn the_identity_record_yields_to_a_release_that_ran_since() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    until(&cluster, 0, "put k v", "OK");
    (0..3).for_each(|n| cluster.stop(n));
    std::fs::write(cluster.data_dir(0).join("log.lost"), "").unwrap();
    cluster.start_member(0);
    logs(&cluster, 0, "the data directory is an older copy");
    cluster.kill(0);

    cluster.set_binary(Binary::Earlier);
    (0..3).for_each(|n| cluster.start_member(n));
    until(&cluster, 0, "put k rolled-back", "OK");
    (0..3).for_each(|n| cluster.stop(n));

    cluster.set_binary(Binary::Mettled);
    (0..2).for_each(|n| cluster.start_member(n));
    until(&cluster, 0, "get k", "rolled-back");
}
