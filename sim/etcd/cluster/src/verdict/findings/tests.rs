//! Tests of how findings are ranked, and of when a run has too little activity for a verdict.

use mettle_checker::history::{PutRequest, PutResponse, Request, Response};
use mettle_checker::service::ServiceFinding;
use mettle_checker::{Check, Figures, Inconclusive, Violation as Broken};
use mettle_reports::timeline::{Stop, Timeline};
use mettle_reports::verdict::Operations;
use mettle_scenarios::checks::LAST_LOOK;
use mettle_scenarios::parse;
use mettle_world::member::Member;

use super::*;
use crate::outcome::Panic;

fn plan() -> Plan {
    let text = "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'kill'\n";
    let scenario = parse("x", "test/x", text, &[]).unwrap();
    mettle_plans::planner::plan(&scenario, 7, &["R2".parse().unwrap()], &[])
}

fn good() -> (Outcome, Report) {
    let fault = FaultCount { name: "kill".to_owned(), armed: 1, fired: 1, effect: 1, skipped: 0 };
    let outcome = Outcome {
        convergence: Convergence::Converged { after_ns: 1, revision: 2 },
        operations: Operations { ok: 300, fail: 1, unknown: 2 },
        faults: vec![fault],
        examined: ALWAYS_EXAMINED.map(|rule| (rule, 1)).into(),
        timeline: Timeline { end_ns: 1_500_000_000, ..Timeline::default() },
        ..Outcome::default()
    };
    let figures = Figures { ok: 300, events: 10, ..Figures::default() };
    (outcome, Report { verdict: Ruling::Legal, checks: Vec::new(), figures, placed: Vec::new() })
}

fn stale_read(evidence: Vec<u64>) -> Check {
    let (checker, reason) = ("kv.stale_read", "old".to_owned());
    check(Ruling::Broken(Broken { checker, anomaly: None, reason, evidence, revision: None }))
}

fn check(verdict: Ruling) -> Check {
    Check { name: "kv", verdict, examined: 1 }
}

/// Returns the results of a run with an empty history and no availability findings.
fn results(judgement: &Report) -> CheckResults<'_> {
    CheckResults {
        judgement,
        service: &[],
        records: &[],
        tells_facts: true,
        exempt_permille: None,
        scope: Scope::All,
        system: "mettle",
        unrun: &[],
    }
}

fn judged(outcome: &Outcome, report: &Report) -> Result<Verdict, HarnessError> {
    verdict(&(&plan()).into(), outcome, &results(report))
}

fn status_and_check(outcome: &Outcome, report: &Report) -> (Status, String) {
    let verdict = judged(outcome, report).unwrap();
    (verdict.verdict, verdict.checker.unwrap_or_default())
}

#[test]
fn a_good_run_passes_with_a_complete_verdict() {
    let (outcome, report) = good();
    let verdict = judged(&outcome, &report).unwrap();
    assert_eq!((verdict.verdict, &verdict.checker, &verdict.reason), (Status::Pass, &None, &None));
    assert_eq!((verdict.sim_seconds, verdict.plants.as_slice()), (1.5, &["R2".to_owned()][..]));
    assert_eq!((verdict.trace_hash.len(), verdict.plan_hash.len()), (32, 32));
    assert_eq!(serde_json::from_str::<Verdict>(&verdict.print()).unwrap(), verdict);
}

#[test]
fn what_is_broken_comes_first_and_too_little_last() {
    let (mut outcome, mut report) = good();
    report.figures.ok = 3;
    assert_eq!(status_and_check(&outcome, &report), (Status::Unknown, "floor".to_owned()));
    report.checks.push(check(Ruling::Unknown(Inconclusive {
        checker: "kv.search",
        reason: "budget".to_owned(),
        evidence: vec![4],
    })));
    assert_eq!(status_and_check(&outcome, &report), (Status::Unknown, "kv.search".to_owned()));
    outcome.convergence = Convergence::Missed(Miss::on([], "no leader".to_owned()));
    assert_eq!(status_and_check(&outcome, &report), (Status::NoConvergence, "converge".to_owned()));
    let reason = "two leaders".to_owned();
    outcome.violations.push(Violation {
        rule: "one leader per term",
        members: Vec::new(),
        reason,
        at_ns: 9,
    });
    assert_eq!(status_and_check(&outcome, &report).1, "observe.one_leader_per_term");
    report.checks.push(stale_read(vec![1, 2]));
    let all = judged(&outcome, &report).unwrap().findings;
    assert_eq!(all.len(), 5);
    assert_eq!(all[1].records, [1, 2]);
}

