//! Tests the importers for Jepsen, Knossos, Porcupine and etcd histories, on small inline samples and on the external
//! corpus if it is present.

use std::fs;
use std::path::{Path, PathBuf};

use mettle_check::import::{Format, Input, open_from, read};
use mettle_check::judge;
use mettle_check::log::{Fail, Settings};
use mettle_checker::history::Limits;
use mettle_checker::{Options, Report, Verdict};

use crate::corpus::{CORPUS, recorded};

fn dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("others").join(name);
    fs::create_dir_all(&dir).expect("the directory can be created");
    dir
}

fn check_path(path: &Path) -> Report {
    let input = read(path, None, Limits::default()).unwrap_or_else(|error| panic!("{error}"));
    judge(&input, &Options::default())
}

fn text(name: &str, text: &str) -> &'static str {
    let path = dir("texts").join(name);
    fs::write(&path, text).expect("test file I/O succeeds");
    check_path(&path).verdict.name()
}

/// Returns the verdict when a failed compare-and-set means that the value did not match (`--fail mismatch`).
pub(crate) fn strictly(text: &str) -> &'static str {
    let settings = Settings { fail: Fail::Mismatch, ..Settings::default() };
    let bytes = Box::new(std::io::Cursor::new(text.to_owned()));
    let log =
        open_from("log", bytes, None, Limits::default(), &settings).expect("the history parses");
    mettle_check::check(&log, &Options::default()).verdict.name()
}

fn rejection(name: &str, text: &[u8], format: Option<Format>) -> String {
    let path = dir("texts").join(name);
    fs::write(&path, text).expect("test file I/O succeeds");
    let rejection = read(&path, format, Limits::default()).map(|_| ());
    rejection.expect_err("the input must be rejected").to_string()
}

#[test]
fn jepsen_logs() {
    let good = "INFO  jepsen.util - 0\t:invoke\t:write\t1\n\
                INFO  jepsen.util - 1\t:invoke\t:cas\t[1 2]\n\
                INFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\
                INFO  jepsen.util - 0\t:ok\t:write\t1\n\
                INFO  jepsen.util - 0\t:invoke\t:read\tnil\n\
                INFO  jepsen.util - 1\t:info\t:cas\t:timed-out\n\
                INFO  jepsen.util - 0\t:ok\t:read\t2\n\
                INFO  jepsen.util - 0\t:invoke\t:cas\t[1 5]\n\
                INFO  jepsen.util - 0\t:fail\t:cas\t[1 5]\n\
                INFO  jepsen.util - 0\t:invoke\t:read\tnil\n\
                INFO  jepsen.util - 0\t:fail\t:read\t:timed-out\n";
    assert_eq!(text("good.log", good), "legal");
    assert_eq!(text("bad.log", &good.replace(":ok\t:read\t2", ":ok\t:read\t3")), "broken");
    assert_eq!(
        strictly(&good.replace("[1 5]", "[2 5]")),
        "broken",
        "the compare should have matched"
    );
    let error = rejection("cut.log", good.replace(":write\t1", ":write\t[").as_bytes(), None);
    assert!(error.contains("cut.log:1: cannot parse the value"), "{error}");
}

#[test]
fn knossos_registers() {
    let good = "; a comment\n[{:process 0, :type :invoke, :f :write, :value 1}\n\
                {:process 0, :type :ok, :f :write, :value 1}\n\
                {:process :nemesis, :type :info, :f :start, :value \"x\"}\n\
                {:process 1, :type :invoke, :f :cas, :value [1 2]}\n\
                {:process 1, :type :fail, :f :cas, :value [1 2]}\n\
                {:process 0 :type :invoke :f :read :value nil}\n\
                {:process 0, :type :ok, :f :read, :value 1}]\n";
    assert_eq!(text("good.edn", good), "legal");
    assert_eq!(
        text("bad.edn", &good.replace(":f :read, :value 1", ":f :read, :value 2")),
        "broken"
    );
    let deep = format!(":value {}", "[".repeat(100_000));
    for (name, from, to, expected) in [
        ("open.edn", "]\n", "\n", "the vector is not closed"),
        (
            "twice.edn",
            ":type :ok, :f :write",
            ":type :invoke, :f :write",
            "previous one has completed",
        ),
        ("kind.edn", ":type :ok, :f :write", ":type :done, :f :write", ":type is not"),
        ("deep.edn", ":value nil", &deep, "nested too deeply"),
    ] {
        let error = rejection(name, good.replacen(from, to, 9).as_bytes(), None);
        assert!(error.contains(expected), "{name}: {error}");
    }
}

