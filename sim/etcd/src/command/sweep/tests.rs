//! Tests of the records of runs, and of what a sweep must have tested.

use std::collections::BTreeMap;

use mettle_reports::verdict::{CHECKED_OPERATIONS, FaultCount, Operations, Verdict};
use mettle_scenarios::parse;
use mettle_sweep::child::Cost;
use mettle_sweep::driver::{Objection, Review as _, Summary};

use super::*;
use crate::planner;

/// Returns a run of `test/x` with seed 7 whose processes had these outcomes.
fn ended(ends: Vec<RunEnd>) -> RunRecord {
    let text = "title='t'\nwhy='w'\n[cluster]\n";
    let plan = planner::plan(&parse("x", "test/x", text, &[]).unwrap(), 7, &[]);
    run_result::record(
        "cargo sim run x.toml --seed 7".to_owned(),
        &plan,
        Path::new("test-x/seed-7"),
        ends,
    )
}

fn verdict(word: Status, effect: u64) -> Verdict {
    let failed = word != Status::Pass;
    Verdict {
        version: 1,
        scenario: "test/x".to_owned(),
        seed: 7,
        plants: Vec::new(),
        verdict: word,
        checker: failed.then(|| "kv".to_owned()),
        reason: failed.then(|| "why\nmore".to_owned()),
        course: Vec::new(),
        findings: failed
            .then(|| mettle_reports::verdict::Finding::new(word, "kv", "why\nmore".to_owned()))
            .into_iter()
            .collect(),
        other_courses: BTreeMap::new(),
        claims: Vec::new(),
        nodes: Vec::new(),
        sim_seconds: 10.0,
        operations: Operations { ok: 100, fail: 2, unknown: 1 },
        traffic: BTreeMap::new(),
        faults: vec![FaultCount {
            name: "kill".to_owned(),
            armed: 5,
            fired: 5,
            effect,
            skipped: 0,
        }],
        probes: BTreeMap::from([("wal synced".to_owned(), 2)]),
        examined: BTreeMap::from([("lease".to_owned(), 0), ("header".to_owned(), 9)]),
        seen: BTreeMap::from([("op put".to_owned(), 9), (CHECKED_OPERATIONS.to_owned(), 90)]),
        leaders: 1,
        trace_hash: "0".repeat(32),
        plan_hash: "0".repeat(32),
        system: None,
        build: None,
        notes: Vec::new(),
        check: None,
        directed_tests: Vec::new(),
        exempt_permille: None,
    }
}

fn end(verdict: Result<Verdict, HarnessError>) -> RunEnd {
    RunEnd {
        reach: None,
        verdict,
        worked: Vec::new(),
        cost: Cost { wall_seconds: 1.0, cpu_seconds: 0.5, peak_mb: 20.0 },
    }
}

fn failed(reason: &str) -> RunEnd {
    end(Err(HarnessError::InChild { reason: reason.to_owned(), trace: Vec::new() }))
}

/// Returns a run with this verdict. A failing run has two processes, as in a real sweep.
fn judged(word: Status, effect: u64) -> RunRecord {
    let times = if word == Status::Pass { 1 } else { 2 };
    ended((0..times).map(|_| end(Ok(verdict(word, effect)))).collect())
}

#[test]
fn a_failure_counts_both_processes_and_carries_its_command() {
    let broken = judged(Status::Broken, 0);
    assert_eq!(
        (broken.report.as_deref(), &*broken.repro),
        (Some("test-x/seed-7"), "cargo sim run x.toml --seed 7")
    );
    assert!((broken.cpu_seconds - 1.0).abs() < 1e-9);
}

#[test]
fn a_report_that_was_not_written_is_not_named() {
    let ended = ended(vec![end(Ok(verdict(Status::Broken, 1))), failed("killed")]);
    assert!(ended.report.is_none() && ended.finding().is_some());
}

