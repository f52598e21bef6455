//! Tests that a fault that can never fire is reported at its line, and that a fault that may fire is not.

use crate::{LoadError, Scenario, load_judged, parse};

const PROBES: [&str; 4] =
    ["compaction applied", "member added", "snapshot sent", "state defragmented"];

fn read(body: &str) -> Result<Scenario, LoadError> {
    super::strictly(parse("x.toml", "x", &format!("title = 't'\nwhy = 'w'\n{body}\n"), &PROBES))
}

/// Asserts that the last line of `body` gets an error or warning whose text contains `expected`.
fn refused(body: &str, expected: &str) {
    let error = read(body).unwrap_err().to_string();
    let place = format!("x.toml:{}:", body.lines().count() + 2);
    assert!(error.starts_with(&place) && error.contains(expected), "{error}");
    assert!(error.contains("\n  remedy: "), "{error}");
}

fn loads(body: &str) {
    assert_eq!(read(body).err(), None, "{body}");
}

fn waits(trigger: &str) -> String {
    format!("[[fault]]\nkind = 'kill'\nafter = '{trigger}'")
}

#[test]
fn overlapping_faults_must_fit_the_fault_budget() {
    let first = "[[fault]]\nkind = 'wipe'\ntarget = 'm1'\n[[fault]]\nkind = 'wipe'\n";
    refused(&format!("[cluster]\n{first}target = 'm2'"), "would damage the data of 2 of 3 members");
    loads(&format!("[cluster]\n{first}target = 'm1'"));
    loads(&format!("[cluster]\n{first}target = 'any'"));
    loads(&format!("[cluster]\n{first}target = 'm2'\nafter = 'leader_elected'"));
    loads(&format!("[cluster]\nmembers = [3, 5]\n{first}target = 'm2'"));
    loads(&format!("unrestricted = true\n[cluster]\n{first}target = 'm2'"));
}

#[test]
fn faults_may_damage_one_member_after_another() {
    let wipe = |target: &str, at: &str| {
        format!("[[fault]]\nkind = 'wipe'\nat = '{at}'\nfor = '1s'\ntarget = '{target}'")
    };
    loads(&format!("[cluster]\n{}\n{}", wipe("m1", "3s"), wipe("m2", "15s")));
    refused(
        &format!("[cluster]\n{}\n{}", wipe("m1", "3s"), wipe("m2", "3s")),
        "would damage the data of 2 of 3",
    );
}

#[test]
fn a_fault_of_watchers_needs_one() {
    let (head, slow) = ("[cluster]\n[traffic]\nwatchers = 0\n", "[[fault]]\nkind = 'slow_watcher'");
    refused(&format!("{head}evidence = false\n{slow}"), "has no watchers");
    loads(&format!("{head}{slow}"));
    refused(&format!("[swarm]\n{slow}\n{head}evidence = false"), "a swarm draws it");
}

#[test]
fn faults_that_need_a_peer_are_reported_in_a_single_member_cluster() {
    let elsewhere = "[[fault]]\nkind = 'reconnect_elsewhere'".to_owned();
    for fault in [waits("snapshot_sent"), elsewhere] {
        refused(&format!("[cluster]\nmembers = 1\n{fault}"), "there is only one");
        loads(&format!("[cluster]\nmembers = [1, 3]\n{fault}"));
    }
}

#[test]
fn a_compaction_trigger_needs_compaction_enabled() {
    let (never, fault) = ("[traffic]\ncompact_every = '0s'\n", waits("compaction"));
    refused(&format!("[cluster]\n{never}{fault}"), "compaction is disabled");
    loads(&format!("[cluster]\n{fault}"));
    loads(&format!("[cluster]\nretention = 5\n{never}{fault}"));
    loads(&format!("[cluster]\n{never}[[fault]]\nkind = 'compact'\n{fault}"));
}

#[test]
fn a_trigger_needs_a_fault_that_causes_it() {
    for (trigger, kind) in [("member_added", "retire_member"), ("defrag", "defragment")] {
        let (fault, act) = (waits(trigger), format!("[[fault]]\nkind = '{kind}'\n"));
        refused(&format!("[cluster]\n{fault}"), "but no fault");
        refused(&format!("[cluster]\n[swarm]\nonly = ['kill']\n{fault}"), "but no fault");
        refused(&format!("[cluster]\n{act}after = '{trigger}'"), "but no fault");
        loads(&format!("[cluster]\n{act}{fault}"));
        loads(&format!("[cluster]\n[swarm]\n{fault}"));
    }
}

#[test]
fn a_step_is_refused_at_its_own_line() {
    let step = "[[fault.then]]\nkind = 'pause'\nafter = 'defrag'";
    refused(&format!("[cluster]\n[[fault]]\nkind = 'kill'\n{step}"), "but no fault");
}

/// Every scenario that `shrink` writes sets `faults_fired = 0`.
#[test]
fn nothing_is_reported_if_no_fault_has_to_fire() {
    loads(&format!("[cluster]\n[floor]\nfaults_fired = 0\n{}", waits("defrag")));
}

#[test]
fn the_percentile_limit_cannot_exceed_the_maximum_latency() {
    refused("[cluster]\n[service]\nusual_latency = '2s'", "exceeds the maximum `latency` (1s)");
    loads("[cluster]\n[service]\nusual_latency = '1s'");
    loads("[cluster]\n[service]\nlatency = '100ms'");
}

#[test]
fn not_examined_accepts_only_known_checks() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("file.toml");
    let text = "title = 't'\nwhy = 'w'\n[cluster]\n[floor]\nnot_examined = ['lease', 'bogus']\n";
    std::fs::write(&path, text).unwrap();
    let unknown = load_judged(&path, &PROBES, &["lease"]);
    let known = load_judged(&path, &PROBES, &["lease", "bogus"]);
    let error = unknown.unwrap_err().to_string();
    assert!(error.contains(":5:26: unknown check `bogus`"), "{error}");
    assert_eq!(known.err(), None);
}
