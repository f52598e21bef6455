//! Runs `mettle-check` on files that a test writes.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Writes files into a new directory, and returns the directory.
pub(crate) fn directory(name: &str, files: &[(&str, &str)]) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("files").join(name);
    let _ = std::fs::remove_dir_all(&directory);
    for (file, text) in files {
        let path = directory.join(file);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("created");
        std::fs::write(path, text).expect("written");
    }
    directory
}

/// The exit code and the output for a path, with wrapped sentences joined again.
pub(crate) fn run(path: &Path, flags: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mettle-check"));
    let output = command.args(flags).arg(path).output().expect("the program starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    (output.status.code().expect("no signal"), text.replace("\n  ", " "))
}

/// Asserts the exit code for a path, and that the output holds some words.
#[track_caller]
pub(crate) fn expect(path: &Path, flags: &[&str], code: i32, words: &str) {
    let (found, text) = run(path, flags);
    assert!(found == code && text.contains(words), "not {code} with {words:?}: {found} {text}");
}

/// The same for a file with this text.
#[track_caller]
pub(crate) fn expect_of(name: &str, text: &str, flags: &[&str], code: i32, words: &str) {
    expect(&directory(name, &[("history", text)]).join("history"), flags, code, words);
}

/// A history in EDN, from events such as `0 invoke write 1` that semicolons separate.
pub(crate) fn edn(events: &str) -> String {
    let line = |event: &str| {
        let [process, kind, name, value] = event.trim().splitn(4, ' ').collect::<Vec<_>>()[..]
        else {
            panic!("{event}")
        };
        format!("{{:process {process}, :type :{kind}, :f :{name}, :value {value}}}\n")
    };
    events.split(';').map(line).collect()
}

/// The same for one process, from operations such as `read nil -> 1`. Without an arrow the value stays.
pub(crate) fn sequential(operations: &str) -> String {
    let both = |operation: &str| {
        let (name, values) = operation.trim().split_once(' ').expect("a name and a value");
        let (input, output) = values.split_once(" -> ").unwrap_or((values, values));
        edn(&format!("0 invoke {name} {input}; 0 ok {name} {output}"))
    };
    operations.split(';').map(both).collect()
}
