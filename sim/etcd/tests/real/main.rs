//! Tests `cargo sim real` on three `mettled` or etcd processes, including cleanup after an interrupt.
// The simulated build has no real processes, and only lints this target.
#![cfg_attr(madsim, no_main)]
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "a test may panic")]
#![allow(clippy::disallowed_methods, reason = "real processes take real time")]

#[macro_use]
extern crate mettle_testing;

mod endpoints;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use mettle_checker::service::{LATENCY, THROUGHPUT};
use serde_json::{Value, json};

/// Timeout for members to start or to exit.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The short scenario that most of these tests run.
const SHORT: &str = "sim/etcd/tests/real/short.toml";

/// Each fault of that scenario, with how often it fires and how often it is skipped.
const FAULTS: [(&str, u64, u64); 4] =
    [("kill", 1, 0), ("partition", 1, 0), ("pause", 1, 0), ("clock_step", 0, 1)];

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}

/// Builds the `real` command for a scenario and a server. Returns it with the directory that receives all its files.
fn real(name: &str, scenario: &str, server: &Path) -> (Command, PathBuf) {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("real-{name}"));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).expect("the test directory is writable");
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("a crate of the workspace");
    let mut command = Command::new(env!("CARGO_BIN_EXE_mettle-sim"));
    command
        .current_dir(root)
        .env("TMPDIR", &folder)
        .args(["real", scenario, "--seed", "1", "--json", "--server"])
        .arg(server)
        .arg("--report-dir")
        .arg(folder.join("report"))
        .stdin(Stdio::null());
    (command, folder)
}

/// Returns the path of `mettled`, which the tests of `mettle-server` build next to the simulator binary.
fn mettled() -> PathBuf {
    let program = Path::new(env!("CARGO_BIN_EXE_mettle-sim")).with_file_name("mettled");
    assert!(program.exists(), "build the server first: cargo build --bin mettled");
    program
}

#[test]
fn three_processes_pass_a_scenario() {
    let (mut command, folder) = real("passes", SHORT, &mettled());
    let Output { status, stdout, stderr } = command.output().unwrap();
    let said = String::from_utf8_lossy(&stderr);
    let verdict: Value = serde_json::from_slice(&stdout).unwrap();
    let findings = &read(&folder.join("report/verdict.json"))["findings"];
    assert!(status.success() || was_slow(findings), "{status}\n{said}");
    assert_eq!(faults(&verdict), FAULTS);
    assert!(said.contains("clock_step ×1: real processes use the host's clock"), "{said}");
    assert!(folder.join("report/index.html").is_file());
    let left: Vec<_> = std::fs::read_dir(&folder).unwrap().flatten().collect();
    let kept = if status.success() { 1 } else { 2 };
    assert_eq!(left.len(), kept, "member data remains only if the run failed: {left:?}");
}

#[test(slow)]
fn members_and_runs_can_be_chosen() {
    let (mut command, folder) = real("chosen", "smoke/basic-1", &mettled());
    let Output { stdout, stderr, .. } =
        command.args(["--members", "3", "--runs", "2"]).output().unwrap();
    let (lines, said) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert_eq!(lines.lines().count(), 2, "{said}");
    for (seed, line) in (1_u64..).zip(lines.lines()) {
        let verdict: Value = serde_json::from_str(line).unwrap();
        assert_eq!(verdict["seed"], seed);
        let report = folder.join(format!("report/seed-{seed}"));
        let findings = &read(&report.join("verdict.json"))["findings"];
        assert!(verdict["verdict"] == "pass" || was_slow(findings), "{said}");
        let plan = read(&report.join("plan.json"));
        assert_eq!(plan["members"], 3);
    }
}

/// The verdict need not be a pass: etcd 3.4 is known to break `watch.bookmarkable`.
#[test(needs(ETCD), slow)]
fn a_real_etcd_stays_linearizable_under_faults() {
    let (mut command, folder) = real("etcd", SHORT, Path::new("etcd"));
    command.args(["--server-flag", "--snapshot-count=123456789"]);
    let Output { status, stderr, .. } = command.output().unwrap();
    let said = String::from_utf8_lossy(&stderr);
    assert!(matches!(status.code(), Some(0..=3)), "the harness failed: {status}\n{said}");
    let verdict = read(&folder.join("report/verdict.json"));
    assert!(verdict["operations"]["ok"].as_u64().unwrap() >= 50, "{said}");
    assert_eq!(faults(&verdict), FAULTS);
    assert!(verdict["examined"]["linearizability"].as_u64().unwrap() > 0, "{said}");
    let findings = verdict["findings"].as_array().unwrap();
    let is_of_watches = |found: &Value| found["checker"].as_str().unwrap().starts_with("watch.");
    assert!(findings.iter().all(is_of_watches), "only watch checks may fail on etcd: {said}");
    assert!(
        verdict["examined"]["service.pending"].is_null() && said.contains("only etcd's documented")
    );
    let log = std::fs::read_to_string(folder.join("report/m1.log")).unwrap();
    assert!(log.contains("123456789"), "the flag is passed on: {log}");
    assert!(verdict["system"].as_str().unwrap().starts_with("real processes of "));
}

#[test]
fn nothing_is_left_of_a_run_that_is_interrupted() {
    let (mut command, folder) = real("interrupted", SHORT, &mettled());
    let mut child: Child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_until("three members run", || members(&folder) == 3);
    child.kill().unwrap();
    child.wait().unwrap();
    wait_until("no member runs, and no data is left", || {
        members(&folder) == 0 && std::fs::read_dir(&folder).unwrap().next().is_none()
    });
}

/// Returns whether the only findings are slow responses, which a busy test machine can cause.
fn was_slow(findings: &Value) -> bool {
    let is_slow = |found: &Value| found["checker"] == LATENCY || found["checker"] == THROUGHPUT;
    findings.as_array().is_some_and(|all| !all.is_empty() && all.iter().all(is_slow))
}

#[test]
fn only_slow_responses_are_exempt() {
    let of = |checkers: &[&str]| checkers.iter().map(|it| json!({ "checker": it })).collect();
    assert!(was_slow(&of(&[LATENCY, THROUGHPUT])));
    for checkers in [&[][..], &["service.answered"], &[LATENCY, "service.stale"]] {
        assert!(!was_slow(&of(checkers)), "{checkers:?}");
    }
}

/// Returns each fault's name, how often it fired and how often it was skipped.
fn faults(verdict: &Value) -> Vec<(&str, u64, u64)> {
    let faults = verdict["faults"].as_array().expect("a verdict counts its faults");
    let counts = faults.iter().map(|fault| {
        // The verdict omits counts of 0.
        let count = |key: &str| fault[key].as_u64().unwrap_or_default();
        (fault["name"].as_str().expect("a fault has a name"), count("fired"), count("skipped"))
    });
    counts.collect()
}

/// Reads a JSON file of a report.
fn read(file: &Path) -> Value {
    let text = std::fs::read_to_string(file).expect("the run has written its report");
    serde_json::from_str(&text).expect("the file is JSON")
}

/// Counts the running server processes whose data is in this directory.
fn members(folder: &Path) -> usize {
    let folder = folder.to_str().expect("the directory's path is UTF-8");
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let words = processes.filter_map(|it| std::fs::read(it.path().join("cmdline")).ok());
    let is_member = |words: &Vec<u8>| {
        let words = String::from_utf8_lossy(words);
        words.contains("--initial-cluster") && words.contains(folder)
    };
    words.filter(is_member).count()
}

fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !is_so() {
        assert!(Instant::now() < end, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
