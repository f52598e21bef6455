//! Each anomaly is reported at the levels that forbid it, and at no other.

use mettle_transactions::Model::{ListAppend, RwRegister};
use mettle_transactions::{Level, Model, Options, Report, check};

use crate::notation::history;

/// The base levels that forbid an anomaly, by the initials of their names.
const ALL: &str = "ru rc cs cv si rr s";
const COMMITTED: &str = "rc cs cv si rr s";
const SKEW: &str = "cv si rr s";

const CASES: &[(&str, Model, &str, &str)] = &[
    ("garbage-read", ListAppend, "x=7", ALL),
    ("duplicate-elements", ListAppend, "x+1 | x=11", ALL),
    ("lost-write", ListAppend, "x+1 | x+2 | later x=2 final", ALL),
    ("lost-write", RwRegister, "x+1 | later x+2 | later x=1 final", ALL),
    ("G0", ListAppend, "x+1 y+1 | x+2 y+2 | x=12 y=21", ALL),
    ("G1a", ListAppend, "x+1 abort | x=1", COMMITTED),
    ("G1a", RwRegister, "x+1 abort | x=1", COMMITTED),
    ("G1b", ListAppend, "x+1 x+2 | x=1", COMMITTED),
    ("G1b", RwRegister, "x+1 x+2 | x=1", COMMITTED),
    ("dirty-update", ListAppend, "x+1 abort | x+2 | x=12", COMMITTED),
    ("future-read", ListAppend, "x=1 x+1", COMMITTED),
    ("future-read", RwRegister, "x=1 x+1", COMMITTED),
    ("incompatible-order", ListAppend, "x+1 | x+2 | x=12 | x=21", COMMITTED),
    ("G1c", ListAppend, "x+1 y=1 | y+1 x=1", COMMITTED),
    ("G1c", RwRegister, "x+1 y=1 | y+1 x=1", COMMITTED),
    ("lost-update", ListAppend, "x= x+1 | x= x+2", "cs cv si rr s"),
    ("lost-update", RwRegister, "x+1 | x=1 x+2 | x=1 x+3", "cs cv si rr s"),
    ("internal", ListAppend, "x+1 x=", "si s"),
    ("internal", RwRegister, "x+1 | x+2 x=1", "si s"),
    ("G-single-item", ListAppend, "x+1 y+1 | x=1 y=", SKEW),
    ("G-single-item", RwRegister, "x+1 y+1 | x=1 y=", SKEW),
    ("G-single-item", ListAppend, "x+1 y+1 unknown | x=1 y=", SKEW),
    ("G-nonadjacent-item", ListAppend, "x+1 | y+1 | x=1 y= | x= y=1", "si rr s"),
    ("G2-item", ListAppend, "x= y+1 | y= x+1", "rr s"),
    ("G2-item", RwRegister, "x= y+1 | y= x+1", "rr s"),
    // The order of a register's versions follows from the level.
    ("G2-item", RwRegister, "x+1 y+1 | x=1 y=1 x+2 | x=1 y=1 y+2", "rr s"),
    ("G-single-item", RwRegister, "x+1 | x=1 x+2 y+1 | x=1 y=1", SKEW),
    ("G-single-item", RwRegister, "x+1 y+1 | x+2 y+2 | x=1 y=2", SKEW),
    ("G-single-item", RwRegister, "x+1 y+1 | y=1 z+1 | z=1 x+2 v+1 | v=1 u+1 | u=1 x=1", SKEW),
    ("G-single-item-process", RwRegister, "p1 x+1 | later p1 x+2 | later p1 x=1", SKEW),
    ("G-single-item-realtime", RwRegister, "x+1 | later x+2 | later x=1", SKEW),
    ("G-single-item-realtime", RwRegister, "x+1 | x+2 | later x=1 | later x=2", SKEW),
    // A key starts with one value that nobody wrote, at most.
    ("G-single-item", RwRegister, "y=1 x+1 y+2 | x=1 y=1", SKEW),
    ("G-single-item-realtime", RwRegister, "x+1 | later x=7", SKEW),
    ("garbage-read", RwRegister, "x= | x=7", ALL),
    ("garbage-read", RwRegister, "x=7 | x=8", ALL),
    ("G0-process", ListAppend, "p1 x+1 | later p1 x+2 | x=21", ALL),
    ("G0-realtime", ListAppend, "x+1 | later x+2 | x=21", ALL),
    ("G1c-process", ListAppend, "p1 x=1 | later p1 x+1", COMMITTED),
    ("G1c-realtime", ListAppend, "x=1 | later x+1", COMMITTED),
    ("G-single-item-process", ListAppend, "p1 x+1 | later p1 x=", SKEW),
    ("G-single-item-realtime", ListAppend, "x+1 | later x=", SKEW),
    ("G-nonadjacent-item-process", ListAppend, "p1 x+1 | p2 y+1 | later p1 y= | p2 x=", "si rr s"),
];

