//! Tests with the first lines of files that the release 34267410 has written.

use std::fs;

use super::*;

const PLAN: &str = "{\n  \"version\": 1,\n  \"scenario\": \"quick\",\n  \"title\": \"A short run\",\n  \"seed\": 0,\n  \"members\": 1,";
const JUNIT: &str =
    "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"mettle sweep\" tests=\"1\"";
const PAGE: &str = "<!doctype html>\n<html lang=\"en\"><head><title>pass: Sweep</title>\n<style>\n:root {\n  color-scheme: light dark;\n  --bg: #fff; --ink: #000; --faint: #eee;";

struct Scratch(tempfile::TempDir);

impl Scratch {
    fn with(files: &[(&str, &str)]) -> Scratch {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path();
        for (path, text) in files {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), text).unwrap();
        }
        Scratch(scratch)
    }
}

#[test]
fn only_an_empty_file_or_one_of_the_same_kind_is_replaced() {
    let foreign_junit = JUNIT.replace("mettle sweep", "pytest");
    let foreign_page = "<!doctype html>\n<html lang=\"en\"><head><title>Mettle</title>";
    for (old, kind, is_replaced) in [
        ("", OutputKind::Page, true),
        (PAGE, OutputKind::Page, true),
        (JUNIT, OutputKind::Junit, true),
        (JUNIT, OutputKind::Page, false),
        (&foreign_junit, OutputKind::Junit, false),
        (foreign_page, OutputKind::Page, false),
        ("{:process 0, :type :invoke}", OutputKind::Page, false),
    ] {
        let scratch = Scratch::with(&[("file", old)]);
        let path = scratch.0.path().join("file");
        let refusal = write(&path, kind, "new").err().map(|error| error.to_string());
        assert_eq!(fs::read_to_string(&path).unwrap(), if is_replaced { "new" } else { old });
        assert_eq!(refusal.is_some_and(|it| it.contains(path.to_str().unwrap())), !is_replaced);
        assert_eq!(fs::read_dir(scratch.0.path()).unwrap().count(), 1);
    }
    write("/dev/null".as_ref(), OutputKind::Junit, "new").unwrap();
}

#[test]
fn a_history_replaces_only_its_own_copy() {
    let scratch = Scratch::with(&[("file", "old")]);
    write_once(&scratch.0.path().join("file"), b"old").unwrap();
    assert!(write_once(&scratch.0.path().join("file"), b"new").is_err());
    assert_eq!(fs::read_to_string(scratch.0.path().join("file")).unwrap(), "old");
}

#[test]
fn a_log_belongs_to_mettle_only_beside_its_plan() {
    let files = [
        ("seed-1/plan.json", PLAN),
        ("seed-1/log.txt", "ours"),
        ("seed-1/notes.txt", "theirs"),
        ("seed-2/log.txt", "theirs"),
        ("third/plan.json", "{\"version\": 1, \"steps\": []}"),
    ];
    let scratch = Scratch::with(&files);
    report::check(&scratch.0.path().join("seed-1")).unwrap();
    report::check(&scratch.0.path().join("new")).unwrap();
    let refusal = report::check_seeds(scratch.0.path(), "seed-").unwrap_err().to_string();
    assert!(refusal.contains("seed-2/log.txt"), "{refusal}");
    assert!(report::check(&scratch.0.path().join("third")).is_err());

    for name in ["seed-1", "seed-2", "third"] {
        report::remove(&scratch.0.path().join(name));
    }

    let kept = files.map(|(path, _)| scratch.0.path().join(path).exists());
    assert_eq!(kept, [false, false, true, true, true]);
}

#[test]
fn a_list_of_known_failures_belongs_only_to_a_report_of_the_simulator() {
    let files = [
        ("etcd/plan.json", PLAN),
        ("etcd/known.toml", "ours"),
        ("redis/plan.json", PLAN),
        ("redis/options.json", "{}"),
        ("redis/known.toml", "theirs"),
    ];
    let scratch = Scratch::with(&files);

    for name in ["etcd", "redis"] {
        report::remove(&scratch.0.path().join(name));
    }

    let kept = files.map(|(path, _)| scratch.0.path().join(path).exists());
    assert_eq!(kept, [false, false, false, false, true]);
}

#[test]
fn a_directory_is_output_if_all_of_its_files_are() {
    let files = [
        ("target/x/seed-1/plan.json", PLAN),
        ("target/x/seed-1/log.txt", "ours"),
        ("mixed/results", JUNIT),
        ("mixed/log.txt", "theirs"),
    ];
    let scratch = Scratch::with(&files);
    fs::create_dir(scratch.0.path().join("empty")).unwrap();
    let paths = ["target", "mixed/results", "mixed", "mixed/log.txt", "empty"];
    assert_eq!(
        paths.map(|it| is_output(&scratch.0.path().join(it))),
        [true, true, false, false, false]
    );
}
