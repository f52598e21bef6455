//! Tests that an entry covers its own failure, and nothing beside it.

use mettle_checker::context::WireForms;
use mettle_checker::history::{RangeRequest, Record, Request, RpcError, SortTarget};
use serde_json::json;

use super::signature::fits;
use super::*;

const HEAD: &str =
    "[[failure]]\nname = 'bug'\nlink = 'L'\nreleases = ['3.5.0..3.5.31']\n[[failure.signature]]\n";
const LOST: &str = "check = 'linearizability'\nmessage = 'lost write: two writes claim *'\n";

fn list(signature: &str) -> Result<Known, String> {
    Known::parse(&format!("{HEAD}{signature}"), |it| it != "nonsense")
}

fn finding(check: &str, reason: &str, at_ns: u64, record: u64) -> Finding {
    Finding {
        at_ns: Some(at_ns),
        records: vec![record],
        ..Finding::new(Status::Broken, check, reason.to_owned())
    }
    .with_stated_anomaly()
}

fn lost(at_ns: u64, record: u64) -> Finding {
    finding("linearizability", "lost write: two writes claim revision 3", at_ns, record)
}

fn verdict_of(findings: &[Finding]) -> Verdict {
    serde_json::from_value(json!({
        "version": 1, "scenario": "x", "seed": 1, "plants": [], "verdict": "broken", "checker": null,
        "reason": null, "findings": findings, "sim_seconds": 1.0, "faults": [], "probes": {}, "leaders": 0,
        "operations": {"ok": 0, "fail": 0, "unknown": 0}, "trace_hash": "", "plan_hash": "",
    }))
    .unwrap()
}

fn plan_with_reset() -> Plan {
    let text = r#"{
        "version": 2, "scenario": "x", "title": "t", "seed": 1, "members": 1,
        "duration_ns": 1000000000, "converge_ns": 1000000000,
        "faults": [{"id": 7, "fault": {"kind": "reset", "how": "silent"}, "target": "m1", "at_ns": 20, "duration_ns": 0}]
    }"#;
    Plan::parse("plan", text, &[]).unwrap()
}

fn reset() -> FaultSpan {
    FaultSpan {
        id: 7,
        name: "reset".into(),
        target: "m1".into(),
        members: vec![1],
        sides: None,
        start_ns: 20,
        end_ns: Some(30),
    }
}

/// Returns a run without a history, in which no fault had an effect.
fn run_of<'a>(plan: &'a Plan, faults: &'a [FaultSpan]) -> Run<'a> {
    static NO_EFFECTS: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    let requests = Requests::default();
    Run { server: &Server::Other, plan, faults, effects: &NO_EFFECTS, requests }
}

/// Matches in a run with a streamed and sorted range 0, a range 1 that is refused at 50, and a silent reset from 20 to 30.
fn matches(signature: &str, server: &Server, finding: &Finding) -> bool {
    let sorted = RangeRequest { sort_target: SortTarget::Mod, ..RangeRequest::default() };
    let old = RangeRequest { revision: 1, ..RangeRequest::default() };
    let error = RpcError {
        code: "OutOfRange".into(),
        message: "required revision has been compacted".into(),
    };
    let records = [
        Record::called(0, 1, 1, 10, Request::Range(sorted)),
        Record::called(1, 1, 1, 50, Request::Range(old)).failed(51, error),
    ];
    let mut forms = WireForms::default();
    forms.add_record("RangeStream", 0);
    let plan = plan_with_reset();
    let faults = [reset()];
    let run = Run { server, requests: Requests::new(&records, &forms), ..run_of(&plan, &faults) };
    list(signature).unwrap().find(run, finding, &[]).is_some()
}

