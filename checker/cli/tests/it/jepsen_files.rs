//! Tests `mettle-check` on the files and directory layouts that Jepsen and Maelstrom write.

use crate::run_binary::{directory, edn, expect, expect_of, run, sequential};

/// A stale read in the format of `history.txt`.
const STALE: &str = "4\t:invoke\t:write\t\"a\"\n4\t:ok\t:write\t\"a\"\n:nemesis\t:info\t:kill\tnil\n\
                     4\t:invoke\t:write\t\"b\"\n4\t:ok\t:write\t\"b\"\n\
                     7\t:invoke\t:read\tnil\n7\t:ok\t:read\t\"a\"\n";

fn log(logger: &str) -> String {
    let line = |line| {
        format!("2026-08-01 10:00:00,000{{GMT}}\tINFO\t[jepsen worker 0] {logger}: {line}\n")
    };
    STALE.lines().map(line).collect()
}

#[test]
fn every_form_of_a_history_gets_its_verdict() {
    let preamble = "2026-08-01 INFO [main] installing a package\n".repeat(10_000);
    let comments = "; a comment\n".repeat(10_000);
    let as_edn = sequential("write \"a\"; write \"b\"; read nil -> \"a\"");
    let (old, new) = (log("jepsen.util"), log("jepsen.print"));
    for text in [STALE, &old, &new, &(preamble + &new), &as_edn, &(comments + &as_edn)] {
        for (mark, ending) in [("", "\n"), ("", "\r"), ("\u{feff}", "\r\n")] {
            let text = mark.to_owned() + &text.replace('\n', ending);
            expect_of("forms", &text, &[], 1, "stale read: read by c");
        }
    }
}

#[test]
fn v1_accepts_any_line_ending_and_quoted_numbers() {
    let put = r#"{"id":1,"process":1,"op":"put","call_ns":1,"return_ns":2,"outcome":"ok","request":{"key":"7","value":"8"},"response":{"header":{"member_id":"18446744073709551615","revision":"2"}}}"#;
    for ending in ["\n", "\r", "\r\n"] {
        expect_of("own", &format!("{{\"version\":1}}{ending}{put}{ending}"), &[], 0, "2 revisions");
    }
}

#[test]
fn a_history_without_a_success_is_unknown_in_every_format() {
    let refused = r#"{"id":1,"process":1,"op":"put","call_ns":1,"return_ns":2,"outcome":"fail","request":{"key":"a"},"response":{"error":{"code":"Unavailable","message":"connection refused"}}}"#;
    for (text, counts) in [
        (
            edn("0 invoke write 1; 0 info write 1; 1 invoke read nil; 1 fail read nil"),
            "(1 failed, 1 of",
        ),
        ("INFO  jepsen.util - 0\t:invoke\t:write\t1\n".to_owned(), "(0 failed, 1 of"),
        (
            "{:process 0, :type :invoke, :f :put, :key \"k\", :value \"v\"}".to_owned(),
            "(0 failed, 1 of",
        ),
        (format!("{{\"version\":1}}\n{refused}\n"), "(1 failed, 0 of"),
    ] {
        expect_of("nothing", &text, &[], 3, &format!("no operation succeeded {counts}"));
    }
}

