//! Tests the defaults that keep a mistake in a restore, a copy or an address from losing or leaking data.

use std::process::Command;

use super::cluster::{Binary, Cluster, wait_until};
use super::copies::{QUICK, until};

#[test(needs(ETCDCTL))]
fn a_restore_gives_no_revision_a_second_meaning() {
    let old = Cluster::start(Binary::Mettled, 1);
    let file = old.path("backup.db");
    until(&old, 0, "put k first", "OK");
    old.etcdctl(&["snapshot", "save", &file], "");
    until(&old, 0, "put k second", "OK");

    let new = Cluster::restore(Binary::Mettled, 1, &file);
    until(&new, 0, "put k third", "OK");
    assert!(new.etcdctl(&["txn"], "mod(\"k\") = \"3\"\n\nput k swapped\n\n\n").contains("FAILURE"));
    until(&new, 0, "get k --rev=2", "first");
    until(&new, 0, "get k --rev=3", "compacted");
    // Only the watcher that has seen the discarded revision is cancelled.
    assert_eq!(new.watch(&["watch", "k", "rev=3"], 3), "PUT\nk\nthird\n");
    assert!(new.watch(&["watch", "k", "rev=4"], 1).contains("compacted"));
}

#[test(needs(ETCDCTL))]
fn the_restore_of_an_empty_store_skips_revisions_too() {
    let old = Cluster::start(Binary::Mettled, 1);
    let file = old.path("backup.db");
    old.etcdctl(&["snapshot", "save", &file], "");

    let new = Cluster::restore(Binary::Mettled, 1, &file);
    until(&new, 0, "put k new", "OK");
    until(&new, 0, "get k --rev=2", "compacted");
}

#[test(needs(ETCDCTL))]
fn the_only_voter_refuses_a_copy_of_its_directory_until_it_is_forced() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    until(&cluster, 0, "put k old", "OK");
    cluster.stop(0);
    let (dir, copy) = (cluster.data_dir(0), cluster.path("copy"));
    assert!(Command::new("cp").arg("-a").arg(&dir).arg(&copy).status().unwrap().success());
    cluster.wipe(0);
    std::fs::rename(copy, &dir).unwrap();
    dir.metadata().unwrap().created().expect("the test needs a file system with creation times");
    cluster.start_member(0);
    assert!(cluster.wait_for_exit(0).contains("the data directory is a copy"));
    cluster.start_member_with(0, &["--force-new-cluster"]);
    until(&cluster, 0, "get k", "old");
    cluster.stop(0);
    cluster.start_member(0);
    until(&cluster, 0, "get k", "old");
}

#[test(needs(ETCDCTL))]
fn the_only_voter_refuses_rot_in_its_last_write() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    until(&cluster, 0, "put k acknowledged", "OK");
    cluster.kill(0);
    let path = cluster.path("m1/wal/0000000000000001.wal");
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(12).position(|it| it == b"acknowledged").unwrap();
    bytes[at] ^= 1;
    // A later batch would prove the damage by itself.
    bytes.truncate(at.next_multiple_of(4096));
    std::fs::write(path, bytes).unwrap();
    cluster.start_member(0);
    assert!(cluster.wait_for_exit(0).contains("although all of it was written"));
}

#[test(needs(ETCDCTL))]
fn a_scratch_server_at_a_members_address_does_not_join() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    (0..3).for_each(|n| cluster.start_member_with(n, &QUICK));
    until(&cluster, 2, "put k secret", "OK");
    cluster.kill(2);
    let url = cluster.peer_url(2);
    let mut scratch = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .args(["--name=scratch", "--data-dir", &cluster.path("scratch")])
        .args(["--listen-client-urls", &format!("http://{}", cluster.client_addr(2))])
        .args(["--listen-peer-urls", &url, "--initial-advertise-peer-urls", &url])
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let has_exited = wait_until(|| scratch.try_wait().unwrap().is_some());
    let _ = scratch.kill();
    let log = String::from_utf8(scratch.wait_with_output().unwrap().stderr).unwrap();
    assert!(has_exited.is_ok() && log.contains("a member with another name"), "{log}");
}
