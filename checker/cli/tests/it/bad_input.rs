//! Malformed input must produce a clear error with file and line, exit code 4, and no panic. The tests limit the
//! address space to 1 GB with `ulimit -v`.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::world::{Shape, legal};
use mettle_checker::history::History;

const HEAD: &str = "{\"version\":1}\n";

fn path(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("bad");
    std::fs::create_dir_all(&dir).expect("the directory can be created");
    dir.join(name)
}

/// Runs `mettle-check` on `path` under the memory limit. Returns the exit code and the output.
fn printed(path: &Path) -> (i32, String) {
    let Output { status, stdout, stderr } = Command::new("sh")
        .args(["-c", "ulimit -v 1000000; exec \"$0\" \"$1\""])
        .arg(env!("CARGO_BIN_EXE_mettle-check"))
        .arg(path)
        .output()
        .expect("sh starts");
    let printed = String::from_utf8_lossy(&stderr).into_owned() + &String::from_utf8_lossy(&stdout);
    (status.code().unwrap_or(-1), printed)
}

/// Asserts exit code 4 and a one-line error that contains the file name and `expected`.
fn assert_rejected(path: &Path, expected: &str) {
    let (code, printed) = printed(path);
    let name = path.display().to_string();
    assert_eq!(code, 4, "{name}: {printed}");
    assert!(printed.contains(&name) && printed.contains(expected), "{name}: {expected}: {printed}");
    assert!(!printed.contains("panicked") && printed.lines().count() == 1, "{name}: {printed}");
}

fn bytes(name: &str, content: &[u8], expected: &str) {
    let path = path(name);
    std::fs::write(&path, content).expect("test file I/O succeeds");
    assert_rejected(&path, expected);
    std::fs::remove_file(&path).expect("cleanup succeeds");
}

/// Asserts that a sparse 10 GiB file that starts with `head` is rejected.
fn sparse(name: &str, head: &[u8], expected: &str) {
    let path = path(name);
    let mut file = File::create(&path).expect("the file can be created");
    file.write_all(head).expect("test file I/O succeeds");
    file.set_len(10 << 30).expect("the file can be extended");
    drop(file);
    assert_rejected(&path, expected);
    std::fs::remove_file(&path).expect("cleanup succeeds");
}

fn history() -> History {
    legal(Shape { operations: 50, watchers: 1, simple: true, ..Shape::default() })
}

#[test]
fn huge_files() {
    let binary = history().write_binary_to(Vec::new()).expect("writing to memory cannot fail");
    sparse("sparse", b"", "is binary data in an unknown format");
    sparse("sparse-v1", HEAD.as_bytes(), ":2: a line is longer than 67108864 bytes");
    sparse("sparse-binary", &binary[..binary.len() - 10], "unknown block type");
    sparse("sparse-edn", b"{:process 0, :type :invoke, :f :read}\n", "exceeds the size limit of");
    sparse(
        "sparse-jepsen",
        b"INFO  jepsen.util - 0\t:invoke\t:read\tnil\n",
        "exceeds the size limit of",
    );
    let dir = path("sparse-report/client-1");
    std::fs::create_dir_all(&dir).expect("the directory is accessible");
    let file = File::create(dir.join("operations.json")).expect("the file can be created");
    file.set_len(10 << 30).expect("the file can be extended");
    assert_rejected(&path("sparse-report"), "operations.json: is too large for the memory limit");
    std::fs::remove_dir_all(path("sparse-report")).expect("cleanup succeeds");
}

#[test(slow)]
fn long_lines() {
    let long = "x".repeat(3_000_000);
    bytes("wide", long.as_bytes(), "the format is not recognised");
    bytes("wide-v1", format!("{HEAD}{long}").as_bytes(), ":2: expected value (column 1)");
    let record = format!("{HEAD}{{\"id\":1,\"op\":\"{long}\"}}");
    bytes("wide-record", record.as_bytes(), ":2: missing field");
    let edn = format!("{{:process 0, :type :invoke, :f :write, :value \"{long}\"}}");
    bytes("wide-edn", edn.as_bytes(), ":1: ");
    let log = format!("INFO  jepsen.util - 0\t:invoke\t:write\t{long}");
    bytes("wide-jepsen", log.as_bytes(), ":1: cannot parse the value");
    let objects = format!("{HEAD}{{\"a\":[{}]}}", "{},".repeat(15_000_000));
    bytes("many", objects.as_bytes(), ":2: a line contains more than");
}