/// Covers the other EDN notations that Knossos and Jepsen histories use.
#[test]
fn knossos_registers_in_other_notations() {
    let tuples = "[0 :invoke :write 1]\n[0 :ok :write 1]\n[:nemesis :info :start nil]\n\
                  [1 :invoke :read nil]\n[1 :ok :read 1]\n";
    let records = "(#jepsen.history.Op{:index 0, :time 7, :type :invoke, :process 0, :f :write, \
                   :value 1}\n #jepsen.history.Op{:index 1, :time 9, :type :ok, :process 0, :f :write, \
                   :value 1, :error [:a #{1 2} #inst \"2015-01-01\" \\{ {\"k\" 1.5M}]}\n \
                   #_#x{:type :no [1 2]} {:type :invoke, :process 1, :f :read}\n \
                   {:type :ok, :process 1, :f :read, :value 1N})";
    let lines = "{:process 0\n :type :invoke\n :f :write\n :value 1}\n{:process 0 :type :ok :f :write\n\
                 :value 1}{:process 1 :type :invoke :f :read :value nil}\n\
                 {:process 1 :type :ok :f :read :value 1}";
    for (name, good) in [("tuples.edn", tuples), ("records.edn", records), ("lines.edn", lines)] {
        assert_eq!(text(name, good), "legal", "{name}");
        let at = good.rfind('1').expect("the history ends with a read of 1");
        let bad = format!("{}2{}", &good[..at], &good[at + 1..]);
        assert_eq!(text(name, &bad), "broken", "{name}");
    }
    let vector = format!("[{tuples}]");
    assert_eq!(text("vector.edn", &vector), "legal");
    assert!(
        rejection("none.edn", b"[]", Format::named("knossos")).contains("contains no operations")
    );
    assert!(
        rejection("behind.edn", b"{:process 0 :type :invoke :f :read} ({})", None)
            .contains("a list of operations follows")
    );
    let other = "{:process 0 :type :invoke :f :enqueue :value 1}";
    assert!(rejection("queue.edn", other.as_bytes(), None).contains("pass --model fifo-queue"));
}

#[test]
fn newer_jepsen_logs() {
    let head = "2020-02-03 10:11:12,345{GMT}\tINFO\t[jepsen worker 3] jepsen.util: ";
    let good = format!(
        "2020-02-03 INFO [main] jepsen.core: starting\n{head}3\t:invoke\t:write\t4\n\
         {head}3\t:ok\t:write\t4\n{head}5\t:invoke\t:cas\t[4, 7]\n\
         {head}:nemesis\t:info\t:start\t:majority\n{head}5\t:info\t:cas\t[4, 7]\t:timeout\n\
         {head}3\t:invoke\t:read\tnil\n{head}3\t:fail\t:read\tnil\t:timeout\n\
         {head}3\t:invoke\t:write\t5\n{head}3\t:info\t:write\t5\t[:unavailable \"x\"]\n\
         {head}4\t:invoke\t:read\tnil\r\n{head}4\t:ok\t:read\t7\r\n"
    );
    assert_eq!(text("later.log", &good), "legal");
    assert_eq!(text("later-bad.log", &good.replace(":read\t7", ":read\t8")), "broken");
    // The register holds 7, so a compare with 7 may fail only for a reason other than a mismatch.
    let failed =
        |end: &str| format!("{good}{head}4\t:invoke\t:cas\t[7 9]\n{head}4\t:fail\t:cas\t{end}\n");
    let compared =
        failed("[7 9]").replace("3\t:info\t:write\t5\t[:unavailable \"x\"]", "3\t:fail\t:write\t5");
    assert_eq!(strictly(&compared), "broken");
    assert_eq!(strictly(&failed("[7 9]\t:node-down")), "legal");
    assert_eq!(strictly(&failed(":timed-out")), "legal");
}

