//! Golden tests of the terminal report.
#![expect(clippy::needless_raw_string_hashes, reason = "expect-test writes them")]

use expect_test::expect;

use super::{Options, Palette, Screen, one_line, render};
use crate::fixture::{broken, history, passed};
use crate::verdict::{
    AVAILABILITY_REQUESTS, CHECKED_OPERATIONS, Finding, HISTORY_SKIPS, LEADER_CHANGES, Status,
};

const PLAIN: Screen = Screen { palette: Palette::plain(), width: 80 };

#[test]
fn a_pass_fits_a_dozen_lines() {
    let page = page(&passed(), None, &PLAIN);
    assert!(page.lines().count() <= 12);
    expect![[r#"
        PASS  faults/leader-partition  seed 7
          operations 1204 ok, 3 failed, 17 of unknown outcome
          checks     1 passed: leases
          faults     partition 4 of 4 (3 with effect), kill 1 of 1 (1 with effect)
          leaders    5 elected, 2 probes reached
          time       64.2 s simulated in 0.61 s (0.55 CPU-seconds, 31 MB)
          hash       3f2a9c0d5e6b71844aa0192837465bcd
          report     target/reports/faults-leader-partition-7/index.html
    "#]]
    .assert_eq(&page);
}

#[test]
fn a_pass_leads_with_what_was_checked() {
    let mut summary = passed();
    let verdict = &mut summary.verdict;
    verdict.plants = vec!["R2".to_owned(), "C1@m2".to_owned()];
    verdict.seen.extend([(CHECKED_OPERATIONS.to_owned(), 56), ("planted R2".to_owned(), 1)]);
    let cases = [("linearizability", 56), ("proxy.permissions", 2), ("auth.denied", 0)];
    verdict.examined.extend(["recovery.drill", "backup.state"].map(|name| (name.to_owned(), 1)));
    verdict.examined.extend(cases.map(|(name, cases)| (name.to_owned(), cases)));
    let reasons = ["a", "b", "c", "d", "e"].map(str::to_owned);
    let reasons = [format!("{HISTORY_SKIPS}headers (1)")].into_iter().chain(reasons);
    verdict.notes.extend(reasons.map(|reason| Finding { reason, ..crate::fixture::not_checked() }));
    let brief = page(&summary, None, &PLAIN);
    expect![[r#"
        PASS  faults/leader-partition  seed 7  planted R2 C1@m2
          operations 1224 sent: 56 ok and checked, 1148 ok but NOT checked, 3 failed, 17
                     of unknown outcome
          checks     5 passed: keys, leases, recovery, proxy
          planted    the code of R2 was reached, but no check failed
          planted    the code of C1@m2 was never reached
          not checked a
          not checked b
          not checked c
          not checked d
                      and 1 more in the report, or with --verbose
    "#]]
    .assert_eq(brief.split_once("  faults    ").unwrap().0);
    let all = render(&summary, &Options { verbose: true, ..Options::default() }, &PLAIN);
    assert!(all.contains("not checked e\n  not checked in the history: headers (1)\n"), "{all}");
}

#[test]
fn a_promise_without_a_case_is_not_tested() {
    let rows = |requests, leader_changes, verbose| {
        let mut summary = passed();
        let verdict = &mut summary.verdict;
        let cases = [("linearizability", 820), ("service.answered", 10), ("lease", 0)];
        verdict.examined = cases.map(|(name, cases)| (name.to_owned(), cases)).into();
        let seen = [(AVAILABILITY_REQUESTS, requests), (LEADER_CHANGES, leader_changes)];
        verdict.seen.extend(seen.map(|(name, count)| (name.to_owned(), count)));
        let text = render(&summary, &Options { verbose, ..Options::default() }, &PLAIN);
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let idle = rows(0, 0, false);
    assert!(idle.contains("2 passed: keys not tested watches, leases, "), "{idle}");
    assert!(idle.contains(" availability, ") && idle.contains(", a change of leader; "), "{idle}");
    let busy = rows(7, 1, true);
    assert!(busy.contains("2 passed: keys, availability (of 7 requests) not tested"), "{busy}");
    assert!(!busy.contains(" availability, ") && !busy.contains("change of leader"), "{busy}");
    let (_, ids) = busy.split_once("had no case: ").unwrap();
    assert!(ids.contains(" lease, ") && !ids.contains("linearizability"), "{ids}");
}

#[test]
fn the_server_is_the_first_row() {
    for summary in [passed(), broken()] {
        let page =
            render(&summary, &Options { server: Some("etcd"), ..Options::default() }, &PLAIN);
        assert_eq!(page.lines().nth(1), Some("  server     etcd"));
    }
}

#[test]
fn a_fault_that_did_not_fire_says_why() {
    let mut summary = passed();
    let faults = &mut summary.verdict.faults;
    (faults[0].fired, faults[0].skipped) = (0, 4);
    (faults[1].fired, faults[1].effect) = (0, 0);
    let page = page(&summary, None, &PLAIN);
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(page.contains("partition 0 of 4 (skipped: no target)"), "{page}");
    assert!(page.contains("kill 0 of 1 (never triggered)"), "{page}");
}

#[test]
fn a_failure_shows_reason_evidence_and_command() {
    expect![[r#"
        BROKEN  faults/leader-partition  seed 7  planted C3 R2@m1

          linearizable
          get /a began 5 ms after put /a=v2 was acknowledged at revision 3, and was
          answered from revision 2

            0.020000 s  #2 c1 at m1: put /a=v2 → revision 3: done
            0.030000 s  #3 c2 at m3: get /a → revision 2: /a=</script> @2

          also       converge: m2 never answered
          run        64.2 s in 0.6 s; 1204 operations ok, 3 fail, 17 unknown; 5 faults,
                     5 elections
          report     target/reports/faults-leader-partition-7/index.html
          reproduce  cargo sim run scenarios/faults/leader-partition.toml --seed 7 --plant C3 --plant R2@m1
          smaller    cargo sim shrink target/reports/faults-leader-partition-7
          why        cargo sim why target/reports/faults-leader-partition-7
        BROKEN: linearizable  (guide: docs/nightly.md)
    "#]]
    .assert_eq(&page(&broken(), Some(&history()), &PLAIN));
}

#[test]
fn client_visible_violations_follow_the_internal_finding() {
    let mut summary = broken();
    let findings = &mut summary.verdict.findings;
    let found = |verdict, checker: &str| Finding {
        verdict,
        checker: checker.to_owned(),
        reason: "it is so".to_owned(),
        at_ns: Some(5_000_000),
        records: vec![],
    };
    findings[0].checker = "linearizability".to_owned();
    let inside = found(Status::Broken, "observe.one_leader_per_term");
    findings.splice(0..0, [inside.clone(), inside]);
    findings.insert(2, found(Status::Broken, "observe.logs_match"));
    findings.extend(["session", "watch.event"].map(|name| found(Status::Broken, name)));
    findings.push(found(Status::Unknown, "examined"));
    expect![[r#"
        BROKEN  faults/leader-partition  seed 7  planted C3 R2@m1

          raft.one_leader at 0.005000 s
          it is so

          clients saw linearizability: get /a began 5 ms after put /a=v2 was acknowledg…
            0.020000 s  #2 c1 at m1: put /a=v2 → revision 3: done
            0.030000 s  #3 c2 at m3: get /a → revision 2: /a=</script> @2

          also       converge: m2 never answered
                     session: it is so
                     and watch.event, observe.logs_match
          run        64.2 s in 0.6 s; 1204 operations ok, 3 fail, 17 unknown; 5 faults,
                     5 elections
          report     target/reports/faults-leader-partition-7/index.html
          reproduce  cargo sim run scenarios/faults/leader-partition.toml --seed 7 --plant C3 --plant R2@m1
          smaller    cargo sim shrink target/reports/faults-leader-partition-7
          why        cargo sim why target/reports/faults-leader-partition-7
        BROKEN: raft.one_leader  (guide: docs/nightly.md)
    "#]].assert_eq(&page(&summary, Some(&history()), &PLAIN));
}

#[test]
fn without_a_history_the_evidence_is_named_by_id() {
    let page = page(&broken(), None, &PLAIN);
    assert!(page.contains("  #3\n"), "{page}");
    assert!(page.contains("  #2\n"), "{page}");
}

#[test]
fn colours_add_nothing_but_colours() {
    let screen = Screen { palette: Palette::coloured(), ..PLAIN };
    let coloured = page(&broken(), Some(&history()), &screen);
    let mut stripped = String::new();
    let mut rest = coloured.as_str();
    while let Some((before, after)) = rest.split_once('\u{1b}') {
        stripped.push_str(before);
        rest = after.split_once('m').unwrap().1;
    }
    stripped.push_str(rest);
    assert_eq!(stripped, page(&broken(), Some(&history()), &PLAIN));
}

#[test]
fn the_guide_is_left_out_where_it_would_take_a_line() {
    let page = page(&broken(), None, &Screen { width: 40, ..PLAIN });
    assert!(page.ends_with("\nBROKEN: linearizable\n"), "{page}");
}

#[test]
fn one_line_names_the_report_only_of_a_failure() {
    assert_eq!(one_line(&passed(), &PLAIN), "PASS  faults/leader-partition  seed 7");
    assert_eq!(
        one_line(&broken(), &PLAIN),
        "BROKEN  faults/leader-partition  seed 7  planted C3 R2@m1  linearizable  \
         target/reports/faults-leader-partition-7"
    );
}

#[test]
fn every_verdict_says_what_was_not_checked() {
    for mut summary in [passed(), broken()] {
        summary.verdict.notes.push(crate::fixture::not_checked());
        let text = page(&summary, None, &Screen { palette: Palette::plain(), width: 100 });
        assert!(text.contains("\n  not checked 12.0 s to 14.5 s: two epochs\n"), "{text}");
        assert!(!text.contains("not_checked"), "{text}");
    }
}

fn page(
    summary: &crate::summary::RunSummary,
    history: Option<&mettle_checker::history::History>,
    screen: &Screen,
) -> String {
    render(summary, &Options { history, ..Options::default() }, screen)
}