fn report(model: Model, text: &str, level: &str, assumptions: &[&str]) -> Report {
    let mut options = Options::new(level.parse().unwrap());
    options.assumptions = assumptions.iter().map(|name| name.parse().unwrap()).collect();
    check(&history(model, text).unwrap(), &options)
}

fn names(report: &Report) -> Vec<&str> {
    report.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect()
}

#[test]
fn each_anomaly_is_reported_exactly_where_it_is_forbidden() {
    for (name, model, text, bases) in CASES {
        for level in Level::all().map(|level| level.to_string()) {
            let is_strong = level.starts_with("str");
            let is_realtime = is_strong && !level.contains("session");
            let words =
                level.split('-').filter(|word| !["strong", "strict", "session"].contains(word));
            let initials: String = words.map(|word| &word[..1]).collect();
            let is_forbidden = bases.split(' ').any(|base| base == initials)
                && (is_strong || !name.ends_with("-process"))
                && (is_realtime || !name.ends_with("-realtime"));
            let report = report(*model, text, &level, &[]);
            assert_eq!(
                names(&report).contains(name),
                is_forbidden,
                "{name} at {level}: {report:?}"
            );
        }
    }
}

#[test]
fn write_skew_through_real_time_is_forbidden_only_with_it() {
    // The second transaction overlaps both others.
    let mut history = history(ListAppend, "x+1 | later y=").unwrap();
    let [x, y] = ["x", "y"].map(|key| history.name(key));
    let mut long =
        mettle_transactions::Transaction::new(3, 3, mettle_transactions::Outcome::Committed);
    long.call = Some(0);
    long.end = 20;
    let steps = [
        mettle_transactions::Step::Read(x, Vec::new()),
        mettle_transactions::Step::Write(y, 1.into()),
    ];
    history.push(long, &steps).unwrap();
    for level in Level::all() {
        let is_forbidden =
            ["strict-serializable", "strong-repeatable-read"].contains(&&*level.to_string());
        let report = check(&history, &Options::new(level));
        assert_eq!(names(&report), &["G2-item-realtime"][..usize::from(is_forbidden)], "{level}");
    }
}

#[test]
fn an_order_of_versions_needs_its_assumption() {
    for (assumption, text, name) in [
        ("sequential-keys", "p1 x+1 | later p1 x+2 | later p1 x=1", "cyclic-versions"),
        ("linearizable-keys", "x+1 | later x+2 | later x=1", "cyclic-versions"),
        ("linearizable-keys", "x+1 | later x=", "cyclic-versions"),
        ("commit-order", "x+1 c1 | x+2 y+1 c2 | x=1 y=1", "G-single-item"),
        ("empty-start", "x=7", "garbage-read"),
    ] {
        assert_eq!(names(&report(RwRegister, text, "serializable", &[])), [""; 0], "{text}");
        assert_eq!(names(&report(RwRegister, text, "serializable", &[assumption])), [name]);
    }
    let cyclic = "x=2 x+1 | x=1 x+2";
    assert_eq!(names(&report(RwRegister, cyclic, "read-uncommitted", &[])), [""; 0]);
    let report_of_cyclic = report(RwRegister, cyclic, "read-uncommitted", &["wfr-keys"]);
    assert_eq!(names(&report_of_cyclic), ["cyclic-versions"]);
    for level in Level::all() {
        let report =
            report(RwRegister, "x+1 | later x=", &level.to_string(), &["linearizable-keys"]);
        assert_eq!(names(&report)[0], "cyclic-versions");
    }
}

