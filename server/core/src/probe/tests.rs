//! Checks that every name in `NAMES` is used by a `probe!` in the source, and that `covered.txt` is true.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use super::*;

fn sources(dir: &Path, texts: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, texts);
        } else {
            texts.push_str(&fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn every_listed_probe_name_is_used() {
    let mut texts = String::new();
    for source in ["src", "../src", "../platform/src"] {
        sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(source), &mut texts);
    }
    let texts = texts.replace("window!(", "probe!(").replace(" window(", "probe!(");
    let sites = texts.split("probe!(\"").skip(1).filter_map(|rest| rest.split_once('"'));
    let used: Vec<&str> = sites.map(|(name, _)| name).collect();
    for name in NAMES {
        assert!(used.contains(name), "no probe! uses the name {name}");
    }
    assert!(contains("abc", "bc") && contains("abc", "") && !contains("abc", "ca"));
    assert!(NAMES.is_sorted() && is_known("log truncated") && !is_known("log cutt"));
}

/// The environment variable that names the probe which a test process is to report.
const AWAITED: &str = "METTLE_AWAITED_PROBE";

/// Replaces the hook's function in unit tests.
#[allow(clippy::print_stdout, reason = "the parent process reads it")]
pub fn reached(name: &'static str) {
    static PROBE: LazyLock<String> = LazyLock::new(|| std::env::var(AWAITED).unwrap_or_default());
    if *PROBE == name {
        println!("{AWAITED}");
    }
    mettle_platform::hook::reached(name);
}

#[test]
fn each_covering_test_reaches_its_probe() {
    let is_false = |row: &&str| {
        let (probe, _) = row.split_once(": ").unwrap();
        let name = covering_test(probe).unwrap();
        // This binary can run only unit tests.
        if name.contains('/') {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(name);
            return !is_known(probe) || !path.exists();
        }
        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args([name, "--nocapture"]).env(AWAITED, probe);
        !String::from_utf8_lossy(&test.output().unwrap().stdout).contains(AWAITED)
    };
    let false_rows: Vec<_> = COVERED.lines().filter(is_false).collect();
    assert!(false_rows.is_empty(), "these tests do not reach their probes: {false_rows:#?}");
}
