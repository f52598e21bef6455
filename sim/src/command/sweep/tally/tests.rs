//! Tests of a sweep's exit code, totals and failure lines.

use std::path::Path;

use mettle_reports::verdict::{CHECKED_OPERATIONS, Operations};
use mettle_scenarios::parse;
use mettle_sweep::child::Cost;

use super::*;
use crate::parent::RunEnd;
use crate::planner;

/// Returns a run of `test/x` with seed 7 whose processes had these outcomes.
fn ended(ends: Vec<RunEnd>) -> RunRecord {
    let text = "title='t'\nwhy='w'\n[cluster]\n";
    let plan = planner::plan(&parse("x", "test/x", text, &[]).unwrap(), 7, &[]);
    super::super::run_result::record(
        "cargo sim run x.toml --seed 7".to_owned(),
        &plan,
        Path::new("target/reports/test-x-7"),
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
        findings: Vec::new(),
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
    RunEnd { verdict, cost: Cost { wall_seconds: 1.0, cpu_seconds: 0.5, peak_mb: 20.0 } }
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
fn the_worst_result_gives_the_exit_code() {
    let mut tally = Tally::default();
    let mut add = |ended: RunRecord| {
        tally.add(&ended);
        tally.exit_code()
    };
    for (word, code) in [(Status::Pass, 0), (Status::Unknown, 3), (Status::NoConvergence, 2)] {
        assert_eq!(add(judged(word, 1)), code, "{word:?}");
    }
    assert_eq!(add(ended(vec![failed("stuck")])), EXIT_HARNESS);
    assert_eq!(add(judged(Status::Broken, 1)), 1);
}

#[test]
fn a_sweep_that_was_stopped_is_unknown() {
    let mut tally = Tally::new(2, 7);
    tally.add(&judged(Status::Pass, 1));
    assert_eq!((tally.left(), tally.exit_code()), (1, 3));
    assert!(tally.summary().page().contains("not started: 1 run"));
    tally.add(&judged(Status::Pass, 1));
    assert_eq!((tally.left(), tally.exit_code()), (0, 0));
}

#[test]
fn a_sweep_without_runs_is_unknown() {
    let mut expired = Tally::new(10, 0);
    expired.stop(Stopped::Hours(0.0));
    for tally in [Tally::new(0, 0), expired] {
        assert_eq!(tally.exit_code(), 3);
        assert!(tally.summary().page().contains("unknown: the sweep made no runs"));
    }
}

#[test]
fn a_time_limit_may_not_leave_out_a_scenario() {
    let (mut tally, run) = (Tally::new(2, 7), judged(Status::Pass, 1));
    tally.unrun = [run.scenario.clone(), "last".to_owned()].into();
    tally.add(&run);
    tally.stop(Stopped::Hours(0.5));
    assert_eq!(tally.exit_code(), 3);
    assert!(tally.summary().page().contains("before any run of 1 scenario, such as last"));
}

#[test]
fn a_sweep_stopped_by_its_time_limit_passes() {
    let mut tally = Tally::new(1000, 5);
    tally.add(&judged(Status::Pass, 1));
    tally.stop(Stopped::Hours(0.5));
    assert_eq!((tally.left(), tally.exit_code()), (0, 0));
    let page = tally.summary().page();
    assert!(page.starts_with("1 run: 1 pass"), "{page}");
    assert!(
        page.contains("\n  seeds 5..8, build ") && page.contains("\n  stopped by --hours 0.5\n"),
        "{page}"
    );
    assert!(!page.contains("not started"), "{page}");
}

#[test]
fn figures_count_every_process_and_failures_carry_their_command() {
    let mut tally = Tally::default();
    tally.add(&judged(Status::Pass, 1));
    let broken = judged(Status::Broken, 0);
    assert_eq!(
        broken.failure_line().unwrap(),
        "broken: test/x seed 7: kv: why; report target/reports/test-x-7/index.html; \
         cargo sim run x.toml --seed 7  # build unknown commit, unknown compiler"
    );
    tally.add(&broken);
    let summary = tally.summary();
    assert_eq!((summary.runs, summary.pass, summary.broken, summary.ok_operations), (2, 1, 1, 200));
    assert_eq!((summary.checked_operations, summary.sent_operations), (180, 206));
    assert!((summary.runs_per_core_hour - 4800.0).abs() < 1e-6);
    assert!((summary.sim_seconds_per_cpu_second - 20.0 / 1.5).abs() < 1e-9);
    let object = serde_json::to_value(&summary).unwrap();
    assert_eq!(object["failures"][0]["repro"], "cargo sim run x.toml --seed 7");
    assert_eq!(object["failures"][0]["report"], "target/reports/test-x-7");
    assert_eq!(object["faults"][0]["effect"], 1);
}

#[test]
fn a_report_that_was_not_written_is_not_named() {
    let ended = ended(vec![end(Ok(verdict(Status::Broken, 1))), failed("killed")]);
    let line = ended.failure_line().unwrap();
    assert!(!line.contains("report target"), "{line}");
    let mut tally = Tally::default();
    tally.add(&ended);
    assert!(tally.summary().page().starts_with("1 run: 0 pass"));
}

#[test]
fn a_run_that_is_not_the_same_twice_is_an_error() {
    for word in [Status::Broken, Status::Pass] {
        let mut other = verdict(word, 0);
        other.trace_hash = "1".repeat(32);
        let ended = ended(vec![end(Ok(verdict(word, 0))), end(Ok(other))]);
        assert!(ended.failure_line().unwrap().contains("the run is not deterministic"));
        let mut tally = Tally::default();
        tally.add(&ended);
        assert_eq!(tally.exit_code(), EXIT_HARNESS);
    }
}

#[test]
fn a_repeated_pass_is_counted_once() {
    let mut tally = Tally::default();
    let twice = ended(vec![end(Ok(verdict(Status::Pass, 1))), end(Ok(verdict(Status::Pass, 1)))]);
    assert_eq!((twice.repeated, twice.report.as_ref()), (true, None));
    tally.add(&twice);
    let summary = tally.summary();
    assert_eq!((summary.runs, summary.pass, summary.repeated), (1, 1, 1));
}

#[test]
fn a_result_round_trips_through_json() {
    for ended in [judged(Status::Broken, 1), ended(vec![failed("stuck")])] {
        let line = serde_json::to_string(&ended).unwrap();
        assert_eq!(serde_json::from_str::<RunRecord>(&line).unwrap(), ended);
    }
}

#[test]
fn a_fault_without_effect_in_a_whole_sweep_is_an_error() {
    let mut tally = Tally::default();
    for _ in 0..6 {
        tally.add(&judged(Status::Pass, 0));
    }
    assert_eq!(tally.summary().faults_without_effect, ["kill"]);
    let is_listed = |name| tally.summary().faults_never_fired.contains(&name);
    assert_eq!(["kill", "pause", "freeze_thread"].map(is_listed), [false, true, false]);
    assert_eq!(tally.exit_code(), EXIT_HARNESS);
}

#[test]
fn a_fault_that_is_armed_often_and_never_fires_is_an_error() {
    // Faults that the planner dropped count as skipped, but not as armed.
    for (armed, code) in [(0, 0), (99, 0), (100, EXIT_HARNESS)] {
        let mut verdict = verdict(Status::Pass, 0);
        verdict.faults =
            vec![FaultCount { name: "wipe".to_owned(), armed, fired: 0, effect: 0, skipped: 100 }];
        let mut tally = Tally::default();
        tally.add(&ended(vec![end(Ok(verdict))]));
        assert_eq!(tally.exit_code(), code, "{armed}");
    }
}

#[test]
fn a_long_sweep_of_everything_that_misses_something_is_unknown() {
    let other = judged(Status::Pass, 1);
    let everything = RunRecord { scenario: EVERYTHING.to_owned(), ..other.clone() };
    let mut tally = Tally::default();
    for _ in 0..199 {
        tally.add(&other);
        tally.add(&everything);
    }
    assert_eq!(tally.exit_code(), 0);
    tally.add(&everything);
    assert_eq!(tally.exit_code(), 3);
    let page = tally.summary().page();
    assert!(page.contains("\nunknown: required coverage is missing: a rejected request"), "{page}");
    assert_eq!(serde_json::to_value(tally.summary()).unwrap()["missing"][0], "a rejected request");
}
