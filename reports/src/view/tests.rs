//! Tests of what a verdict says, and in which order.

use expect_test::expect;

use super::*;
use crate::fixture::{broken, commands, not_checked, passed};
use crate::verdict::{AVAILABILITY_REQUESTS, CHECKED_OPERATIONS};

fn text(verdict: &Verdict, check: Option<&str>) -> String {
    with_report(verdict, check, Excerpt::default(), "report".as_ref(), &commands()).to_string()
}

#[test]
fn a_pass_says_what_was_proved_under_which_faults_and_what_was_not_tested() {
    let mut verdict = passed();
    verdict.examined = [("linearizability", 820), ("service.answered", 10), ("lease", 0)]
        .map(|(name, cases)| (name.to_owned(), cases))
        .into();
    let seen = [(AVAILABILITY_REQUESTS, 0), (LEADER_CHANGES, 0), (CHECKED_OPERATIONS, 1200)];
    verdict.seen.extend(seen.map(|(name, count)| (name.to_owned(), count)));
    verdict.faults.push(FaultCount {
        name: "wipe".to_owned(),
        armed: 1,
        fired: 0,
        effect: 0,
        skipped: 1,
    });
    verdict.notes.push(not_checked());
    expect![[r"
        PASS  faults/leader-partition  seed 7  (3 nodes, 64.2 s simulated)
          safety       1204 operations are linearizable
          operations   1204 ok (4 of them NOT checked), 3 failed, 17 of unknown outcome
          checks       2 passed: keys
          faults       partition ×4 (3 with effect), kill ×1; never fired: wipe (skipped: no target)
          not tested   watches, leases, permissions, locks, availability, raft, storage, membership, recovery, a change of leader
          not checked  12.0 s to 14.5 s: two epochs
          hash         3f2a9c0d5e6b71844aa0192837465bcd
          report       report/index.html"]].assert_eq(&text(&verdict, None));

    verdict.seen.extend([(AVAILABILITY_REQUESTS.to_owned(), 7), (LEADER_CHANGES.to_owned(), 1)]);
    let busy = text(&verdict, None);
    assert!(
        busy.contains("2 passed: keys, availability (of 7 requests)\n")
            && busy.contains("; 1 change of leader\n"),
        "{busy}"
    );
    assert!(!busy.contains(" availability, ") && !busy.contains("a change of leader"), "{busy}");
}

#[test]
fn a_failure_leads_with_what_a_client_saw_and_every_command_follows_that() {
    let mut verdict = broken();
    let inside = Finding::new(
        Status::Broken,
        "observe.committed_early",
        "m1 commits before its sync".to_owned(),
    );
    verdict.findings.insert(0, Finding { at_ns: Some(25_000_000), ..inside });
    verdict.other_courses.insert("linearizability".to_owned(), std::mem::take(&mut verdict.course));
    verdict.notes.push(not_checked());
    verdict.conclude();
    expect![[r"
        BROKEN: stale read (linearizability, after observe.committed_early)
          faults/leader-partition  seed 7  planted C3 R2@m1  (3 nodes, 64.2 s simulated)

          get /a began 5 ms after put /a=v2 was acknowledged at revision 3, and was answered from revision 2

            0.020000 s  #2 c1 at m1: put /a=v2 → revision 3: done
            0.025000 s  observe.committed_early fails: m1 commits before its sync
            0.030000 s  #3 c2 at m3: get /a → revision 2: /a=</script> @2

          also         converge: m2 never answered
          run          5 faults; 1204 operations ok, 3 failed, 17 of unknown outcome
          not checked  12.0 s to 14.5 s: two epochs
          report       report/index.html
          reproduce    mettle replay target/simulations/x/seed-7
          next         mettle shrink target/simulations/x/seed-7"]].assert_eq(&text(&verdict, None));
    let other = text(&verdict, Some("converge"));
    assert!(
        other.contains("index.html#finding=converge") && other.ends_with("seed-7 --check converge"),
        "{other}"
    );
}

#[test]
fn nodes_have_their_names_except_in_the_words_of_the_system() {
    let mut verdict =
        Verdict { nodes: ["proxy", "db1", "m3"].map(str::to_owned).into(), ..passed() };
    let exit = Finding::new(
        Status::Broken,
        "no_exit",
        "m2 exited: I am m2; m1's disk (m1) and m3 have /data/m1".to_owned(),
    );
    verdict.findings = vec![exit.quoting("I am m2")];
    verdict.conclude();
    let text = text(&verdict, None);
    assert!(
        text.contains("db1 exited: I am m2; proxy's disk (proxy) and m3 have /data/m1\n"),
        "{text}"
    );
    assert!(text.contains("  nodes        proxy is m1, db1 is m2\n"), "{text}");
}

#[test]
fn a_verdict_whose_findings_have_no_fields_opens_with_its_anomaly() {
    let report = tempfile::tempdir().unwrap();
    std::fs::write(report.path().join("verdict.json"), include_str!("without-fields.json"))
        .unwrap();
    let view = of_report(report.path(), None, &commands()).unwrap();
    assert_eq!(view.headline().unwrap(), "lost write (linearizability, after raft.commit_durable)");
    assert!(!view.story.is_empty());
}