#[test]
fn porcupine_strings() {
    let good = r#"{:process 0, :type :invoke, :f :append, :key "a", :value "x"}
{:process 1, :type :invoke, :f :append, :key "a", :value "y"}
{:process 0, :type :ok, :f :append, :key "a", :value "x"}
{:process 1, :type :ok, :f :append, :key "a", :value "y"}
{:process 0, :type :invoke, :f :get, :key "a", :value nil}
{:process 0, :type :ok, :f :get, :key "a", :value "yx"}
{:process 1, :type :invoke, :f :put, :key "b", :value "z"}
"#;
    assert_eq!(text("good.txt", good), "legal");
    assert_eq!(text("bad.txt", &good.replace("\"yx\"", "\"y\"")), "broken");
    assert_eq!(text("swapped.txt", &good.replace("\"yx\"", "\"xy\"")), "legal");
}

fn report(name: &str, read: &str) -> Verdict {
    let dir = dir(name);
    fs::create_dir_all(dir.join("client-1")).expect("the directory is accessible");
    let put = |call: u64, value: &str, revision: i64, error: &str| {
        format!(
            r#"{{"ClientId":1,"Input":{{"Type":"txn","Txn":{{"Conditions":[{{"Key":"k","ExpectedRevision":{}}}],"OperationsOnSuccess":[{{"Type":"put-operation","Put":{{"Key":"k","Value":{{"Value":"{value}","Hash":0}}}}}}],"OperationsOnFailure":null}}}},"Call":{call},"Output":{{"Txn":{{"Failure":false,"Results":[{{"KVs":null,"Count":0,"Deleted":0}}]}},"Revision":{revision},"Error":"{error}"}},"Return":{}}}"#,
            revision - 1 - i64::from(revision == 2),
            call + 5
        )
    };
    let operations = [put(10, "1", 2, ""), put(20, "2", 3, "timeout"), read.to_owned()].concat();
    fs::write(dir.join("client-1/operations.json"), operations).expect("test file I/O succeeds");
    let watch = r#"{"Request":{"Key":"","Revision":1,"WithPrefix":true,"WithProgressNotify":true},"Responses":[{"Events":[{"Type":"put-operation","Key":"k","Value":{"Value":"1","Hash":0},"Revision":2}],"IsProgressNotify":false,"Revision":2,"Time":17},{"Events":[],"IsProgressNotify":true,"Revision":3,"Time":47}]}"#;
    fs::write(dir.join("client-1/watch.json"), watch.replace("\"Events\":[],", "\"Events\":null,"))
        .expect("test file I/O succeeds");
    check_path(&dir).verdict
}

#[test]
fn etcd_reports() {
    let read = |revision: i64, value: &str| {
        format!(
            r#"{{"ClientId":1,"Input":{{"Type":"range","Range":{{"Start":"k","End":"","Limit":0,"Revision":0}}}},"Call":30,"Output":{{"Range":{{"KVs":[{{"Key":"k","Value":{{"Value":"{value}","Hash":0}},"ModRevision":{revision}}}],"Count":1}},"Revision":{revision},"Error":""}},"Return":40}}"#
        )
    };
    assert_eq!(report("seen", &read(2, "1")), Verdict::Legal);
    // A read observes the timed-out write, but the watcher got a progress notification for revision 3 without it.
    let missed = report("missed", &read(3, "2"));
    assert!(matches!(&missed, Verdict::Broken(broken) if broken.checker == "watch.bookmarkable"));
    let wrong = report("wrong", &read(3, "9"));
    assert!(matches!(&wrong, Verdict::Broken(broken) if broken.checker == "linearizability"));
    let error = read_error("nothing");
    assert!(error.contains("contains no history"), "{error}");
}