#[test]
fn a_run_that_is_not_the_same_twice_is_an_error() {
    for word in [Status::Broken, Status::Pass] {
        let mut other = verdict(word, 0);
        other.trace_hash = "1".repeat(32);
        let ended = ended(vec![end(Ok(verdict(word, 0))), end(Ok(other))]);
        let (word, finding) = ended.finding().unwrap();
        assert!(word == "error" && finding.reason.contains("the run is not deterministic"));
    }
}

#[test]
fn a_repeated_pass_has_no_report() {
    let twice = ended(vec![end(Ok(verdict(Status::Pass, 1))), end(Ok(verdict(Status::Pass, 1)))]);
    assert_eq!((twice.repeated, twice.report), (true, None));
}

#[test]
fn a_result_round_trips_through_json() {
    for ended in [judged(Status::Broken, 1), ended(vec![failed("stuck")])] {
        let line = serde_json::to_string(&ended).unwrap();
        assert_eq!(serde_json::from_str::<RunRecord>(&line).unwrap(), ended);
    }
}

fn objections(summary: &Summary) -> Vec<Objection> {
    Reviewer::new(Program::SIMULATOR).remarks(summary).objections
}

#[test]
fn a_frequent_fault_without_any_effect_is_an_error() {
    // Faults that the planner dropped count as skipped, but not as armed.
    for (armed, fired, is_error) in [(0, 0, false), (99, 0, false), (100, 0, true), (30, 30, true)]
    {
        let mut summary = Summary::default();
        summary.faults.push(FaultCount {
            name: "kill".to_owned(),
            armed,
            fired,
            effect: 0,
            skipped: 100,
        });
        assert_eq!(matches!(objections(&summary)[..], [Objection::Error(_)]), is_error, "{armed}");
        let is_listed = |name| Gaps::of(&summary).faults_never_fired.contains(&name);
        assert_eq!(["kill", "pause", "freeze_thread"].map(is_listed), [fired == 0, true, false]);
    }
}

#[test]
fn a_long_sweep_of_everything_that_misses_something_is_unknown() {
    let mut summary = Summary::default();
    summary.scenarios.entry("other".to_owned()).or_default().runs = 500;
    summary.scenarios.entry(coverage::EVERYTHING.to_owned()).or_default().runs = 199;
    assert!(objections(&summary).is_empty());
    summary.scenarios.get_mut(coverage::EVERYTHING).unwrap().runs += 1;
    assert!(matches!(objections(&summary)[..], [Objection::Unknown(_)]));
    assert_eq!(Gaps::of(&summary).missing[0], "a rejected request");
}

#[test]
fn a_written_step_must_work_in_some_run() {
    let text = "title='t'\nwhy='w'\n[cluster]\nmembers=3\n[[fault]]\nkind='kill'\n[[fault]]\nkind='kill'\n\
                [[fault.then]]\nkind='pause'";
    let scenario = parse("x", "test/x", text, &[]).unwrap();
    let mut ids: Vec<u32> =
        planner::plan(&scenario, 7, &[]).faults.iter().map(|it| it.id).collect();
    ids.sort_unstable();
    let objections = |runs: &[&[u32]], is_portfolio| {
        let mut totals = written::Totals::default();
        for worked in runs {
            let written = written::of_run(&scenario, worked, is_portfolio);
            totals.add(&RunRecord { written, ..judged(Status::Pass, 1) });
        }
        totals.objections().collect::<Vec<_>>().concat()
    };
    assert_eq!(objections(&[&ids[..1], &ids[1..]], false), "");
    assert!(
        objections(&[&ids[1..]], false)
            .contains("1 run, but step 1 of [[fault]] 1 (`kill`) worked")
    );
    assert!(objections(&[&ids[..2]], false).contains("but step 2 of [[fault]] 2 (`pause`) worked"));
    assert_eq!(objections(&[&ids[..2]; 9], true), "", "a portfolio gave this part few runs");
    assert_ne!(objections(&[&ids[..2]; 10], true), "");
}
