//! Exporting a history and importing it again preserves its contents and its verdict.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::world::mutate::damage;
use crate::world::{Dice, Shape, legal};
use mettle_check::export;
use mettle_check::import::{Input, read};
use mettle_checker::history::{
    Blob, DeleteRangeRequest, Header, History, LeaseGrantRequest, LeaseGrantResponse, LeaseRequest,
    LeaseRevokeResponse, Limits, Op, PutRequest, PutResponse, Record, Request, Response, read_file,
};
use mettle_checker::{Options, Verdict, check};

use crate::corpus::{CORPUS, recorded};

fn path(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("formats");
    std::fs::create_dir_all(&dir).expect("the directory can be created");
    dir.join(name)
}

/// Generates legal and mutated histories with operations of all key-value types.
fn histories() -> impl Iterator<Item = History> {
    (0..60).map(|seed| {
        let mut history =
            legal(Shape { seed, operations: 120, watchers: seed % 3, ..Shape::default() });
        if seed % 2 == 1 {
            damage(&mut history, &mut Dice::new(seed));
        }
        history
    })
}

fn key_space(path: &Path) -> History {
    match read(path, None, Limits::default()).unwrap_or_else(|error| panic!("{error}")) {
        Input::KeySpace(history) => history,
        _ => panic!("expected an etcd history"),
    }
}

#[test]
fn binary_format_preserves_the_history() {
    for (number, history) in histories().enumerate() {
        let path = path("compact.mtl");
        let bytes = history.write_binary_to(Vec::new()).expect("writing to memory cannot fail");
        std::fs::write(&path, bytes).expect("test file I/O succeeds");
        assert_eq!(key_space(&path), history, "history {number}");
        assert_eq!(read_file(&path, Limits::default()).expect("the history parses"), history);
    }
}

#[test]
fn export_flag_writes_each_format() {
    let history = legal(Shape { operations: 100, watchers: 1, simple: true, ..Shape::default() });
    let lines = history.write_to(Vec::new()).expect("writing to memory cannot fail");
    std::fs::write(path("command.ndjson"), &lines).expect("test file I/O succeeds");
    let export = |from: &str, form: &str, to: &str| {
        let status = Command::new(env!("CARGO_BIN_EXE_mettle-check"))
            .arg(path(from))
            .args(["--export", form])
            .arg(path(to))
            .status();
        status.expect("mettle-check starts").code().expect("no signal killed the process")
    };
    assert_eq!(export("command.ndjson", "binary", "command.mtl"), 0);
    assert_eq!(export("command.mtl", "v1", "command-back.ndjson"), 0);
    assert_eq!(std::fs::read(path("command-back.ndjson")).expect("test file I/O succeeds"), lines);
    assert!(check(&key_space(&path("command.mtl")), &Options::default()).verdict.name() == "legal");
    let _ = std::fs::remove_dir_all(path("command-report"));
    assert_eq!(export("command.ndjson", "etcd", "command-report"), 0);
    assert_eq!(
        check(&key_space(&path("command-report")), &Options::default()).verdict.name(),
        "legal"
    );
    assert_eq!(export("command.ndjson", "etcd", "command-report"), 4, "the target must be empty");
    assert_eq!(export("command.ndjson", "paper", "x"), 4);
    assert_eq!(export("nothing-there", "v1", "x"), 4);
    assert_eq!(export("command.ndjson", "v1", "no/such/folder"), 4);
}

fn simple(seed: u64) -> History {
    let unknown_per_mille = 30 * (seed % 3);
    legal(Shape {
        seed,
        operations: 150,
        watchers: seed % 3,
        simple: true,
        unknown_per_mille,
        ..Shape::default()
    })
}

/// Exports `history` as an etcd robustness report and imports it again.
fn through_etcd(history: &History, name: &str) -> (History, export::LeftOut) {
    let dir = path(name);
    let _ = std::fs::remove_dir_all(&dir);
    let left = export::etcd(history, &dir).unwrap_or_else(|error| panic!("{error}"));
    (key_space(&dir), left)
}

