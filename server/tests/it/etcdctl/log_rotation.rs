//! Tests `--enable-log-rotation` and each key of `--log-rotation-config-json`.

use std::fs::{self, File};

use chrono::{TimeDelta, Utc};
use flate2::read::GzDecoder;

use super::cluster::{Binary, Cluster, wait_until};

/// The size of a log that has room for its member's first line, but not for all that it logs at startup.
const NEARLY_FULL: usize = (1 << 20) - 450;

fn backup(days_ago: i64) -> String {
    (Utc::now() - TimeDelta::days(days_ago)).format("m-%Y-%m-%dT%H-%M-%S%.3f.log").to_string()
}

/// Starts a member whose log directory has a nearly full log and the files `others`.
fn start(json: &str, others: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    fs::create_dir(cluster.path("logs")).unwrap();
    fs::write(cluster.path("logs/m.log"), "\n".repeat(NEARLY_FULL)).unwrap();
    for name in others {
        fs::write(cluster.path(&format!("logs/{name}")), name).unwrap();
    }
    let outputs = format!("--log-outputs=stderr,{}", cluster.path("logs/m.log"));
    cluster.start_member_with(
        0,
        &[&outputs, "--enable-log-rotation", "--log-rotation-config-json", json],
    );
    cluster
}

/// Waits until the sorted names in the log directory satisfy `is_done`, and returns them.
fn wait_for_files(cluster: &Cluster, is_done: impl Fn(&[String]) -> bool) -> Vec<String> {
    let mut names = Vec::new();
    let waited = wait_until(|| {
        let entries = fs::read_dir(cluster.path("logs")).unwrap();
        names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        is_done(&names)
    });
    assert_eq!(waited, Ok(()), "{names:?}");
    names
}

#[test]
fn rotation_loses_no_line_and_removes_only_its_expired_backups() {
    let (expired, recent) = (backup(4), backup(2));
    let foreign = format!("{expired}.saved");
    let mut cluster =
        start(r#"{"MaxSize": 1, "maxage": 3, "size": 1}"#, &[&expired, &recent, &foreign]);
    let names = wait_for_files(&cluster, |names| names.len() == 4 && !names.contains(&expired));
    assert_eq!(names[..2], [foreign, recent]);
    wait_until(|| cluster.log(0).contains(r#""role":"#)).unwrap();
    cluster.stop(0);
    let [old, new] =
        [2, 3].map(|n| fs::read_to_string(cluster.path(&format!("logs/{}", names[n]))).unwrap());
    assert!(old.len() <= 1 << 20 && old.ends_with('\n'));
    assert_eq!([&old[NEARLY_FULL..], &new].concat(), cluster.log(0));
    assert!(cluster.log(0).contains(r#"ignoring the key \"size\""#));
}

#[test]
fn the_newest_backups_are_kept_and_compressed() {
    let (surplus, kept) = (backup(9), backup(8));
    let interrupted = format!("{kept}.gz");
    let json = r#"{"maxsize": 1, "maxbackups": 2, "compress": true, "localtime": true}"#;
    let cluster = start(json, &[&surplus, &kept, &interrupted]);
    let names = wait_for_files(&cluster, |names| {
        names.len() == 3 && names[0] == interrupted && names[1].contains(".log.gz")
    });
    let [older, newer] = [0, 1].map(|n| {
        let file = File::open(cluster.path(&format!("logs/{}", names[n]))).unwrap();
        std::io::read_to_string(GzDecoder::new(file)).unwrap()
    });
    assert_eq!(older, kept);
    assert!(newer.len() >= NEARLY_FULL);
}

#[test]
fn invalid_settings_prevent_startup() {
    for (json, cause) in [
        ("{", "improperly formatted"),
        (r#"{"maxsize": -1}"#, "maxsize must be"),
        (r#"{"maxage": "1"}"#, "maxage must be an integer"),
        (r#"{"compress": 1}"#, "compress must be true or false"),
    ] {
        let log = start(json, &[]).wait_for_exit(0);
        assert!(log.contains(cause), "{log}");
    }
}

#[test]
fn rotation_without_a_file_logs_a_warning() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, &["--enable-log-rotation"]);
    wait_until(|| cluster.log(0).contains(r#""msg":"starting""#)).unwrap();
    assert!(cluster.log(0).contains("names no regular file"));
}
