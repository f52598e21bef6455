//! End-to-end tests of `mettle-check`: exit codes, HTML and `JUnit` reports, and bad input.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::world::{Shape, legal};
use mettle_checker::history::*;

fn dir() -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).to_owned();
    std::fs::create_dir_all(&dir).expect("the directory can be created");
    dir
}

fn mettle_check(args: &[&str]) -> (i32, String, String) {
    let Output { status, stdout, stderr } = Command::new(env!("CARGO_BIN_EXE_mettle-check"))
        .args(args)
        .output()
        .expect("mettle-check starts");
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    (status.code().expect("no signal killed the process"), text(stdout), text(stderr))
}

/// Runs `mettle-check` with `input` on stdin.
fn piped(args: &[&str], input: &[u8]) -> (i32, String, String) {
    let mut child = Command::new(env!("CARGO_BIN_EXE_mettle-check"))
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("mettle-check starts");
    // The process may reject the input and exit before it has read all of it.
    let _ = child.stdin.take().expect("stdin is piped").write_all(input);
    let Output { status, stdout, stderr } = child.wait_with_output().expect("the child exits");
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    (status.code().expect("no signal killed the process"), text(stdout), text(stderr))
}

fn file(name: &str, bytes: &[u8]) -> String {
    let path = dir().join(name);
    std::fs::write(&path, bytes).expect("test file I/O succeeds");
    path.display().to_string()
}

fn recorded() -> History {
    legal(Shape { operations: 200, watchers: 2, ..Shape::default() })
}