#[test]
fn legal_histories_stay_legal_as_etcd_reports() {
    for seed in 0..60 {
        let history = simple(seed);
        let (back, _) = through_etcd(&history, "legal-report");
        let report = check(&back, &Options::default());
        assert_eq!(report.verdict, Verdict::Legal, "seed {seed}");
        let count = |history: &History, op: Op| {
            history.records.iter().filter(|record| record.request.op() == op).count()
        };
        let writes = count(&history, Op::Put) + count(&history, Op::DeleteRange);
        assert_eq!(count(&back, Op::Txn), writes, "seed {seed}");
        assert!(report.figures.watchers > 0 || seed % 3 == 0);
    }
}

#[test]
fn legal_lease_histories_stay_legal_as_etcd_reports() {
    let mut written = 0;
    for seed in 0..60 {
        let shape = Shape { seed, operations: 30, simple: true, leases: 3, ..Shape::default() };
        let history = legal(shape);
        let dir = path("lease-report");
        let _ = std::fs::remove_dir_all(&dir);
        if let Err(error) = export::etcd(&history, &dir) {
            assert!(error.to_string().contains("may expire"), "{error}");
            continue;
        }
        let report = check(&key_space(&dir), &Options::default());
        assert_eq!(report.verdict, Verdict::Legal, "seed {seed}");
        let granted = |record: &Record| record.request.op() == Op::LeaseGrant;
        written += u64::from(history.records.iter().any(granted));
    }
    assert!(written > 5, "only {written} exported histories have a lease");
}

/// The export must reject or omit any operation that etcd's report format cannot represent.
#[test]
fn etcd_export_rejects_or_omits_unsupported_operations() {
    let (mut refused, mut left_out) = (0, 0);
    for seed in 0..60 {
        let operations = if seed < 20 { 60 } else { 4 };
        let history = legal(Shape { seed, operations, watchers: 2, ..Shape::default() });
        let dir = path("whole-report");
        let _ = std::fs::remove_dir_all(&dir);
        match export::etcd(&history, &dir) {
            Err(error) => {
                assert!(error.to_string().contains("cannot represent"), "{error}");
                refused += 1;
            }
            Ok(left) => {
                let report = check(&key_space(&dir), &Options::default());
                assert_eq!(report.verdict, Verdict::Legal, "seed {seed}");
                left_out += usize::from(!left.is_empty());
            }
        }
    }
    assert!(refused > 0 && left_out > 0, "{refused} exports rejected, {left_out} with omissions");
}

/// Corrupts one response field that etcd's report format preserves. Returns false if no response has that field.
fn break_it(history: &mut History, what: u64) -> bool {
    let responses = history.records.iter_mut().filter_map(|record| record.response.as_mut());
    for answer in responses {
        match (what, answer) {
            (0, Response::Range(range)) if !range.kvs.is_empty() => range.count += 1,
            (1, Response::Range(range)) if !range.kvs.is_empty() => {
                range.kvs[0].value = Blob::from("never written");
            }
            (2, Response::Range(range)) if !range.kvs.is_empty() => range.kvs[0].version += 1,
            (3, Response::Put(PutResponse { header: Some(header), .. })) if header.revision > 9 => {
                header.revision -= 3;
            }
            (4, Response::DeleteRange(delete)) if delete.deleted == 0 => delete.deleted = 1,
            (5, Response::Watch(watch)) if watch.events.len() > 1 => watch.events.truncate(1),
            (6, Response::Watch(watch)) if !watch.events.is_empty() => {
                watch.events[0].kv.value = Blob::from("never written");
            }
            _ => continue,
        }
        return true;
    }
    false
}

#[test(slow)]
fn broken_histories_stay_broken_as_etcd_reports() {
    for what in 0..7 {
        let mut broken = 0;
        for seed in 0..20 {
            let mut history = simple(3 * seed + 1 + seed % 2);
            if !break_it(&mut history, what) {
                continue;
            }
            let expected = check(&history, &Options::default()).verdict;
            let (back, _) = through_etcd(&history, "broken-report");
            let found = check(&back, &Options::default()).verdict;
            assert_eq!(found.name(), expected.name(), "{what}, {seed}: {expected:?}, {found:?}");
            broken += u64::from(expected.name() == "broken");
        }
        assert!(broken > 5, "mutation {what} broke only {broken} histories");
    }
}