#[test]
fn each_condition_has_a_case_just_outside() {
    let etcd = Server::Etcd(vec![Release(3, 5, 30)]);
    let other = finding("linearizability", "lost write: get a returned nothing", 99, 0);
    let cases = [
        (LOST.to_owned(), lost(99, 0), other),
        (LOST.to_owned(), lost(99, 0), Finding { checker: "session".into(), ..lost(99, 0) }),
        (LOST.to_owned(), lost(99, 0), Finding { verdict: Status::Unknown, ..lost(99, 0) }),
        (format!("{LOST}request = ['RangeStream', 'sort_target|limit']"), lost(99, 0), lost(99, 1)),
        (format!("{LOST}after = ['revision', 'revision_error']"), lost(50, 0), lost(49, 0)),
        (format!("{LOST}actions = ['reset.how=silent']"), lost(20, 0), lost(19, 0)),
        (format!("{LOST}during = ['reset']"), lost(30, 0), lost(31, 0)),
    ];
    for (signature, inside, outside) in cases {
        assert!(matches(&signature, &etcd, &inside), "{signature}");
        assert!(!matches(&signature, &etcd, &outside), "{signature}");
    }
    assert!(!matches(&format!("{LOST}actions = ['reset.how=rst']"), &etcd, &lost(99, 0)));
    for (members, is_matched) in [(1, true), (3, false)] {
        assert_eq!(matches(&format!("{LOST}members = {members}"), &etcd, &lost(99, 0)), is_matched);
    }
    for server in [Server::Etcd(vec![Release(3, 5, 31)]), Server::Mettled] {
        assert!(!matches(LOST, &server, &lost(99, 0)), "{server:?}");
    }
}

#[test]
fn a_fault_must_have_had_its_effect_on_the_member_in_time() {
    let condition =
        "faults = [{ kind = 'reset', effect = true, same_member = true, within = '1us' }]";
    let known = list(&format!("{LOST}{condition}")).unwrap();
    let plan = plan_with_reset();
    let faults = [reset()];
    let is_match = |affected: Option<u32>, blamed: u32, at_ns| {
        let effects = affected.map(|member| (7, BTreeSet::from([member]))).into_iter().collect();

        let run = Run { effects: &effects, ..run_of(&plan, &faults) };
        known.find(run, &lost(at_ns, 0).on([blamed]), &[]).is_some()
    };
    assert!(is_match(Some(1), 1, 1030));
    assert!(!is_match(None, 1, 1030), "no effect");
    assert!(!is_match(Some(1), 2, 1030), "another member");
    assert!(!is_match(Some(1), 1, 1031), "too late");
}

fn limited(limit: &str) -> Known {
    let head = HEAD.replace("[[failure.signature]]", &format!("{limit}\n[[failure.signature]]"));
    Known::parse(&format!("{head}{LOST}"), |_| true).unwrap()
}

#[test]
fn a_match_beyond_the_limit_of_a_run_is_a_violation() {
    let known = limited("max_per_run = 2");
    let plan = plan_with_reset();
    let mut findings = vec![lost(1, 0), lost(2, 1), lost(3, 2)];
    let matches = known.take(run_of(&plan, &[]), &mut findings, &[]);
    known.explain_limits(run_of(&plan, &[]), &mut findings, &matches);
    assert_eq!((matches.len(), findings.len()), (2, 1));
    assert!(findings[0].reason.ends_with("exceeds its `max_per_run = 2`."));
}

#[test]
fn a_sweep_with_too_many_matching_runs_is_broken() {
    let known = limited("max_percent_of_runs = 10");
    let plan = plan_with_reset();
    let sweep = |matching_runs| {
        let mut exposure = Exposure::default();
        for run in 0..20 {
            let mut verdict =
                verdict_of(&Vec::from_iter((run < matching_runs).then(|| lost(1, 0))));
            let matches = known.take(run_of(&plan, &[]), &mut verdict.findings, &[]);
            known.settle(&Server::Other, &matches, &["linearizability"], &mut verdict);
            exposure.add(&verdict);
        }
        exposure
    };
    assert_eq!(
        sweep(3).lines(),
        ["not checked in 3 runs: what follows a known failure: linearizability ×3"]
    );
    assert!(sweep(4).excess().unwrap().ends_with("bug in 4 of 20 runs (at most 3)"));
}

#[test]
fn a_consequence_needs_an_earlier_match_and_a_fault_after_it() {
    let follows = "[[failure.signature]]\ncheck = 'watch.*'\nfollows = true\nactions = ['reset']";
    let (known, plan) = (list(&format!("{LOST}{follows}")).unwrap(), plan_with_reset());
    let faults = [reset()];
    let run = run_of(&plan, &faults);
    let is_taken = |cause_ns: Option<u64>, at_ns| {
        let mut findings = vec![finding("watch.event", "wrong event", at_ns, 0)];
        findings.extend(cause_ns.map(|it| lost(it, 0)));
        known.take(run, &mut findings, &[]);
        findings.is_empty()
    };
    assert!(is_taken(Some(10), 15) && is_taken(Some(20), 99));
    assert!(!is_taken(None, 99) && !is_taken(Some(10), 9) && !is_taken(Some(21), 99));
}

