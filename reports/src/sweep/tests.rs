//! Tests of failure groups, the matrix and the page.

use super::*;
use crate::fixture;
use crate::verdict::{Bucket, Finding, Status, Verdict};

fn failure(checker: &str, seed: u64, reason: &str) -> Failure {
    let mut finding = Finding::new(Status::Broken, checker, reason.into()).with_stated_anomaly();
    finding.fatal_message = reason.split_once(" exited: ").map(|(_, message)| message.to_owned());
    Failure::new("broken", &Bucket::of(&finding), seed, &finding, "run <x>")
}

/// Returns a run with network and process faults, and three cases of one check.
fn run(features: &[&str], check: &str) -> Verdict {
    let seen = features.iter().map(|it| (format!("feature {it}"), 1)).collect();
    Verdict { seen, examined: [(check.into(), 3)].into(), ..fixture::passed() }
}

fn coverage(runs: &[Verdict]) -> Coverage {
    let mut all = Coverage::default();
    for run in runs {
        all.add(run);
    }
    all
}

#[test]
fn messages_of_one_violation_form_one_group_and_panics_do_not() {
    let all = groups(&[
        failure("no_panic", 1, "panic: m1 panicked: gone"),
        failure("no_panic", 2, "panic: m1 panicked: overflow"),
        failure("epoch.durable", 5, "lost write: m1 returned 97 keys without /w/1"),
        failure("epoch.durable", 3, "lost write: m2 returned 5 keys without /w/7"),
        failure("epoch.durable", 4, "lost write: two writes claim revision 7"),
    ]);
    assert_eq!((all.len(), &*all[0].title, all[0].count), (3, "epoch.durable: lost write", 3));
    assert_eq!(
        all[0].messages.iter().map(|it| (it.first_seed, it.count)).collect::<Vec<_>>(),
        [(3, 2), (4, 1)]
    );
    assert_eq!(all[2].title, "no_panic: panic: m1 panicked: overflow");
}

#[test]
fn an_exit_that_a_message_quotes_separates_its_group() {
    let unserved = |seed, why: &str| {
        failure("operator.serves", seed, &format!("unavailability: m1 does not serve ({why})"))
    };
    let all = groups(&[
        unserved(1, "m1 exited: the WAL belongs to member 7"),
        unserved(2, "m2 exited: the WAL belongs to member 9"),
        unserved(3, "no response"),
    ]);
    assert_eq!(all.iter().map(|it| it.count).collect::<Vec<_>>(), [2, 1]);
}

#[test]
fn groups_follow_what_a_shrunk_failure_needs() {
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect();
    let found = |seed, check, anomaly: &str, request, actions, is_shrunk: bool| Failure {
        request: words(request),
        actions: words(actions),
        small: is_shrunk.then(|| Shrunk::new(0, 0, true, "", "")),
        ..failure(check, seed, &format!("{anomaly}: it broke"))
    };
    let all = groups(&[
        found(1, "linearizability", "lost write", "RangeStream range sort_target", "", true),
        found(
            2,
            "serializable",
            "inconsistent read",
            "RangeStream range serializable sort_target",
            "",
            true,
        ),
        found(
            3,
            "linearizability",
            "wrong response",
            "RangeStream limit range sort_target",
            "loss",
            false,
        ),
        found(4, "linearizability", "lost write", "range", "kill", true),
        found(5, "linearizability", "lost write", "put", "power_loss", true),
        found(6, "linearizability", "lost write", "range", "clock_step partition", true),
        found(7, "linearizability", "lost write", "range", "bit_rot", false),
        found(8, "linearizability", "lost write", "txn", "crash_loop loss", false),
        found(9, "linearizability", "lost write", "RangeStream range sort_target", "", false),
    ]);
    let listed: Vec<_> = all.iter().map(|it| (it.count, it.signature.as_str())).collect();
    assert_eq!(
        listed,
        [
            (4, "broken wrong read (needs RangeStream, range, sort_target)"),
            (3, "broken linearizability: lost write (needs crash)"),
            (1, "broken linearizability: lost write (needs clock fault, network fault)"),
            (1, "broken linearizability: lost write"),
        ]
    );
}

#[test]
fn an_empty_cell_is_a_need_or_part_of_one_gap() {
    let mut unfired = run(&["arbiter"], "lease");
    unfired.faults[0].fired = 0;
    let gaps = coverage(&[
        run(&["single_member"], "lease"),
        run(&["auth"], "auth.denied"),
        run(&["arbiter"], "auth.denied"),
        unfired,
    ])
    .gaps();
    let about = |word| gaps.iter().filter(|it| it.contains(word)).collect::<Vec<_>>();
    assert_eq!(about("proxy"), ["no run with proxy"]);
    assert_eq!(
        about("arbiter"),
        ["no run with auth and arbiter", "no case for leases with arbiter and network faults"]
    );
    assert_eq!(about("with auth")[0], "no case for leases with auth");
}

#[test]
fn merged_shards_count_like_one_sweep() {
    let check = "observe.one_leader_per_term";
    let mut runs = [run(&["single_member"], check), run(&["auth"], check), run(&["auth"], "lease")];
    runs[1].notes.push(fixture::not_checked());
    let mut routine = fixture::not_checked();
    routine.reason.insert_str(0, crate::verdict::HISTORY_SKIPS);
    runs[2].notes.push(routine);
    let mut all = coverage(&runs[..1]);
    all.merge(&coverage(&runs[1..]));
    assert_eq!(all, coverage(&runs));
    let totals = all.checks["raft.one_leader"];
    assert_eq!((totals.runs, totals.runs_with_several_members, totals.cases), (2, 1, 6));
    assert_eq!((all.operations, all.cell(["auth", "process faults", "raft"])), (3 * 1224, 3));
    assert_eq!(
        all.rows(),
        [("not checked", format!("in 1 run: {}", fixture::not_checked().reason))]
    );
}

#[test]
fn text_stays_text() {
    let failure = Failure { report: Some("javascript:<x>#".into()), ..failure("<x>", 1, "<x>") };
    let sections = page::sections(&[failure], &coverage(&[run(&["<x>"], "<x>")]));
    let page = page::document("<x>", "<x>", "<x>", &["<x>".into()], &sections);
    assert!(!page.contains("<x>") && !page.contains("http"));
    assert!(page.contains("href=\"javascript%3A%3Cx%3E%23/index.html\""));
}

#[test]
fn excuses_are_counted_in_a_run_and_summed_in_a_sweep() {
    let mut run = fixture::passed();
    run.seen.insert("excuse full_disk".to_owned(), 2);
    assert!(
        crate::view::of(&run, None, crate::excerpt::Excerpt::default())
            .to_string()
            .contains("full_disk ×2")
    );
    assert_eq!(
        crate::summary::fields(&run, crate::summary::Cost::default(), "")["excuses"]["full_disk"],
        2
    );
    let mut coverage = Coverage::default();
    coverage.add(&run);
    coverage.merge(&coverage.clone());
    assert!(coverage.rows().contains(&("excused", "full_disk ×4".to_owned())));
    assert!(super::page::sections(&[], &coverage).contains("full_disk: 4 uses"));
}
