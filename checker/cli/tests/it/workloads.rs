//! Tests `mettle-check` on the models that need no search. Their rules have tests in their own crates.

use crate::run_binary::{directory, edn, expect, expect_of, sequential};

fn write_skew() -> String {
    edn("0 invoke txn [[:r 1 nil] [:append 2 7]]; 1 invoke txn [[:r 2 nil] [:append 1 8]]; \
         0 ok txn [[:r 1 []] [:append 2 7]]; 1 ok txn [[:r 2 nil] [:append 1 8]]")
}

#[test]
fn a_cycle_is_explained_at_the_levels_that_forbid_it() {
    let path = directory("skew", &[("history", &write_skew())]).join("history");
    let at = |level| ["--model", "list-append", "--isolation", level];
    expect(&path, &at("snapshot-isolation"), 0, "legal");
    expect(&path, &at("serializable"), 1, "T1 is before T2, because T1 read []");
    expect(&path, &["--model", "list-append", "--json"], 1, r#""kind":"rw""#);
    expect(&path, &at("serialisable"), 4, "unknown isolation level");
}

#[test]
fn an_assumption_applies_only_when_it_is_given() {
    let text = sequential("txn [[:w 1 1]]; txn [[:w 1 2]]; txn [[:r 1 nil]] -> [[:r 1 1]]");
    expect_of("assumed", &text, &["--model", "rw-register"], 0, "legal");
    let flags = ["--model", "rw-register", "--assume", "linearizable-keys"];
    expect_of("assumed", &text, &flags, 1, "broken");
}

#[test]
fn a_kill_may_lose_only_recent_writes() {
    let text = r#"[
{"time":0,"process":0,"type":"invoke","f":"add","value":1},
{"time":1000000,"process":0,"type":"ok","f":"add","value":1},
{"time":501000000,"process":"nemesis","type":"info","f":"kill","value":null},
{"time":900000000,"process":0,"type":"invoke","f":"read","value":null},
{"time":901000000,"process":0,"type":"ok","f":"read","value":[]}
]"#;
    let within = |ms| ["--model", "set-full", "--lost-writes-ms", ms];
    expect_of("recent", text, &within("500"), 0, "1 lost write, acknowledged up to 500 ms");
    expect_of("recent", text, &within("499"), 1, "lost: 1");
}

#[test]
fn input_that_does_not_fit_the_model_is_rejected() {
    let twice = sequential("txn [[:append 1 1]]; txn [[:append 1 1]]");
    let set = sequential("add 1; read nil -> [1]");
    for (text, flags, words) in [
        (&twice, &["--model", "list-append"][..], "is written twice"),
        (&write_skew(), &["--model", "rw-register"], "expected steps"),
        (&set, &["--model", "bank"], "`add` is not an operation of this model"),
        (&set, &["--model", "set-full", "--isolation", "serializable"], "--isolation needs"),
        (&set, &["--model", "set-full", "--stale-reads-ms", "1"], ":time"),
    ] {
        expect_of("misfit", text, flags, 4, words);
    }
}