#[test]
fn near_misses_pass() {
    for (model, text) in [
        (ListAppend, "x+1 unknown | later x= final"),
        (ListAppend, "x+1 | x= final"),
        (ListAppend, "x+1 abort | later x+1 | later x=1 final"),
        (ListAppend, "x= y+1 unknown | y= x+1"),
        (RwRegister, "x+1 | x+2 | later x=1 final"),
        (RwRegister, "x=7 | later x=7 x+1 | later x=1"),
        (RwRegister, "x+1 y+1 | x+2 y+2 | x=1 y=1 | x=2 y=2"),
        (RwRegister, "x+1 | later x+2 unknown | later x=1"),
        (RwRegister, "x+1 unknown | later x+2 | later x=1 final"),
    ] {
        assert_eq!(names(&report(model, text, "strict-serializable", &[])), [""; 0], "{text}");
    }
}

#[test]
fn many_readers_and_writers_of_one_version_are_connected_through_hubs() {
    let crowd = "x= | x= | x= | x= | x= | x+2 | x+3 | x+4 | x+5 | x+6";
    let found = |rest: &str| report(ListAppend, &format!("{crowd} | {rest}"), "serializable", &[]);
    assert_eq!(names(&found("x= x+1")), [""; 0]);
    assert_eq!(names(&found("x= y=1 | x+1 y+1")), ["G-single-item"]);
    assert_eq!(names(&found("x= y=1 x+7 | x+1 y+1")), ["G-single-item"]);
}

#[test]
fn a_cycle_has_a_sentence_for_each_edge() {
    let report = report(ListAppend, "x+1 | x+2 y+1 | y=1 x=1 | x=12", "serializable", &[]);
    assert_eq!(
        report.explanation().unwrap(),
        "G-single-item (read skew): 2 transactions form a cycle, so no order explains them; this rules out \
         consistent-view and all stronger levels\n  \
         T2 is before T3, because T3 saw T2's append of 1 to key y.\n  \
         T3 is before T2, because T3 read [1] and did not see T2's append of 2 to key x."
    );
}

#[test]
fn an_edge_explains_the_order_of_versions_on_which_it_rests() {
    let report = report(RwRegister, "x+1 | later x+2 | later x=1", "strict-serializable", &[]);
    assert_eq!(
        report.explanation().unwrap(),
        "G-single-item-realtime (stale read): 2 transactions form a cycle, so no order explains them; this rules \
         out strong-snapshot-isolation and all stronger levels\n  \
         T2 is before T3, because T2 had committed when T3 began.\n  \
         T3 is before T2, because T3 read 1 and did not see T2's write of 2 to key x. There 1 precedes 2, because T1 \
         wrote 1 and had committed before T2 wrote 2."
    );
    assert_eq!(report.anomalies[0].transactions, [2, 3, 1]);
}

#[test]
fn unread_appends_to_one_key_conflict() {
    let found = |text| report(ListAppend, text, "snapshot-isolation", &[]);
    assert_eq!(names(&found("y= x+1 z+1 | x= y+1 z+2")), ["G-single-item"]);
    assert_eq!(names(&found("y= x+1 z+1 | x= y+1 z=")), [""; 0]);
}

#[test]
fn distant_transactions_order_versions_too() {
    let others = "z= | ".repeat(500);
    for (text, level) in [
        (format!("x+1 y+1 | later {others} x+2 y+2 | later {others} x=1 y=2"), "serializable"),
        (format!("x+1 | later {others} x+2 | later {others} x=1"), "strict-serializable"),
    ] {
        assert!(names(&report(RwRegister, &text, level, &[]))[0].starts_with("G-single-item"));
    }
}

#[test]
fn bad_input_is_named() {
    let error = history(ListAppend, "x+1 | x+1").unwrap_err();
    assert_eq!(error, "1 of key x is written twice, by T1 and by T2");
    assert!("serialisable".parse::<Level>().unwrap_err().contains("the levels are"));
}
