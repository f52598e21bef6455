//! Tests `snapshot save --salvage` on corrupt data directories.

use std::fs;

use super::cluster::{Binary, Cluster, mettled};

const SEGMENT: &str = "m1/wal/0000000000000001.wal";
const STATE: &str = "m1/state.redb";

/// Returns a stopped single-member cluster at revision 5.
fn stopped() -> Cluster {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    for (key, value) in
        [("a", "first-of-a"), ("a", "second"), ("middle-key", "m"), ("z", "last-of-z")]
    {
        assert_eq!(cluster.etcdctl(&["put", key, value], ""), "OK\n");
    }
    cluster.stop(0);
    cluster
}

/// Returns the offset of every occurrence of `text` in `bytes`.
fn offsets(bytes: &[u8], text: &str) -> Vec<usize> {
    let found: Vec<usize> =
        (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())).collect();
    assert!(!found.is_empty(), "{text} is not in the file");
    found
}

/// Flips one bit in every occurrence of `text` in `file`.
fn damage(cluster: &Cluster, file: &str, text: &str) {
    let mut bytes = fs::read(cluster.path(file)).unwrap();
    for at in offsets(&bytes, text) {
        bytes[at] ^= 1;
    }
    fs::write(cluster.path(file), bytes).unwrap();
}

/// Salvages the directory, checks that it is unchanged, and returns the report.
fn salvage(cluster: &Cluster) -> String {
    let contents = || [STATE, SEGMENT].map(|file| fs::read(cluster.path(file)).ok());
    let (before, file) = (contents(), cluster.path("out.db"));
    let output =
        mettled(&["snapshot", "save", "--salvage", &file, "--data-dir", &cluster.path("m1")]);
    assert!(output.starts_with(&format!("saved {file} at revision 5,")), "{output}");
    assert!(contents().eq(&before), "salvage changed the directory");
    output
}

/// Restores the salvaged file, checks its revision, and returns all keys and values.
fn restored(cluster: &Cluster) -> String {
    let (binary, file) = (Binary::Mettled, cluster.path("out.db"));
    let restored = Cluster::restored_by(binary, binary, 1, &file, &["--reuse-revisions"]);
    let header = restored.etcdctl(&["get", "a", "-w", "json"], "");
    assert!(header.contains("\"revision\":5"), "{header}");
    restored.etcdctl(&["get", "", "--prefix"], "").replace('\n', " ")
}

#[test(needs(ETCDCTL))]
fn damaged_records_are_left_out_and_named() {
    let cluster = stopped();
    fs::remove_dir_all(cluster.path("m1/wal")).unwrap();
    damage(&cluster, STATE, "first-of-a");
    damage(&cluster, STATE, "last-of-z");
    let output = salvage(&cluster);
    assert!(
        output.contains("\"a\" is damaged at revision 2: its current value is not"),
        "{output}"
    );
    assert!(
        output.contains("\"z\" is damaged at revision 5: its current value is lost"),
        "{output}"
    );
    assert_eq!(restored(&cluster), "a second middle-key m ");
}

#[test(needs(ETCDCTL), slow)]
fn records_are_salvaged_past_a_damaged_outline() {
    let cluster = stopped();
    fs::remove_dir_all(cluster.path("m1/wal")).unwrap();
    damage(&cluster, STATE, "middle-key");
    let output = salvage(&cluster);
    assert!(output.contains("unknown keys in revisions 4 to 4"), "{output}");
    assert_eq!(restored(&cluster), "a second z last-of-z ");
}

#[test(needs(ETCDCTL), slow)]
fn a_state_is_salvaged_beside_a_damaged_log_and_a_repair_marker() {
    let cluster = stopped();
    damage(&cluster, SEGMENT, "first-of-a");
    fs::write(cluster.path("m1/log.lost"), "").unwrap();
    let plain =
        mettled(&["snapshot", "save", &cluster.path("out.db"), "--data-dir", &cluster.path("m1")]);
    assert!(plain.contains("--salvage"), "{plain}");
    let output = salvage(&cluster);
    assert!(output.contains("the WAL is corrupt"), "{output}");
    assert_eq!(restored(&cluster), "a second middle-key m z last-of-z ");
}

#[test(needs(ETCDCTL), slow)]
fn entries_after_damage_in_the_log_continue_an_older_state() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    for value in ["applied-early", "2", "3"] {
        cluster.etcdctl(&["put", "a", value], "");
    }
    cluster.stop(0);
    let older = fs::read(cluster.path(STATE)).unwrap();
    cluster.start_member(0);
    cluster.wait_until_serving();
    cluster.etcdctl(&["put", "a", "only-in-the-log"], "");
    cluster.kill(0);
    fs::write(cluster.path(STATE), older).unwrap();
    damage(&cluster, SEGMENT, "applied-early");
    salvage(&cluster);
    assert_eq!(restored(&cluster), "a only-in-the-log ");
}

#[test(needs(ETCDCTL), slow)]
fn a_missing_state_is_rebuilt_from_the_log() {
    let cluster = stopped();
    fs::remove_file(cluster.path(STATE)).unwrap();
    let output = salvage(&cluster);
    assert!(output.contains("rebuilt from the log"), "{output}");
    assert_eq!(restored(&cluster), "a second middle-key m z last-of-z ");
}
