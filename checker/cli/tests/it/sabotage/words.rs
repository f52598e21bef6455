//! Golden tests of the terminal output for every mutation and sample.
//! `UPDATE_EXPECT=1 cargo test -p mettle-check sabotage` regenerates the golden files; review the diff.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use expect_test::expect_file;
use mettle_checker::history::*;

use super::case::{Case, Row};
use super::{key_space, leases, watch};

/// Returns the output of `mettle-check` for a file that contains `bytes`.
fn printed(name: &str, bytes: &[u8], args: &[&str]) -> String {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    std::fs::create_dir_all(dir).expect("the directory can be created");
    let path = dir.join(format!("words-{name}"));
    std::fs::write(&path, bytes).expect("test file I/O succeeds");
    let output = Command::new(env!("CARGO_BIN_EXE_mettle-check"))
        .args(args)
        .arg(&path)
        .output()
        .expect("mettle-check starts");
    let _ = std::fs::remove_file(&path);
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    let all = text(output.stdout) + &text(output.stderr);
    all.replace(&path.display().to_string(), "history")
}

/// Returns the output for the first history that the row's mutation applies to.
fn of_row(row: &Row, leases: u64) -> String {
    let altered = (0..400).find_map(|seed| {
        let mut case = Case::with_leases(seed, leases);
        (row.alter)(&mut case).map(|()| case.records)
    });
    let mut records = altered.expect("the mutation applies to some history");
    // Without leases a generator tick is 1 ns, too short to show in the output, so scale it to 1 ms.
    let tick = if leases == 0 { 1_000_000 } else { 1 };
    for record in &mut records {
        record.call_ns *= tick;
        record.return_ns = record.return_ns.map(|at| at * tick);
    }
    let history = History { origin: Origin::default(), records };
    printed(
        "row.ndjson",
        &history.write_to(Vec::new()).expect("writing to memory cannot fail"),
        &[],
    )
}

fn of_rows(rows: &[Row], leases: u64) -> String {
    let mut all = String::new();
    for row in rows {
        let _ = writeln!(all, "## {}\n\n{}", row.name, of_row(row, leases));
    }
    all
}

/// Returns the output for a file of samples. Each has a `## name` line, an optional `$ arguments` line and a history.
fn of_samples(topic: &str) -> String {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/sabotage/samples");
    let text = std::fs::read_to_string(samples.join(topic)).expect("the samples are readable");
    let mut all = String::new();
    for sample in text.split("## ").skip(1) {
        let (name, rest) = sample.split_once('\n').expect("a history follows the name");
        let (args, history) = match rest.strip_prefix("$ ") {
            Some(rest) => rest.split_once('\n').expect("a history follows the arguments"),
            None => ("", rest),
        };
        let args: Vec<&str> = args.split_whitespace().collect();
        let history = format!("{}\n", history.trim_end());
        let words = printed("sample", history.as_bytes(), &args);
        let _ = writeln!(all, "## {name}\n\n{words}");
    }
    all
}

#[test]
fn samples_match_golden_files() {
    for topic in ["follow", "key_space", "leases", "logs", "refusals", "start", "watch"] {
        let name = format!("{topic}.txt");
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/it/sabotage/words")
            .join(format!("samples_{name}"));
        expect_file![path].assert_eq(&of_samples(&name));
    }
}

#[test]
fn mutations_match_golden_files() {
    expect_file!["words/key_space.txt"].assert_eq(&of_rows(key_space::ROWS, 0));
    expect_file!["words/watch.txt"].assert_eq(&of_rows(watch::ROWS, 0));
    expect_file!["words/leases.txt"].assert_eq(&of_rows(leases::ROWS, 6));
}
