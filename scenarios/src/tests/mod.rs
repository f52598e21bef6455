//! Tests for parsing scenario files.

mod compatibility;
mod diagnostics;
mod extends;
mod ineffective_faults;
mod invalid_input;
mod keys;
mod pages;
mod plans;
mod rejected_settings;
mod saved;
mod scripted_workload;

use crate::fault::{
    Crash, DiskFault, FailedSync, Fault, FileClass, Group, Link, ProcessFault, Target,
};
use crate::number::Number;
use crate::parse;
use crate::planted::Plant;
use crate::settings::{FloorRule, Keep};
use crate::time::{Draw, MILLISECOND, SECOND};

/// Turns a scenario's first warning into an error.
fn strictly(
    read: Result<crate::Scenario, crate::LoadError>,
) -> Result<crate::Scenario, crate::LoadError> {
    let scenario = read?;
    scenario.warnings.first().cloned().map_or(Ok(scenario), |warning| Err(warning.into()))
}

/// The probes that these tests assume the server defines.
const PROBES: [&str; 2] = ["wal batch written", "wal synced"];

const WHOLE: &str = r#"
title = "Everything at once"
why = """
It shows each key."""
seeds = [4, 5, 6]

[cluster]
members = 5
heartbeat = "50ms"
election = "500ms"
snapshot_count = 100
catch_up_entries = 10
converge_within = "20s"

[network]
base = "1ms"
jitter = "1ms..2ms"
tail = "20ms"
tail_permille = 3

[disk]
sync = "2ms"
keep = "subset"
torn_permille = 7

[traffic]
duration = "60s"
clients = 6
pace = "50ms"
keys = 3
deadline = "1s"
compact_every = "5s"
compact_ahead = true
watchers = 0
progress_every = "500ms"
evidence = false
weights = { put = 1, cas = 2 }

[[fault]]
kind = "partition"
target = { from = "leader", to = "m2" }
at = "5s..20s"
for = "3s"
every = "10s"

[[fault]]
kind = "crash_at"
target = "all"
probe = "wal batch written"
by = "power_loss"

[[fault]]
kind = "sync_error"
target = "m5"
files = "state"
sticky = true

[floor]
ok_operations = 10
"#;

#[test]
fn every_key_is_read() {
    let scenario = parse("w.toml", "test/w", WHOLE, &PROBES).unwrap();
    assert_eq!(scenario.members, Number::One(5));
    assert_eq!(scenario.seeds, [4, 5, 6]);
    assert_eq!(scenario.why, "It shows each key.");
    assert_eq!(scenario.cluster.heartbeat_ms, Number::One(50));
    assert_eq!(scenario.converge_ns, 20 * SECOND);
    assert_eq!(scenario.network.latency.jitter_ns, Draw::between(MILLISECOND, 2 * MILLISECOND));
    assert_eq!(scenario.disk.unsynced.keep, Some(Keep::Subset));
    assert_eq!(scenario.traffic.weights.total(), 3);
    let [partition, crash, error] = scenario.faults.as_slice() else { panic!("three faults") };
    let link = Link { from: Group::Leader, to: Group::Member(2) };
    assert_eq!(partition.target, Target::Link(link));
    assert_eq!(partition.every, Some(Draw::exactly(10 * SECOND)));
    assert!(matches!(&crash.fault, Fault::Process(ProcessFault::CrashAt { probe, by, .. })
        if probe == "wal batch written" && *by == Crash::PowerLoss));
    let sync_error =
        DiskFault::SyncError { files: FileClass::State, sticky: true, cache: FailedSync::Kept };
    assert_eq!(error.fault, sync_error.into());
    assert_eq!(scenario.floor, FloorRule { ok_operations: Some(10), ..FloorRule::default() });
}

#[test]
fn title_why_and_cluster_are_enough() {
    let scenario = parse("s.toml", "s", "title = 'a'\nwhy = 'b'\n[cluster]\n", &PROBES).unwrap();
    assert_eq!((scenario.members, scenario.faults.len()), (Number::One(3), 0));
    assert_eq!(scenario.floor.of(2, true).faults_fired, 2);
}

#[test]
fn plants_are_written_as_they_are_read() {
    for text in ["R2", "C15@m3"] {
        assert_eq!(text.parse::<Plant>().unwrap().to_string(), text);
    }
    assert_eq!("R2@2".parse::<Plant>().unwrap().to_string(), "R2@m2");
    let refusal = "R2@m1".parse::<crate::planted::Bug>().unwrap_err().to_string();
    assert!(refusal.ends_with("only `--plant` accepts a member, as in R2@m1"), "{refusal}");
    for text in ["R3", "R2@m0", "R2@", "@m1", ""] {
        assert!(text.parse::<Plant>().is_err(), "{text}");
    }
}

#[test]
fn the_documented_examples_load() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/scenarios.md"))
            .unwrap();
    let examples = page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let read = examples.map(|example| {
        parse(concat!(env!("CARGO_MANIFEST_DIR"), "/guide.toml"), "guide", example, &PROBES)
            .unwrap()
    });
    assert_eq!(read.map(|scenario| scenario.faults.len()).collect::<Vec<_>>(), [0, 1, 2, 1, 0, 0]);
}

#[test]
fn only_default_latency_limits_follow_the_round_trips() {
    let text = "title = 'a'\nwhy = 'b'\nnetwork.round_trip_bc = '200ms'\nservice.latency = '1s'\n[cluster]";
    let service = parse("s.toml", "s", text, &PROBES).unwrap().service;
    assert_eq!((service.latency_ns, service.usual_latency_ns), (SECOND, 850 * MILLISECOND));
}