/// Writes a report in etcd's newer JSON format, with one client whose watcher receives every event.
fn later(name: &str, operations: &str) -> PathBuf {
    let dir = dir(name).join("TestRobustness/1735689600/client-3");
    fs::create_dir_all(&dir).expect("the directory is accessible");
    fs::create_dir_all(dir.join("../server-0/client-x")).expect("the directory is accessible");
    fs::write(dir.join("../history.html"), "<html>").expect("test file I/O succeeds");
    fs::write(dir.join("operations.json"), operations).expect("test file I/O succeeds");
    let watch = r#"{"Request":{"Key":"","Revision":0,"WithPrefix":true,"WithProgressNotify":false,"WithPrevKV":true},
        "Responses":[{"Events":[{"Type":"put-operation","Key":"k","Value":{"Value":"1"},"Revision":2,"IsCreate":true,"PrevValue":null},
        {"Type":"put-operation","Key":"k","Value":{"Hash":686313437},"Revision":3,"IsCreate":false,"PrevValue":{"Value":{"Value":"1"},"ModRevision":2,"Version":1}}],
        "IsProgressNotify":false,"Revision":3,"Time":70},{"Events":null,"IsProgressNotify":false,"Revision":0,"Time":90,"Error":"closed"}]}"#;
    fs::write(dir.join("watch.json"), watch).expect("test file I/O succeeds");
    self::dir(name)
}

const LATER: &str = r#"
{"ClientId":1,"Input":{"Type":"txn","Txn":{"Conditions":[{"Key":"k","ExpectedRevision":0,"ExpectedVersion":0}],"OperationsOnSuccess":[{"Type":"put-operation","Range":{"Start":"","End":"","Limit":0},"Put":{"Key":"k","Value":{"Value":"1"},"LeaseID":0},"Delete":{"Key":""}}],"OperationsOnFailure":[{"Type":"range-operation","Range":{"Start":"k","End":"","Limit":0}}]},"Compact":null},"Call":10,"Output":{"Txn":{"Failure":false,"Results":[{"KVs":null,"Count":0,"Deleted":0}]},"ClientError":"","Revision":2,"Persisted":false,"PersistedRevision":0,"Error":""},"Return":20}
{"ClientId":1,"Input":{"Type":"txn","Txn":{"Conditions":null,"OperationsOnSuccess":[{"Type":"put-operation","Put":{"Key":"k","Value":{"Value":"12345678901234567890"}}}],"OperationsOnFailure":null}},"Call":30,"Output":{"Error":"timeout"},"Return":-1}
{"ClientId":2,"Input":{"Type":"range","Range":{"Start":"k","End":"","Limit":0,"Revision":0}},"Call":40,"Output":{"Range":{"KVs":[{"Key":"k","Value":{"Hash":686313437},"ModRevision":3,"Version":2}],"Count":1},"Revision":3},"Return":50}
{"ClientId":2,"Input":{"Type":"compact","Compact":{"Revision":3}},"Call":51,"Output":{"Compact":{},"Revision":-1},"Return":52}
{"ClientId":2,"Input":{"Type":"compact","Compact":{"Revision":2}},"Call":53,"Output":{"ClientError":"mvcc: required revision has been compacted","Revision":0},"Return":54}
{"ClientId":2,"Input":{"Type":"range","Range":{"Start":"k","End":"","Limit":0,"Revision":2}},"Call":55,"Output":{"Error":"etcdserver: mvcc: required revision has been compacted"},"Return":56}
{"ClientId":2,"Input":{"Type":"defragment","Defragment":{}},"Call":57,"Output":{"Defragment":{},"Revision":-1},"Return":58}
{"ClientId":3,"Input":{"Type":"txn","Txn":{"Conditions":[{"Key":"k","ExpectedRevision":0,"ExpectedVersion":2}],"OperationsOnSuccess":[{"Type":"range-operation","Range":{"Start":"k"}}],"OperationsOnFailure":[]}},"Call":60,"Output":{"Persisted":true,"PersistedRevision":3},"Return":70}
"#;

