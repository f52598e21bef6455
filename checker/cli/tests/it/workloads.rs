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

#[test]
fn a_bank_has_jepsens_options() {
    let transfer = "transfer {:from 0, :to 1, :amount 7}";
    let overdrawn =
        sequential(&format!("read nil -> {{0 5}}; {transfer}; read nil -> {{0 -2, 1 7}}"));
    let stale = sequential(&format!("read nil -> {{0 9}}; {transfer}; read nil -> {{0 9}}"));
    let reset = edn(":nemesis info initial-state [9 0]")
        + &sequential(&format!("{transfer}; read nil -> [9 0]"));
    for (text, flags, code, words) in [
        (&overdrawn, &[][..], 1, "a balance is negative"),
        (&overdrawn, &["--negative-balances", "--total", "5"], 0, "legal"),
        (&overdrawn, &["--negative-balances", "--total", "6"], 1, "5 instead of 6"),
        (&stale, &[], 1, "a transfer is lost"),
        (&stale, &["--isolation", "snapshot-isolation"], 0, "not checked: transfers"),
        (&reset, &[], 1, "a transfer is lost"),
    ] {
        expect_of("bank", text, &[&["--model", "bank"], flags].concat(), code, words);
    }
    expect_of(
        "bank",
        &stale,
        &["--model", "counter", "--total", "9"],
        4,
        "--total needs --model bank",
    );
}

#[test]
fn only_a_fault_of_its_time_excuses_a_second_holder_of_a_lock() {
    let history = |fault: &str| {
        let nemesis = fault.split(' ').map(|name| {
            format!("{{:time 0, :process :nemesis, :type :info, :f :{name}, :value nil}}\n")
        });
        let acquire = |token: u64| {
            let entry = format!("{{:time 900000000{token}, :process {token}, :f :acquire");
            format!("{entry}, :type :invoke}}\n{entry}, :type :ok, :value {token}}}\n")
        };
        nemesis.chain([1, 2].map(acquire)).collect::<String>()
    };
    for (fault, code, words) in [
        ("start-partition", 0, "not checked: grants of a held lock"),
        ("start-partition stop-partition", 1, "a lock has two holders"),
        ("isolate", 0, "not checked: grants of a held lock"),
        ("isolate heal", 1, "a lock has two holders"),
    ] {
        expect_of("holders", &history(fault), &["--model", "fenced-lock"], code, words);
    }
}
