//! Report directories. In one that has Mettle's plan, verdict or journal, the other names of a report are Mettle's too.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::OutputKind;
use crate::file::{self, has_contents, is_unfinished, refusal};

/// The files that make a directory a report. One of them is written before any of the [`OTHERS`].
const MARKS: [(&str, OutputKind); 3] = [
    ("plan.json", OutputKind::Plan),
    ("verdict.json", OutputKind::Verdict),
    ("shrink.ndjson", OutputKind::Journal),
];
/// These also occur outside of reports.
const SHARED: [(&str, OutputKind); 2] =
    [("index.html", OutputKind::Page), ("program.json", OutputKind::Program)];
/// Only the simulator of etcd's API writes these. A report of another system has [`OPTIONS`].
const OF_SIMULATOR: [&str; 3] = ["known.toml", "scenario.toml", "test.rs"];
const OPTIONS: &str = "options.json";
const OTHERS: [&str; 21] = [
    "core",
    "details.txt",
    "failure-rate.json",
    "error.txt",
    "excerpt.json",
    "executables.json",
    "history.edn",
    "history.json",
    "history.ndjson",
    "history.raw.ndjson",
    "history.txt",
    "log.txt",
    OPTIONS,
    "origin.json",
    "server.json",
    "shrink.journal",
    "stacks.txt",
    "trace.ndjson",
    "trace.txt",
    "why.journal",
    "why.json",
];
/// The reports within a report.
const INNER: [&str; 2] = ["smallest", "other"];
/// Mettle's directories are far less deep. This also ends a cycle of links.
const DEPTH_MAX: usize = 16;

fn is_report(directory: &Path) -> bool {
    MARKS.iter().any(|(name, kind)| OutputKind::of(&directory.join(name)) == Some(*kind))
}

/// Returns whether a report may have a file of this name that has no [`OutputKind`].
fn has_report_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    // The log of a real member, and a core file that `replay` was asked for.
    let is_log =
        name.strip_prefix('m').and_then(|it| it.strip_suffix(".log")).is_some_and(is_number);
    let is_core =
        name.strip_prefix("core-m").and_then(|it| it.split('-').next()).is_some_and(is_number);
    let is_of_simulator = OF_SIMULATOR.contains(&&*name) && !path.with_file_name(OPTIONS).exists();
    OTHERS.contains(&&*name) || is_log || is_core || is_of_simulator
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Fails if writing a report to `directory` could replace a file that Mettle has not written.
pub fn check(directory: &Path) -> io::Result<()> {
    for (name, kind) in MARKS.into_iter().chain(SHARED) {
        file::check(&directory.join(name), kind)?;
    }
    if !is_report(directory)
        && let Some(path) =
            entries(directory).filter(|it| has_report_name(it) && has_contents(it)).min()
    {
        return Err(refusal(&path, "Mettle did not write it"));
    }
    INNER
        .iter()
        .map(|name| directory.join(name))
        .filter(|it| it.is_dir() && !it.is_symlink())
        .try_for_each(|it| check(&it))
}

/// Checks each directory in `parent` whose name is `prefix`, followed by a seed.
pub fn check_seeds(parent: &Path, prefix: &str) -> io::Result<()> {
    let is_of_seed = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let seed = name.strip_prefix(prefix).and_then(|rest| rest.split('-').next());
        seed.is_some_and(|seed| seed.parse::<u64>().is_ok()) && path.is_dir()
    };
    entries(parent).filter(is_of_seed).try_for_each(|report| check(&report))
}

/// Removes the files of a report, and the directory if it had no others. A failure only leaves them there.
pub fn remove(directory: &Path) {
    if !is_report(directory) {
        return;
    }
    // What belongs to the report depends on its other files.
    let files: Vec<_> = entries(directory).map(|path| (has_report_name(&path), path)).collect();
    for (is_own, path) in files {
        if is_own {
            let _ = fs::remove_file(path);
        } else if INNER.iter().any(|name| path.ends_with(name)) && !path.is_symlink() {
            remove(&path);
        }
    }
    for (name, kind) in SHARED.into_iter().chain(MARKS) {
        file::remove(&directory.join(name), kind);
    }
    let _ = fs::remove_dir(directory);
}

/// Returns whether Mettle has written a file, or all that a directory has.
pub fn is_output(path: &Path) -> bool {
    is_output_within(path, DEPTH_MAX)
}

fn is_output_within(path: &Path, depth: usize) -> bool {
    let parent = path.parent().unwrap_or(path);
    if !path.is_dir() {
        return path.file_name().is_some_and(is_unfinished)
            || OutputKind::of(path).is_some()
            || has_report_name(path) && is_report(parent);
    }
    // A file that has gone meanwhile was renamed into place, or removed with its report.
    let is_own =
        |inner: PathBuf| is_output_within(&inner, depth - 1) || inner.symlink_metadata().is_err();
    let mut inner = entries(path).peekable();
    if inner.peek().is_none() {
        // A report that is about to get its first file.
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        return (name.contains("seed-") || INNER.contains(&&*name))
            && OutputKind::of(&parent.join("program.json")).is_some();
    }
    depth > 0 && inner.all(is_own)
}