#[test]
fn newer_etcd_reports() {
    let report = check_path(&later("later", LATER));
    assert_eq!(report.verdict, Verdict::Legal);
    let figures = &report.figures;
    assert_eq!((figures.ok, figures.fail, figures.unknown, figures.placed), (3, 1, 3, 1));
    let changed = |name: &str, from: &str, to: &str| {
        assert!(LATER.contains(from));
        check_path(&later(name, &LATER.replacen(from, to, 1))).verdict
    };
    let version = changed("later-version", "\"Version\":2}]", "\"Version\":1}]");
    assert!(matches!(&version, Verdict::Broken(broken) if broken.reason.contains("version")));
    // `IsCreate` is also checked for the write with an unknown outcome.
    let watch = dir("later").join("TestRobustness/1735689600/client-3/watch.json");
    let original = fs::read_to_string(&watch).expect("test file I/O succeeds");
    for (from, to) in [
        (r#""Revision":2,"IsCreate":true"#, r#""Revision":2,"IsCreate":false"#),
        (r#""Revision":3,"IsCreate":false"#, r#""Revision":3,"IsCreate":true"#),
    ] {
        assert!(original.contains(from));
        fs::write(&watch, original.replacen(from, to, 1)).expect("test file I/O succeeds");
        let wrong = check_path(&dir("later")).verdict;
        assert!(matches!(&wrong, Verdict::Broken(broken) if broken.checker == "watch.is_create"));
    }
    fs::write(&watch, original).expect("test file I/O succeeds");
    // A "compacted" error requires that an earlier compaction succeeded.
    let alone = changed(
        "later-alone",
        r#""Output":{"Compact":{},"Revision":-1}"#,
        r#""Output":{"ClientError":"mvcc: required revision has been compacted"}"#,
    );
    assert!(matches!(alone, Verdict::Broken(_)), "{alone:?}");
}

#[test]
fn etcd_reports_are_rejected_with_file_and_line() {
    for (name, from, to, expected) in [
        ("kind", "\"compact\"", "\"snapshot\"", "operations.json:5: operation type \"snapshot\""),
        ("field", "\"Conditions\":null", "\"Ops\":[1]", "operations.json:3: unknown field `Ops`"),
        (
            "empty",
            "\"Range\":{\"Start\":\"k\",\"End\":\"\",\"Limit\":0,\"Revision\":0}",
            "\"Range\":null",
            "operations.json:4: the \"range\" operation has no request body",
        ),
        (
            "inner",
            "\"Type\":\"range-operation\"",
            "\"Type\":\"copy\"",
            "operations.json:2: unknown operation type \"copy\"",
        ),
        ("cut", "\"Persisted\":true", "", "operations.json:9: "),
        ("time", "\"Call\":51", "\"Call\":45", "operations.json:5: compact at revision 3 by c2"),
    ] {
        assert!(LATER.contains(from), "{name}");
        let error = read_error_at(&later(&format!("bad-{name}"), &LATER.replacen(from, to, 1)));
        assert!(error.contains(expected), "{name}: {error}");
    }
    let one = later("one-file", LATER).join("TestRobustness/1735689600/client-3/operations.json");
    let error = read_error_at(&one);
    assert!(error.contains("is a single file"), "{error}");
    fs::create_dir_all(dir("one-file").join("Other/client-1"))
        .expect("the directory is accessible");
    let error = read_error_at(&dir("one-file"));
    assert!(error.contains("contains 2 reports"), "{error}");
}

fn read_error_at(path: &Path) -> String {
    let rejection = read(path, None, Limits::default()).map(|_| ());
    rejection.expect_err("the input must be rejected").to_string()
}

fn read_error(name: &str) -> String {
    let rejection = read(&dir(name), None, Limits::default()).map(|_| ());
    rejection.expect_err("the input must be rejected").to_string()
}

#[test]
fn garbage_is_rejected() {
    for (name, bytes) in [
        ("noise", &[0u8, 159, 146, 150][..]),
        ("words", b"hello"),
        ("half", b"[{:process 0"),
        ("json", b"{\"a\":1}"),
    ] {
        for format in Format::all().map(Some).chain([None]) {
            let error = rejection(name, bytes, format);
            assert!(error.contains(name), "{error}");
        }
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let listing = fs::read_dir(dir).expect("the directory is accessible");
    let mut files: Vec<_> =
        listing.map(|entry| entry.expect("the directory can be listed").path()).collect();
    files.sort();
    files
}

#[test(needs(CORPUS))]
fn recorded_by_porcupine() {
    let dir = recorded("porcupine-kv");
    for path in files(&dir) {
        let name = path.display().to_string();
        let expected = match () {
            () if name.ends_with("-ok.txt") => "legal",
            () if name.ends_with("-bad.txt") => "broken",
            () => continue,
        };
        assert_eq!(check_path(&path).verdict.name(), expected, "{name}");
    }
}

#[test(needs(CORPUS))]
fn recorded_by_jepsen() {
    let dir = recorded("porcupine-jepsen-etcd");
    let expected = fs::read_to_string(dir.join("EXPECTED.tsv")).expect("EXPECTED.tsv is readable");
    for line in expected.lines().skip(1) {
        let mut words = line.split('\t');
        let (name, verdict) = (words.next().expect("a name"), words.nth(1).expect("a verdict"));
        let expected = if verdict == "Ok" { "legal" } else { "broken" };
        assert_eq!(check_path(&dir.join(name)).verdict.name(), expected, "{name}");
        assert_eq!(
            strictly(&fs::read_to_string(dir.join(name)).expect("valid UTF-8")),
            expected,
            "{name}"
        );
    }
}

#[test(needs(CORPUS))]
fn recorded_by_knossos() {
    let dir = recorded("knossos/cas-register");
    for (kind, expected) in [("good", "legal"), ("bad", "broken")] {
        for path in files(&dir.join(kind)) {
            let has_success = fs::read_to_string(&path).expect("valid UTF-8").contains(":ok");
            let expected = if has_success { expected } else { "unknown" };
            assert_eq!(check_path(&path).verdict.name(), expected, "{}", path.display());
        }
    }
}

#[test(needs(CORPUS))]
fn recorded_by_etcd() {
    let dir = recorded("etcd-robustness");
    for path in files(&dir) {
        if !path.is_dir() {
            continue;
        }
        let input = read(&path, None, Limits::default()).expect("the history parses");
        let Input::KeySpace(_) = &input else { panic!("expected an etcd history") };
        let report = judge(&input, &Options::default());
        assert_eq!(report.verdict, Verdict::Legal, "{}", path.display());
        assert!(report.figures.placed > 0);
    }
}

/// Lease operations in an etcd report are checked for linearizability, like other writes.
#[test]
fn leases_in_etcd_reports() {
    let line = |id: u64, input: &str, output: &str, revision: i64| {
        let (call, back) = (id * 10, id * 10 + 5);
        format!(
            r#"{{"ClientId":1,"Input":{{{input}}},"Call":{call},"Output":{{{output},"Revision":{revision}}},"Return":{back}}}"#
        )
    };
    let lease = r#"{"LeaseID":7}"#;
    let put = r#""Type":"txn","Txn":{"OperationsOnSuccess":[{"Type":"put-operation","Put":{"Key":"k","Value":{"Value":"1"},"LeaseID":7}}]}"#;
    let read = r#""Type":"range","Range":{"Start":"k","End":"","Limit":0,"Revision":0}"#;
    let done = r#""Txn":{"Failure":false,"Results":[{"KVs":null,"Count":0}]}"#;
    let report = |name: &str, last: i64| {
        let grant = format!(r#""Type":"leaseGrant","LeaseGrant":{lease}"#);
        let revoke = format!(r#""Type":"leaseRevoke","LeaseRevoke":{lease}"#);
        let lines = [
            line(1, &grant, &format!(r#""LeaseGrant":{lease}"#), 1),
            line(2, put, done, 2),
            line(3, &revoke, r#""LeaseRevoke":{}"#, last),
            line(4, read, r#""Range":{"KVs":null,"Count":0}"#, last),
        ];
        let client = dir(name).join("client-1");
        fs::create_dir_all(&client).expect("the directory is accessible");
        fs::write(client.join("operations.json"), lines.join("\n"))
            .expect("test file I/O succeeds");
        fs::write(client.join("watch.json"), "").expect("test file I/O succeeds");
        check_path(&dir(name)).verdict
    };
    assert_eq!(report("leases-revoked", 3), Verdict::Legal);
    // The revocation deleted the key, so it must produce a new revision.
    assert!(matches!(report("leases-lost", 2), Verdict::Broken(_)));
}