#[test]
fn etcd_reports_compare_long_values_by_hash() {
    let put = |id: u64, value: &[u8]| {
        let put = PutRequest { key: Blob::from("a"), value: value.into(), ..Default::default() };
        Record::called(id, id, 1, id, Request::Put(put))
    };
    let records = vec![put(1, b"12345678901234567890"), put(2, b"\xff\xfe"), put(3, b"short")];
    let history = History { records, ..History::default() };
    through_etcd(&history, "values");
    let mut written = String::new();
    for client in 2..5 {
        let file = path("values").join(format!("client-{client}/operations.json"));
        written += &std::fs::read_to_string(file).expect("test file I/O succeeds");
    }
    // 32-bit FNV-1a hashes, computed independently of the code under test.
    let values = [
        r#"{"Value":"","Hash":686313437}"#,
        r#"{"Value":"","Hash":3491674896}"#,
        r#"{"Value":"short","Hash":0}"#,
    ];
    for value in values {
        assert!(written.contains(value), "{value}: {written}");
    }
    assert!(path("values").is_dir());
    assert!(export::etcd(&history, &path("values")).is_err(), "the target must be empty");
}

#[test]
fn export_error_names_the_unsupported_record() {
    let delete = DeleteRangeRequest {
        key: Blob::from("a"),
        range_end: Blob::from("b"),
        ..DeleteRangeRequest::default()
    };
    let record = Record::called(77, 1, 1, 1, Request::DeleteRange(delete));
    let history = History { records: vec![record], ..History::default() };
    let error =
        export::etcd(&history, &path("never")).expect_err("the export must fail").to_string();
    assert!(error.contains("record 77 (delete") && error.contains("range deletes"), "{error}");
}

#[test]
fn etcd_export_supports_only_leases_that_cannot_expire() {
    let header = Some(Header { revision: 1, ..Header::default() });
    let grant = |ttl: i64| {
        let asked = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl });
        let answer = LeaseGrantResponse { header, id: 77, ttl };
        Record::called(1, 1, 1, 1, asked).ok(5, Response::LeaseGrant(answer))
    };
    let revoke = Request::LeaseRevoke(LeaseRequest { id: 77 });
    let answer = Response::LeaseRevoke(LeaseRevokeResponse { header });
    let revoke = Record::called(2, 1, 1, 4_000_000_000, revoke).ok(4_000_000_001, answer);
    let export = |ttl: i64, name: &str| {
        let history = History { records: vec![grant(ttl), revoke.clone()], ..History::default() };
        let _ = std::fs::remove_dir_all(path(name));
        export::etcd(&history, &path(name))
    };
    assert!(export(9, "leases").expect("test file I/O succeeds").is_empty());
    let file = path("leases").join("client-2/operations.json");
    let written = std::fs::read_to_string(file).expect("test file I/O succeeds");
    for part in [
        r#""Type":"leaseGrant","LeaseGrant":{"LeaseID":77}"#,
        r#""Type":"leaseRevoke","LeaseGrant":null,"LeaseRevoke":{"LeaseID":77}"#,
    ] {
        assert!(written.contains(part), "{part}: {written}");
    }
    let error = export(3, "expired").expect_err("the export must fail").to_string();
    assert!(error.contains("record 1 (") && error.contains("may expire"), "{error}");
}

#[test(needs(CORPUS))]
fn recorded_etcd_reports_survive_a_round_trip() {
    let reports = std::fs::read_dir(recorded("etcd-robustness")).expect("the corpus has reports");
    for report in reports {
        let history = key_space(&report.expect("the directory can be listed").path());
        let expected = check(&history, &Options::default());
        assert_eq!(expected.verdict, Verdict::Legal);
        let file = path("recorded.ndjson");
        let out = std::fs::File::create(&file).expect("the file can be created");
        history.write_to(out).expect("test file I/O succeeds");
        let (back, left) = through_etcd(&key_space(&file), "recorded-report");
        assert!(left.is_empty(), "{left}");
        // The exporter adds a read of the empty store to a report that has none.
        let added = back.records.len() - history.records.len();
        assert!(added <= 1, "{added} records were added");
        let found = check(&back, &Options::default());
        assert_eq!(
            (found.verdict, found.figures.placed),
            (Verdict::Legal, expected.figures.placed)
        );
    }
}