#[test]
fn deep_nesting() {
    let times = |text: &str| text.repeat(200_000);
    bytes("deep", times("[").as_bytes(), "the format is not recognised");
    bytes("deep-v1", format!("{HEAD}{}", times("[")).as_bytes(), ":2: ");
    let record = |request: &str| {
        format!(
            "{HEAD}{{\"id\":1,\"process\":1,\"op\":\"txn\",\"call_ns\":1,\"outcome\":\"unknown\",\
             \"request\":{request}}}"
        )
    };
    let open = times("{\"success\":[{\"request_txn\":");
    let close = times("}]}");
    let nested = record(&format!("{open}{{}}{close}"));
    bytes(
        "deep-txn",
        nested.as_bytes(),
        ":2: invalid request for op txn: recursion limit exceeded",
    );
    let edn = format!("{{:process 0, :type :invoke, :f :write, :value {}", times("["));
    bytes("deep-edn", edn.as_bytes(), ":1: nested too deeply");
    let out = format!("#_{}{}", times("["), times("]"));
    bytes(
        "out-edn",
        format!("{{:process 0 :type :ok :f :read}} {out}").as_bytes(),
        ":1: a completion",
    );
    report("deep-report", &format!("{{\"Input\":{}", times("[")), "operations.json:1: ");
    report("deep-output", &format!("{{\"Output\":{{\"x\":{}", times("[")), "operations.json:1: ");
}

fn report(name: &str, operations: &str, expected: &str) {
    let dir = path(name).join("client-1");
    std::fs::create_dir_all(&dir).expect("the directory is accessible");
    std::fs::write(dir.join("operations.json"), operations).expect("test file I/O succeeds");
    assert_rejected(&path(name), expected);
    std::fs::remove_dir_all(path(name)).expect("cleanup succeeds");
}

