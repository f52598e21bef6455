//! Tests `mettle-check` on the models that need no search. Their rules have tests in their own crates.

use crate::run_binary::{directory, edn, expect, expect_of, run, sequential};

fn write_skew() -> String {
    edn("0 invoke txn [[:r 1 nil] [:append 2 7]]; 1 invoke txn [[:r 2 nil] [:append 1 8]]; \
         0 ok txn [[:r 1 []] [:append 2 7]]; 1 ok txn [[:r 2 nil] [:append 1 8]]")
}

#[test]
fn a_cycle_is_explained_at_the_levels_that_forbid_it() {
    let path = directory("skew", &[("history", &write_skew())]).join("history");
    let at = |level| ["--model", "list-append", "--isolation", level];
    expect(&path, &at("snapshot-isolation"), 0, "PASS");
    expect(&path, &at("serializable"), 1, "T1 is before T2, because T1 read []");
    expect(&path, &["--model", "list-append", "--json"], 1, r#""kind":"rw""#);
    expect(&path, &at("serialisable"), 4, "unknown isolation level");
}

#[test]
fn an_assumption_applies_if_it_is_given_or_the_level_implies_it() {
    let text = sequential("txn [[:w 1 1]]; txn [[:w 1 2]]; txn [[:r 1 nil]] -> [[:r 1 1]]");
    expect_of("assumed", &text, &["--model", "rw-register"], 1, "(stale read)");
    let flags =
        ["--model", "rw-register", "--isolation", "serializable", "--assume", "linearizable-keys"];
    expect_of("assumed", &text, &flags[..4], 0, "PASS");
    expect_of("assumed", &text, &flags, 1, "cyclic-versions");
    let flags = [&["--model", "list-append"], &flags[2..]].concat();
    expect_of("assumed", &text, &flags, 4, "--assume needs --model rw-register;");
}

#[test]
fn a_transaction_may_have_any_name() {
    let text = edn("0 invoke write [[:w 3 1]]; 0 ok write [[:w 3 1]]; \
         1 invoke read [[:r 3 nil] [:r 4 nil]]; 1 info read [[:r 3 nil] [:r 4 nil]]; \
         3 info write [[:w 4 1]]; \
         2 invoke read [[:r 3 nil] [:r 4 nil]]; 2 ok read [[:r 3 1] [:r 4 1]]");
    let flags = ["--model", "rw-register", "--assume", "empty-start"];
    expect_of("named", &text, &flags, 0, "PASS");
    expect_of("named", &text.replace("[:r 3 1]", "[:r 3 nil]"), &flags, 1, "(stale read)");
}

#[test]
fn each_independent_key_is_checked_by_itself() {
    for (model, write, read, right, wrong) in [
        ("set-full", "add [K 1]", "read [K nil]", "#{1}", "#{}"),
        ("log", "append [K 1]", "read [K nil]", "[1]", "[]"),
        ("counter", "add [K 1]", "read [K nil]", "1", "2"),
        ("total-queue", "enqueue [K 1]", "drain [K nil]", "[1]", "[]"),
        (
            "list-append",
            "txn [K [[:append 0 1]]]",
            "txn [K [[:r 0 nil]]]",
            "[[:r 0 [1]]]",
            "[[:r 0 []]]",
        ),
        (
            "kafka",
            "send [K [[:send 0 1]]]",
            "poll [K [[:poll]]]",
            "[[:poll {0 [[0 1]]}]]",
            "[[:poll {0 [[0 2]]}]]",
        ),
    ] {
        for (last, code, words) in [(right, 0, "PASS"), (wrong, 1, "1 of 2 keys is broken: 8")] {
            let of = |key, result| format!("{write}; {read} -> [K {result}]").replace('K', key);
            let text = sequential(&format!("{}; {}", of("7", right), of("8", last)));
            let (found, output) =
                run(&directory("independent", &[("h", &text)]).join("h"), &["--model", model]);
            let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(found == code && output.contains(words), "{model}: {output}");
        }
    }
    let set = |text, code, words| {
        expect_of("pairs", &sequential(text), &["--model", "set-full"], code, words);
    };
    set("add [7 1]; read nil -> #{[7 1]}", 0, "PASS");
    set("add [7 1]; add [8 1]; read [7 nil] -> [7 #{1}]", 3, "no read succeeded");
    set("read [7 nil] -> [7 #{}]; add 1", 4, "has no key");
    set("read [7 nil] -> [8 #{}]", 4, "lacks the key");
}

#[test]
fn an_assign_keeps_the_position_unless_it_seeks() {
    let poll = "poll [[:poll]] -> [[:poll {4 [[0 1]]}]]";
    let text = sequential(&format!("send [[:send 4 1]]; {poll}; assign [4 5]; {poll}"));
    expect_of("assign", &text, &["--model", "kafka"], 1, "out of order");
    let text = text.replace("[4 5]", "[4 5], :seek-to-beginning? true");
    expect_of("assign", &text, &["--model", "kafka"], 0, "PASS");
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
        (&overdrawn, &["--negative-balances", "--total", "5"], 0, "PASS"),
        (&overdrawn, &["--negative-balances", "--total", "6"], 1, "5 instead of 6"),
        (&stale, &[], 1, "a transfer is lost"),
        (&stale, &["--isolation", "snapshot-isolation"], 0, "not checked  transfers"),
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
        ("start-partition", 0, "not checked  grants of a held lock"),
        ("start-partition stop-partition", 1, "a lock has two holders"),
        ("isolate", 0, "not checked  grants of a held lock"),
        ("isolate heal", 1, "a lock has two holders"),
    ] {
        expect_of("holders", &history(fault), &["--model", "fenced-lock"], code, words);
    }
}
