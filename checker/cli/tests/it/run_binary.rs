//! Runs `mettle-check` on files that a test writes.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Writes files into a new directory, and returns the directory.
pub(crate) fn directory(name: &str, files: &[(&str, &str)]) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("files").join(name);
    let _ = std::fs::remove_dir_all(&directory);
    for (file, text) in files {
        let path = directory.join(file);
        std::fs::create_dir_all(path.parent().expect("the file has a parent"))
            .expect("the directory can be created");
        std::fs::write(path, text).expect("test file I/O succeeds");
    }
    directory
}

/// Runs `mettle-check` on `path`. Returns the exit code and the output, with wrapped lines rejoined.
pub(crate) fn run(path: &Path, flags: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mettle-check"));
    let output = command.args(flags).arg(path).output().expect("mettle-check starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("valid UTF-8");
    (output.status.code().expect("no signal killed the process"), text.replace("\n  ", " "))
}

/// Asserts the exit code for `path`, and that the output contains `words`.
#[track_caller]
pub(crate) fn expect(path: &Path, flags: &[&str], code: i32, words: &str) {
    let (found, text) = run(path, flags);
    // The anomaly with which a message begins stands in the headline.
    let is_told =
        |(anomaly, rest)| text.starts_with(&format!("BROKEN: {anomaly} (")) && text.contains(rest);
    assert!(
        found == code && (text.contains(words) || words.split_once(": ").is_some_and(is_told)),
        "expected exit code {code} and {words:?}, got {found}: {text}"
    );
}

/// Like [`expect`], for a file that contains `text`.
#[track_caller]
pub(crate) fn expect_of(name: &str, text: &str, flags: &[&str], code: i32, words: &str) {
    expect(&directory(name, &[("history", text)]).join("history"), flags, code, words);
}

/// Builds an EDN history from semicolon-separated events such as `0 invoke write 1`.
pub(crate) fn edn(events: &str) -> String {
    let line = |event: &str| {
        let [process, kind, name, value] = event.trim().splitn(4, ' ').collect::<Vec<_>>()[..]
        else {
            panic!("malformed event: {event}")
        };
        format!("{{:process {process}, :type :{kind}, :f :{name}, :value {value}}}\n")
    };
    events.split(';').map(line).collect()
}

/// Builds a single-process EDN history from operations such as `read nil -> 1`. Without an arrow, the result equals
/// the input.
pub(crate) fn sequential(operations: &str) -> String {
    let both = |operation: &str| {
        let (name, values) = operation.trim().split_once(' ').expect("a name and a value");
        let (input, output) = values.split_once(" -> ").unwrap_or((values, values));
        edn(&format!("0 invoke {name} {input}; 0 ok {name} {output}"))
    };
    operations.split(';').map(both).collect()
}
