//! Project rules that no standard tool checks. Dependency rules are in `deny.toml`.

mod cycles;
mod layers;
mod links;
mod locks;
mod planted;
mod source;

use std::fmt;
use std::path::{Path, PathBuf};

use anstream::{eprintln, println};

/// A rule violation: its location, and a message that gives the problem and the remedy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) place: String,
    pub(crate) what: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.what)
    }
}

/// A source file: its path relative to the workspace root, and its text.
pub(crate) struct Source {
    pub(crate) path: String,
    pub(crate) text: String,
}

impl Source {
    /// Returns the text before the test module, or nothing for a test, benchmark or fuzz file.
    fn without_tests(&self) -> &str {
        let is_test =
            ["/tests/", "/benches/", "/fuzz/"].iter().any(|part| self.path.contains(part))
                || self.path.ends_with("tests.rs");
        if is_test {
            return "";
        }
        let end = self.text.find("\n#[cfg(test)]\nmod tests {").unwrap_or(self.text.len());
        &self.text[..end]
    }
}

/// Runs all rules and prints their findings. Returns `true` if there are none.
#[allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]
pub(crate) fn run(root: &Path) -> bool {
    let findings = all(root);
    for finding in &findings {
        eprintln!("{finding}");
    }
    if findings.is_empty() {
        println!("tidy: ok");
    } else {
        eprintln!("tidy: {} findings", findings.len());
    }
    findings.is_empty()
}

/// Runs all rules on the whole repository.
fn all(root: &Path) -> Vec<Finding> {
    let sources = sources(root);
    let mut findings: Vec<Finding> = sources.iter().flat_map(source::check).collect();
    findings.extend(cycles::check(&sources));
    findings.extend(layers::check(root));
    findings.extend(links::check(root));
    findings.extend(planted::check(&sources));
    findings.extend(locks::check(root, &sources));
    findings
}

/// Reads every Rust file in the repository that is not generated, sorted by path.
pub(crate) fn sources(root: &Path) -> Vec<Source> {
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(root.join(&path)).ok()?;
        Some(Source { path: path.to_string_lossy().into_owned(), text })
    };
    let is_written = |path: &PathBuf| !path.starts_with("server/api/src/generated");
    files(root, "rs").into_iter().filter(is_written).filter_map(read).collect()
}

/// Returns the sorted paths, relative to `root`, of all files with this extension outside build output.
pub(crate) fn files(root: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(root.join(&directory)).into_iter().flatten().flatten() {
            let path = directory.join(entry.file_name());
            let is_output = path.ends_with("target") && !path.ends_with("src/target")
                || path.ends_with("examples/releases/installed");
            if !entry.path().is_dir() {
                found.push(path);
            } else if !is_output
                && !path.ends_with(".git")
                && !entry.path().join("CACHEDIR.TAG").exists()
            {
                directories.push(path);
            }
        }
    }
    found.retain(|path| path.extension().is_some_and(|it| it == extension));
    found.sort();
    found
}