#[test]
fn legal_is_0() {
    let path = file(
        "legal.ndjson",
        &recorded().write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let (code, out, err) = mettle_check(&[&path]);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(
        out.starts_with("PASS  ")
            && out.contains(" are linearizable")
            && out.contains(" revisions; "),
        "{out}"
    );
    let marked =
        [b"\xef\xbb\xbf", &std::fs::read(&path).expect("test file I/O succeeds")[..]].concat();
    assert_eq!(
        mettle_check(&[&file("marked.ndjson", &marked)]).0,
        0,
        "a byte order mark must be accepted"
    );
    let (code, out, _) = mettle_check(&["--json", &path]);
    let json: serde_json::Value =
        serde_json::from_str(&out).expect("the output is one JSON object");
    assert_eq!((code, &json["verdict"]), (0, &"legal".into()));
    assert_eq!(out.lines().count(), 1);
}

#[test]
fn a_simulator_report_directory_is_read_as_its_history() {
    let report = dir().join("own-report");
    std::fs::create_dir_all(&report).expect("the directory is accessible");
    let path = file(
        "own-report/history.ndjson",
        &recorded().write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let report = report.display().to_string();
    let (code, out, err) = mettle_check(&[&report]);
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert_eq!(out, mettle_check(&[&path]).1.replace(&path, &report));
}

#[test]
fn verdict_colour_follows_the_environment() {
    let path = file(
        "coloured.ndjson",
        &recorded().write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let first_line = |variables: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mettle-check"));
        command.arg(&path).env_clear().envs(variables.iter().map(|variable| (variable, "1")));
        let out = String::from_utf8(command.output().expect("mettle-check starts").stdout)
            .expect("valid UTF-8");
        out.lines().next().expect("the first line has the verdict").replace(&path, "")
    };
    assert_eq!(first_line(&["CLICOLOR_FORCE"]), "\x1b[1m\x1b[32mPASS\x1b[0m  ");
    assert_eq!(first_line(&["CLICOLOR_FORCE", "NO_COLOR"]), "PASS  ");
    assert_eq!(first_line(&[]), "PASS  ", "output to a pipe must have no colours");
}

#[test]
fn broken_is_1() {
    let mut history = recorded();
    for record in &mut history.records {
        if let Some(Response::Range(range)) = &mut record.response {
            range.count += 1;
            break;
        }
    }
    let path = file(
        "broken.ndjson",
        &history.write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let (code, out, _) = mettle_check(&[&path]);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains(" (linearizability)\n") && out.contains("  revision     "), "{out}");
    assert!(
        out.contains("; write order not established; ") && !out.contains(" 0 revisions"),
        "{out}"
    );
    assert!(out.contains("    #") && out.contains("  get "), "{out}");
    let html = dir().join("broken.html").display().to_string();
    let (code, _, err) = mettle_check(&[&path, "--html", &html]);
    assert_eq!((code, err), (1, String::new()));
    let page = std::fs::read_to_string(&html).expect("the page was written");
    assert!(page.starts_with("<!doctype html>") && page.contains("\"result\":\"broken\""));
    let (code, _, err) = mettle_check(&[&path, &path, "--html", &html]);
    assert_eq!((code, err.contains("--html accepts only one history")), (4, true), "{err}");
    let (code, _, err) = mettle_check(&[&path, "--html", "/no/such/folder/page.html"]);
    assert_eq!((code, err.contains("cannot write")), (1, true), "{err}");
    let (code, out, _) = mettle_check(&[&path, "--json"]);
    let json: serde_json::Value =
        serde_json::from_str(&out).expect("the output is one JSON object");
    assert_eq!((code, &json["checker"]), (1, &"linearizability".into()));
    assert_eq!(json["figures"].get("revisions"), Some(&serde_json::Value::Null));
}

#[test]
fn bad_input_is_4() {
    let good = recorded().write_to(Vec::new()).expect("writing to memory cannot fail");
    let text = String::from_utf8(good.clone()).expect("valid UTF-8");
    let second = text.lines().nth(1).expect("the history has a record");
    let twice = format!("{text}{second}\n");
    let cases: [(&str, &[u8], &str); 6] = [
        ("empty", b"", ": is empty"),
        ("garbage", &[0xff, 0, 7, b'\n', 9], "is binary data in an unknown format"),
        ("cut", &good[..good.len() - 30], "the line is incomplete"),
        ("other", b"{\"version\":9}\n", "version 9 is not supported"),
        ("twice", twice.as_bytes(), "is used twice"),
        ("words", b"{\"version\":1}\n{\"id\":1,\"op\":\"jump\"}\n", ":2: "),
    ];
    for (name, bytes, expected) in cases {
        let path = file(name, bytes);
        let (code, out, err) = mettle_check(&[&path]);
        assert_eq!((code, out.as_str()), (4, ""), "{name}: {err}");
        assert!(err.contains(expected) && err.contains(&path), "{name}: {err}");
    }
    assert_eq!(mettle_check(&["/does/not/exist"]).0, 4);
    let empty = dir().join("empty-directory");
    std::fs::create_dir_all(&empty).expect("a directory");
    assert_eq!(mettle_check(&[&empty.display().to_string()]).0, 4);
    assert_eq!(mettle_check(&["--colour", "blue"]).0, 4);
    assert_eq!(mettle_check(&[]).0, 4);
    assert_eq!(mettle_check(&["--help"]).0, 0);
}

#[test]
fn worst_verdict_of_several_files_decides_the_exit_code() {
    let good = file(
        "several-good.ndjson",
        &recorded().write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let text = std::fs::read_to_string(&good).expect("valid UTF-8");
    let broken = text.replacen("\"count\":1", "\"count\":7", 1);
    assert_ne!(text, broken, "the history must contain a range with count 1");
    let broken = file("several-broken.ndjson", broken.as_bytes());
    let garbage = file("several-garbage", b"garbage");
    let cases: [(&[&str], i32); 5] = [
        (&[&good, &good], 0),
        (&[&good, &garbage], 4),
        (&[&garbage, &good], 4),
        (&[&broken, &garbage], 1),
        (&[&garbage, &good, &broken], 1),
    ];
    for (files, expected) in cases {
        let args: Vec<&str> = ["--json"].iter().chain(files).copied().collect();
        let (code, out, err) = mettle_check(&args);
        assert_eq!(code, expected, "{files:?}: {out}{err}");
        let named: Vec<String> = out.lines().map(file_of).collect();
        assert_eq!(named, files, "expected one JSON object per file, in argument order");
    }
}

fn file_of(line: &str) -> String {
    let json: serde_json::Value = serde_json::from_str(line).expect("an object");
    assert!(json["verdict"].is_string());
    json["file"].as_str().expect("`file` is a string").to_owned()
}

#[test]
fn standard_input_and_pipes() {
    let good = recorded().write_to(Vec::new()).expect("writing to memory cannot fail");
    for name in ["-", "/dev/stdin"] {
        let (code, out, err) = piped(&[name], &good);
        assert_eq!((code, err.as_str()), (0, ""), "{name}: {out}");
        assert!(out.starts_with(&format!("PASS  {name}\n")), "{out}");
        let (code, _, err) = piped(&[name], b"{\"version\":1}\n\nx\n");
        assert_eq!(code, 4, "{name}");
        assert!(err.contains(&format!("{name}:3: ")), "{err}");
    }
    let log = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n\
               INFO  jepsen.util - 0\t:ok\t:read\tnil\n";
    assert_eq!(piped(&["-"], log.as_bytes()).0, 0, "format detection must work on stdin");
    let pipe = dir().join("pipe");
    let _ = std::fs::remove_file(&pipe);
    let made = Command::new("mkfifo").arg(&pipe).status().expect("mkfifo");
    assert!(made.success());
    let name = pipe.display().to_string();
    let (code, _, err) = mettle_check(&[&name]);
    assert_eq!(code, 4);
    assert!(err.contains("no process opened this pipe for writing"), "{err}");
    let writer = Command::new("sh")
        .args(["-c", "cat \"$0\" > \"$1\""])
        .args([&file("to-pipe.ndjson", &good), &name])
        .spawn();
    assert_eq!(mettle_check(&[&name]).0, 0);
    writer.expect("sh starts").wait().expect("the child exits");
}

#[test]
fn a_check_without_a_case_is_not_tested() {
    let bytes = recorded().write_to(Vec::new()).expect("writing to memory cannot fail");
    let (history, xml) = (file("untested.ndjson", &bytes), dir().join("untested.xml"));
    let (_, text, _) = mettle_check(&[&history, "--junit", &xml.display().to_string()]);
    let (_, line, _) = mettle_check(&[&history, "--json"]);
    let json: serde_json::Value = serde_json::from_str(&line).expect("valid JSON");
    let [checks, untested] =
        ["checks", "not_tested"].map(|key| json[key].as_array().expect("a list"));
    assert!(checks.iter().all(|check| check["examined"] != 0), "{line}");
    assert!(untested.contains(&"watch.is_create".into()), "{line}");
    assert!(text.contains("not tested   ") && text.contains("watch.is_create"), "{text}");
    let xml = std::fs::read_to_string(xml).expect("test file I/O succeeds");
    assert_eq!(xml.matches("<skipped").count(), untested.len(), "{xml}");
}

#[test]
fn junit_has_a_case_for_each_history_and_check() {
    let good = file(
        "junit-good.ndjson",
        &recorded().write_to(Vec::new()).expect("writing to memory cannot fail"),
    );
    let text = std::fs::read_to_string(&good).expect("valid UTF-8");
    let broken = text.replacen("\"count\":1", "\"count\":7", 1);
    let broken = file("junit-<broken>&.ndjson", broken.as_bytes());
    let none = file("junit-none.ndjson", b"{\"version\":1}\n");
    let garbage = file("junit-garbage", b"garbage");
    let report = dir().join("junit.xml").display().to_string();
    let (code, ..) = mettle_check(&[&good, &broken, &none, &garbage, "--junit", &report]);
    assert_eq!(code, 1);
    let xml = std::fs::read_to_string(&report).expect("test file I/O succeeds");
    let counted = |what: &str| xml.matches(what).count();
    let cases = counted("<testcase ");
    assert!(xml.contains(&format!("tests=\"{cases}\" failures=\"1\" errors=\"2\"")), "{xml}");
    // The wrong read does not keep the checks that need the order of writes from running.
    assert_eq!((counted("<failure "), counted("<error "), counted("<testsuite ")), (1, 2, 1));
    let words = ["junit-&lt;broken&gt;&amp;.ndjson", "nothing to check", "name=\"watch.unique\"/>"];
    for word in words {
        assert!(xml.contains(word), "{word}: {xml}");
    }
    assert_eq!(mettle_check(&[&good, "--junit", "/does/not/exist.xml"]).0, 4);
}

#[test]
fn page_beyond_the_memory_limit_is_not_written() {
    let history = legal(Shape { operations: 400, ..Shape::default() });
    let path =
        file("paged.ndjson", &history.write_to(Vec::new()).expect("writing to memory cannot fail"));
    let page = dir().join("paged.html");
    let shown = page.display().to_string();
    let _ = std::fs::remove_file(&page);
    let (code, out, err) = mettle_check(&["--memory", "1", "--html", &shown, &path]);
    assert!(code == 0 && out.starts_with("PASS  "), "the verdict must be unaffected: {out}{err}");
    assert!(err.contains("paged.html: not written: the page needs "), "{err}");
    assert!(!page.exists());
    let (_, needed) = err.split_once("--memory ").expect("the error suggests a limit");
    let (needed, _) = needed.split_once(' ').expect("a number");
    let (code, _, err) = mettle_check(&["--memory", needed, "--html", &shown, &path]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(page.exists());
}

#[test]
fn an_output_replaces_an_earlier_one_but_no_history() {
    let bytes = History::default().write_to(Vec::new()).expect("writing to memory cannot fail");
    let (input, other) = (file("kept-input.ndjson", &bytes), b"{\"version\":1}\n\n");
    for flags in [&["--html"][..], &["--junit"], &["--export", "v1"], &["--export", "binary"]] {
        let run = |output: &str| mettle_check(&[flags, &[output, &input]].concat());
        let path = file("kept-other.ndjson", other);
        let (code, out, err) = run(&path);
        assert_eq!((code, &*out), (4, ""), "{err}");
        assert!(err.contains(&format!("will not replace {path}")), "{err}");
        assert_eq!(std::fs::read(&path).expect("it still exists"), other);

        let path = file("kept-output", b"");
        assert_eq!([run(&path).2, run(&path).2], ["", ""]);
        assert!(std::fs::metadata(&path).is_ok_and(|written| written.len() > 0));
    }
}