#[test]
fn failed_and_skipped_entries_are_counted() {
    let text = sequential("write 1")
        + &edn("1 invoke write 2; 1 fail write 2; 2 info note nil; 3 invoke read nil");
    expect_of("counted", &text, &[], 0, "1 operations ok, 1 failed, 1 unknown, 1 skipped");
    expect_of("counted", &text, &["--json"], 0, r#""skipped":1,"#);
}

#[test]
fn every_run_in_a_store_is_checked_once() {
    let legal = sequential("write 1; read nil -> 1");
    let files = [
        ("kv/2026-01/history.edn", &legal[..]),
        ("kv/2026-01/history.txt", STALE),
        ("kv/2026-01/independent/0/history.edn", &legal),
        ("kv/2026-02/jepsen.log", &log("jepsen.print")),
    ];
    let store = directory("store", &files);
    std::os::unix::fs::symlink("kv/2026-02", store.join("current"))
        .expect("the symlink can be created");
    std::os::unix::fs::symlink("2026-02", store.join("kv/latest"))
        .expect("the symlink can be created");
    let (code, text) = run(&store, &[]);
    assert_eq!((code, text.matches("PASS  ").count(), text.matches("BROKEN: ").count()), (1, 1, 1));
    expect(&store.join("kv/latest"), &[], 1, "stale read");
    expect(&store, &["--html", "unwritten.html"], 4, "--html accepts only one history");
}

#[test]
fn unsupported_input_is_rejected_with_its_cause() {
    let two = format!("{0}INFO [main] jepsen.core: Running test\n{0}", log("jepsen.print"));
    for (text, words) in [
        (sequential("txn [[:append 1 2]]"), "transactions (:f :txn) need a model"),
        (
            sequential("enqueue 1"),
            "`:enqueue 1` is not an operation of the model cas-register; pass --model fifo-queue",
        ),
        (two, ":8: the log contains a second test"),
        ("2026-08-01 some other log\n".to_owned(), "known formats are v1 ("),
        ("{\"level\":\"info\"}\n".to_owned(), "known formats are v1 ("),
    ] {
        expect_of("refused", &text, &[], 4, words);
    }
}

#[test]
fn the_nemesis_is_drawn() {
    let faults = ":nemesis info start-partition nil; :nemesis info start-partition :majority; \
                  :nemesis info kill :one; :nemesis info kill :one; \
                  :nemesis info stop-partition nil; :nemesis info stop-partition :healed";
    let directory =
        directory("nemesis", &[("history.edn", &(edn(faults) + &sequential("write 1")))]);
    let page = directory.join("page.html");
    expect(&directory, &["--html", page.to_str().expect("UTF-8")], 0, "nemesis faults: 2");
    let page = std::fs::read_to_string(page).expect("test file I/O succeeds");
    assert!(page.contains(
        r#""family":"network","meanwhile":"running","target":":majority","start":0,"end":5"#
    ));
    assert!(page.contains(
        r#""family":"process","meanwhile":"running","target":":one","start":2,"end":null"#
    ));
}

#[test]
fn the_page_shows_times_if_all_operations_have_them_on_one_clock() {
    let page = |times: [&str; 4]| {
        let events =
            edn("0 invoke write 1; :nemesis info kill :one; 0 ok write 1; 0 invoke read nil");
        let timed = events
            .lines()
            .zip(times)
            .map(|(line, ns)| line.replace('}', &format!(" :time {ns}}}")));
        let directory =
            directory("times", &[("history.edn", &timed.collect::<Vec<_>>().join("\n"))]);
        let page = directory.join("page.html");
        expect(&directory, &["--html", page.to_str().expect("UTF-8")], 0, "PASS");
        std::fs::read_to_string(page).expect("test file I/O succeeds")
    };
    let timed = page(["1000", "3000", "8000", "7990"]);
    for part in [r#""counted":false"#, r#""call":[0,7000],"took":[7000,-1]"#, r#""start":2000"#] {
        assert!(timed.contains(part), "{part}");
    }
    assert!(page(["1000", "nil", "8000", "9000"]).contains(r#""counted":false"#));
    for times in [["1", "2", "nil", "4"], ["5000000000", "2", "3", "4"], ["0", "0", "0", "0"]] {
        assert!(page(times).contains(r#""counted":true"#), "{times:?}");
    }
}

#[test]
fn control_characters_stay_text() {
    let text = "{:process 0, :type :invoke, :f :get, :key \"\u{1b}[2J\u{202e}\"}\n\
                {:process 0, :type :ok, :f :get, :key \"\u{1b}[2J\u{202e}\", :value \"\u{9b}\"}";
    let directory = directory("controls", &[("a\u{7}.edn", text)]);
    let (file, page) = (directory.join("a\u{7}.edn"), directory.join("page.html"));
    let (code, shown) = run(&file, &["--html", page.to_str().expect("UTF-8")]);
    assert!(
        code == 1 && shown.contains(r"a\u0007.edn") && shown.contains(r"\u001b[2J\u202e"),
        "{shown}"
    );
    let page = std::fs::read_to_string(page).expect("test file I/O succeeds");
    for text in [shown, page, run(&file, &["--json"]).1, run(&file, &["--model", "set"]).1] {
        assert!(!text.contains(['\u{7}', '\u{1b}', '\u{9b}', '\u{202e}']));
    }
}

#[test]
fn long_keys_can_be_told_apart() {
    let key = |name: &str| format!("/registry/pods/{name}/{}", "x".repeat(60));
    let put = |id: u64, name: &str| {
        format!(
            r#"{{"id":{id},"process":{id},"op":"put","call_ns":{id}0,"return_ns":{id}5,"outcome":"ok","request":{{"key":"{}"}},"response":{{"header":{{"revision":2}}}}}}"#,
            key(name)
        )
    };
    let text = format!("{{\"version\":1}}\n{}\n{}\n", put(1, "namespace-a"), put(2, "namespace-b"));
    let directory = directory("keys", &[("history.ndjson", &text)]);
    let page = directory.join("page.html");
    let (_, shown) = run(&directory, &["--html", page.to_str().expect("UTF-8")]);
    assert!(
        shown.contains("BROKEN: lost write") && shown.contains("/registry/pods/n…xxx"),
        "{shown}"
    );
    for text in [shown, std::fs::read_to_string(page).expect("test file I/O succeeds")] {
        assert!(text.contains(&key("namespace-a")) && text.contains(&key("namespace-b")));
    }
}