/// A history violation is dated by the last response in its evidence.
#[test]
fn violations_are_ordered_by_time_with_availability_last() {
    let (mut outcome, mut report) = good();
    let put = || Request::Put(PutRequest::default());
    let response = || Response::Put(PutResponse::default());
    let records: Vec<Record> = (0..3)
        .map(|id| Record::called(id, id, 1, 10 * id, put()).ok(10 * id + 5, response()))
        .collect();
    report.checks.push(stale_read(vec![0, 1]));
    let finding = ServiceFinding { reason: "late".to_owned(), evidence: vec![0], at_ns: 1 };
    let service = [ServiceCheck { name: "service.latency", examined: 1, finding: Some(finding) }];
    let mut names = |at_ns: u64| {
        let reason = "two leaders".to_owned();
        outcome.violations =
            vec![Violation { rule: "one leader per term", members: Vec::new(), reason, at_ns }];
        let judged = CheckResults { service: &service, records: &records, ..results(&report) };
        let findings = verdict(&(&plan()).into(), &outcome, &judged).unwrap().findings;
        findings.into_iter().map(|finding| finding.checker).collect::<Vec<_>>()
    };
    let leaders = "observe.one_leader_per_term";
    assert_eq!(names(15), [leaders, "kv.stale_read", "service.latency"]);
    assert_eq!(names(16), ["kv.stale_read", leaders, "service.latency"]);
}

#[test]
fn a_panic_in_a_member_is_broken_and_one_outside_is_an_error_of_the_harness() {
    let (mut outcome, report) = good();
    let (message, location) = ("index".to_owned(), "wal.rs:1".to_owned());
    outcome.panic = Some(Panic { at_ns: 5, member: Some(Member::new(2)), message, location });
    outcome.convergence = Convergence::NotReached;
    assert_eq!(status_and_check(&outcome, &report), (Status::Broken, "no_panic".to_owned()));
    outcome.panic.as_mut().unwrap().member = None;
    assert!(judged(&outcome, &report).is_err());
    outcome.panic = None;
    assert!(judged(&outcome, &report).is_err());
}

#[test]
fn hashes_that_differ_are_a_broken_guarantee() {
    let (mut outcome, report) = good();
    outcome.convergence = Convergence::HashesDiffer(Miss::on([], "m1 1, m2 2".to_owned()));
    assert_eq!(status_and_check(&outcome, &report), (Status::Broken, "hashes_agree".to_owned()));
}

#[test]
fn the_floor_counts_only_checked_operations() {
    let (outcome, mut report) = good();
    report.figures.ok = 56;
    let verdict = judged(&outcome, &report).unwrap();
    assert_eq!(verdict.verdict, Status::Unknown);
    assert_eq!((verdict.checked_operations(), verdict.operations.sent()), (Some(56), 303));
}

#[test]
fn a_fault_that_did_not_fire_makes_the_verdict_unknown() {
    let (mut outcome, report) = good();
    outcome.faults[0].fired = 0;
    assert_eq!(status_and_check(&outcome, &report), (Status::Unknown, "floor".to_owned()));
}

#[test]
fn a_required_check_without_cases_makes_the_verdict_unknown() {
    let (mut outcome, report) = good();
    outcome.examined.remove(LAST_LOOK);
    assert_eq!(status_and_check(&outcome, &report), (Status::Unknown, "examined".to_owned()));
}

#[test]
fn a_member_may_exit_only_when_a_fault_explains_it() {
    let (mut outcome, report) = good();
    let reason = "log: corrupt".to_owned();
    let stop = Stop { member: 1, at_ns: 3, back_ns: None, reason, last: true, explained: true };
    outcome.timeline.stops.push(stop);
    assert_eq!(status_and_check(&outcome, &report).0, Status::Pass);
    outcome.timeline.stops[0].explained = false;
    assert_eq!(status_and_check(&outcome, &report), (Status::Broken, "members_stay_up".to_owned()));
}