#[test]
fn only_a_transaction_that_deletes_what_it_puts_overlaps() {
    let overlaps = |deleted: &str| {
        let put = json!({"request_put": {"key": "b", "value": "1"}});
        let delete = json!({"request_delete_range": {"key": deleted, "range_end": "\0"}});
        let txn = serde_json::from_value(json!({"success": [put, delete]})).unwrap();
        Requests::default()
            .tags(&Record::called(0, 1, 1, 10, Request::Txn(txn)))
            .contains("overlap")
    };
    assert!(overlaps("a") && !overlaps("c"));
}

#[test]
fn a_wide_or_wrong_entry_is_refused_with_its_cause() {
    let entry =
        |from: &str, to: &str| Known::parse(&format!("{HEAD}{LOST}").replace(from, to), |_| true);
    let cases = [
        (list("check = 'linearizability'"), "too wide"),
        (
            list("check = 'linearizability'\nmessage = 'lost write: *'\nactions = ['kill']"),
            "too wide",
        ),
        (list("check = 'watch.*'\nmessage = '* was not delivered with the others'"), "too wide"),
        (list("check = 'session'\nrequest = ['range', 'range_end', 'limit']"), "too wide"),
        (list("check = 'session'\nafter = ['put']"), "two tags"),
        (list("check = 'nonsense'"), "no check \"nonsense\""),
        (list(&format!("{LOST}request = ['sorted']")), "no tag \"sorted\""),
        (list(&format!("{LOST}actions = ['crash']")), "no kind of fault \"crash\""),
        (list(&format!("{LOST}mesage = ''")), "line 8"),
        (entry("link = 'L'", ""), "a `link` or a `diagnosis`"),
        (entry("3.5.0..3.5.31", "3.5"), "`releases` has \"3.5\""),
        (entry("3.5.0..3.5.31", "mettled"), "scenarios/open/"),
        (Known::parse(&format!("{HEAD}{LOST}").repeat(2), |_| true), "two entries"),
        (Known::parse(&" ".repeat(200_000), |_| true), "100 KiB"),
    ];
    for (result, cause) in cases {
        let error = result.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    let windows = format!("\u{feff}{HEAD}{LOST}").replace('\n', "\r\n");
    Known::parse(&windows, |_| true).unwrap();
}

#[test]
fn a_new_violation_beside_a_known_one_decides_the_verdict() {
    let known = list(LOST).unwrap();
    let plan = plan_with_reset();
    let run = run_of(&plan, &[]);
    let settled = |findings: &[Finding]| {
        let mut verdict = verdict_of(findings);
        let matches = known.take(run, &mut verdict.findings, &[]);
        known.settle(&Server::Other, &matches, &["linearizability"], &mut verdict);
        verdict
    };
    let passed = settled(&[lost(1, 0)]);
    assert_eq!((passed.verdict, passed.seen["known bug"]), (Status::Pass, 1));
    assert_eq!(
        passed.notes[1].reason,
        "known failure bug (L): lost write: two writes claim revision 3"
    );
    assert_eq!(
        passed.not_checked().collect::<Vec<_>>(),
        ["what follows a known failure: linearizability"]
    );
    let red = settled(&[lost(1, 0), finding("lease", "early expiry", 2, 0)]);
    assert_eq!((red.verdict, red.checker.as_deref()), (Status::Broken, Some("lease")));

    let mut sums = KnownRuns::default();
    tally(&mut sums, &settled(&[]), "");
    assert!(sums.rows()[0].1.starts_with("warning: no run matched"));
    tally(&mut sums, &passed, "");
    tally(&mut sums, &red, "");
    assert_eq!(sums.rows(), [("known", "runs with a known failure: bug ×2".to_owned())]);
}

#[test]
fn a_draft_can_cover_each_failed_check() {
    let doubt = Finding { verdict: Status::Unknown, ..finding("session", "too few reads", 4, 0) };
    let verdict =
        verdict_of(&[lost(1, 0), lost(2, 0), finding("lease", "early expiry", 3, 0), doubt]);
    let checks = |with_others| {
        let text = draft(std::path::Path::new("none"), &verdict, &verdict.findings[2], with_others);
        text.lines().filter_map(|it| it.strip_prefix("check = ")).collect::<String>()
    };
    assert_eq!(checks(false), r#""lease""#);
    assert_eq!(checks(true), r#""lease""linearizability""#);
}

#[test]
fn a_draft_omits_a_fault_that_follows_the_violation() {
    let scratch = tempfile::tempdir().unwrap();
    let report = scratch.path();
    std::fs::write(report.join("plan.json"), plan_with_reset().print()).unwrap();
    let names_reset = |at_ns| {
        let mut verdict = verdict_of(&[lost(at_ns, 0)]);
        let fired = json!([{"name": "reset", "armed": 1, "fired": 1, "effect": 1}]);
        verdict.faults = serde_json::from_value(fired).unwrap();
        draft(report, &verdict, &verdict.findings[0], false).contains(r#"kind = "reset""#)
    };
    assert_eq!([19, 20].map(names_reset), [false, true]);
}

#[test]
fn a_drafted_message_fits_the_same_failure_in_another_run() {
    let message = |key, client| {
        let reason = format!(
            "lost event: watch {key} on stream 2 by c{client}: at 1.5 s received put {key}=1 at revision 2, which is \
             before the watcher's start revision {client}; put a=1 by c4 produced revision 2"
        );
        finding("watch.resumable", &reason, 0, 0)
    };
    let pattern = draft::pattern(&message("all keys", 9));
    assert!(pattern.contains("which*before the*start revision"), "{pattern}");
    assert!(fits(&pattern, &message("k1", 12).reason), "{pattern}");
    assert!(!fits(&pattern, "lost event: watch a on stream 2 by c9: the change was not delivered"));
}

#[test]
fn a_star_stands_for_any_text() {
    assert!(fits("a*b*c", "abc") && fits("a*b*c", "a-b-b-c") && fits("*", ""));
    assert!(!fits("a*a", "a") && !fits("a*b*c", "ac") && !fits("a", "ab"));
}

#[test]
fn the_shipped_list_is_valid() {
    let text = read(std::path::Path::new("etcd")).unwrap();
    let known = Known::parse(&text, |it| mettle_reports::checks::meaning(it).is_some()).unwrap();
    assert_eq!(known.open_scenarios().count(), 0, "it must not apply to mettled");
}

#[test]
fn only_a_fix_ends_a_shipped_range() {
    let known = Known::parse(include_str!("etcd.toml"), |_| true).unwrap();
    let affects = |name: &str, release| {
        let entry = known.entries.iter().find(|entry| entry.name == name).unwrap();
        entry.affects(&Server::Etcd(vec![release]))
    };
    assert!(affects("wal-hole", Release(3, 5, 99)) && affects("wal-hole", Release(4, 0, 0)));
    assert!(affects("lost-write", Release(3, 5, 4)) && !affects("lost-write", Release(3, 5, 5)));
}

#[test]
fn the_list_of_release_906a7ad3_still_matches() {
    let is_check = |name: &str| mettle_reports::checks::meaning(name).is_some();
    let known = Known::parse(include_str!("fixtures/906a7ad3.list"), is_check).unwrap();
    let plan = plan_with_reset();
    let faults = [FaultSpan { name: "write_error".into(), ..reset() }];
    let server = Server::Etcd(vec![Release(3, 5, 30)]);
    let crash = "crash: m1 exited, and no injected fault explains the exit: walpb: crc mismatch";
    let name = |faults| {
        let run = Run { server: &server, ..run_of(&plan, faults) };
        known.find(run, &finding("members_stay_up", crash, 99, 0), &[]).map(|found| found.name)
    };
    assert_eq!((name(&faults).as_deref(), name(&[])), (Some("wal-crc"), None));
}

#[test]
fn a_message_fits_with_or_without_the_fatal_message() {
    let clause = fatal_clause("no quorum; giving up");
    let reason = format!("m1 panicked: the process aborted{clause}");
    let finding = Finding::new(Status::Broken, "no_panic", reason).quoting("no quorum; giving up");
    let fits = |message: &str| {
        matches(&format!("check = 'no_panic'\nmessage = '{message}'"), &Server::Other, &finding)
    };
    assert!(fits("m1 panicked: the process aborted"));
    assert!(fits("* aborted; its fatal message: *no quorum*"));
    assert!(!fits("* aborted; its fatal message: *no space*"));
}