#[test]
fn no_history_at_all() {
    bytes("nul", &[0; 5000], "is binary data in an unknown format");
    bytes("nul-v1", format!("{HEAD}\0\0\0\n").as_bytes(), ":2: expected value");
    bytes("nul-edn", b"{:process 0, :type :invoke,\n :f :read\0 :value nil}\n\0", ":3: ");
    bytes(
        "nul-jepsen",
        b"INFO  jepsen.util - 0\t:invoke\t:read\tnil\0\n",
        ":1: is not valid UTF-8 text",
    );
    bytes("empty", b"", "is empty");
    bytes("blank", b"\n\n  \n", "is empty");
    bytes(
        "latin",
        b"\xff\nINFO jepsen.util - 0 :invoke :write \"\xff\"\n",
        ":2: is not valid UTF-8 text",
    );
    bytes("utf-16", b"\xff\xfe{\0", "is UTF-16");
    bytes("gzip", b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03", "is compressed");
    bytes("magic", b"\x89MTLH\r\n\x1a", "at byte 8: the file ends before its last block");
    report("no-operations", "", "contains no operations");
    report("half-report", "{\"ClientId\":1,\"Input\":{\"Type\":\"ra", "operations.json:1: EOF");
    report("words-report", "garbage", "operations.json:1: expected value");
    let dir = path("empty-folder");
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(dir.join("client-1")).expect("the directory is accessible");
    assert_rejected(&dir, "contains no operations");
    std::fs::remove_dir(dir.join("client-1")).expect("cleanup succeeds");
    assert_rejected(&dir, "contains no history");
    std::fs::create_dir_all(dir.join("client-1/watch.json")).expect("the directory is accessible");
    assert_rejected(&dir, "watch.json: cannot be read");
    assert_rejected(&path("is-not-there"), "cannot be opened");
}

/// A file that is truncated in the middle of a block or line is rejected.
#[test]
fn truncated_files() {
    let lines = history().write_to(Vec::new()).expect("writing to memory cannot fail");
    let binary = history().write_binary_to(Vec::new()).expect("writing to memory cannot fail");
    for share in 1..12 {
        let cut = binary.len() * share / 12;
        bytes("cut.mtl", &binary[..cut], "at byte ");
        let cut = lines.len() * share / 12;
        if lines[cut - 1] != b'\n' && lines[cut] != b'\n' {
            let line = lines[..cut].split(|byte| *byte == b'\n').count();
            bytes("cut.ndjson", &lines[..cut], &format!(":{line}: the line is incomplete"));
        }
    }
}

#[test]
fn contradictions() {
    let record = |id: u64, process: u64, call: u64, back: u64| {
        format!(
            "{{\"id\":{id},\"process\":{process},\"op\":\"range\",\"call_ns\":{call},\
             \"return_ns\":{back},\"outcome\":\"ok\",\"request\":{{}},\
             \"response\":{{\"header\":{{\"revision\":1}}}}}}\n"
        )
    };
    let one = record(1, 1, 10, 20);
    let cases = [
        ("twice", record(1, 2, 30, 40), ":4: get"),
        ("overlap", record(2, 1, 15, 40), ":4: get"),
        ("backwards", record(2, 1, 40, 30), ":4: return_ns 30 is before call_ns 40"),
    ];
    for (name, other, expected) in cases {
        // The blank line makes the line number differ from the record number.
        bytes(name, format!("{HEAD}{one}\n{other}").as_bytes(), expected);
    }
}

/// The binary format has no lines, so errors give the record number instead.
#[test]
fn contradictions_in_the_binary_format() {
    let mut history = history();
    let twin = history.records[3].clone();
    history.records.insert(7, twin);
    let binary = history.write_binary_to(Vec::new()).expect("writing to memory cannot fail");
    bytes("twice.mtl", &binary, "twice.mtl: record 8, ");
}

/// Uses the minimum and maximum values of the integer fields.
#[test]
fn extreme_numbers_do_not_panic() {
    let mut text = HEAD.to_owned();
    let extremes = ["-9223372036854775808", "-1", "0", "9223372036854775807"];
    for (id, revision) in extremes.iter().enumerate() {
        for (part, outcome) in ["ok", "unknown"].iter().enumerate() {
            let back = if *outcome == "ok" { "18446744073709551615" } else { "null" };
            let response = format!(
                "{{\"header\":{{\"revision\":{revision}}},\"count\":{revision},\"kvs\":[{{\"key\":\"a\",\
                 \"mod_revision\":{revision},\"version\":{revision},\"create_revision\":{revision}}}]}}"
            );
            let response = if *outcome == "ok" { response } else { "null".to_owned() };
            writeln!(
                text,
                "{{\"id\":{},\"process\":{},\"op\":\"range\",\"call_ns\":18446744073709551614,\
                 \"return_ns\":{back},\"outcome\":\"{outcome}\",\"request\":{{\"key\":\"a\",\"limit\":{revision},\
                 \"revision\":{revision}}},\"response\":{response}}}",
                2 * id + part,
                2 * id + part,
            )
            .expect("writing to memory cannot fail");
        }
    }
    let path = path("extreme.ndjson");
    std::fs::write(&path, text).expect("test file I/O succeeds");
    let (code, printed) = printed(&path);
    assert!([0, 1, 3].contains(&code) && !printed.contains("panicked"), "{code}: {printed}");
}

#[test]
fn a_file_with_a_hole_is_rejected() {
    let path = path("hole");
    let mut file = File::create(&path).expect("the file can be created");
    file.write_all(HEAD.as_bytes()).expect("test file I/O succeeds");
    file.seek(SeekFrom::Current(4_000_000)).expect("the seek succeeds");
    file.write_all(b"\n").expect("test file I/O succeeds");
    assert_rejected(&path, ":2: expected value");
    std::fs::remove_file(&path).expect("cleanup succeeds");
}
