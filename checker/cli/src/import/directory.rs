//! Finds the test runs in a directory: reports of the simulator or of etcd's robustness tests, and Jepsen's `store/`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use mettle_checker::history::ReadError;

use super::bad;
use super::format::Format;

/// How many levels below the named directory are searched.
const DEPTH_MAX: u32 = 5;
/// How many directories are searched.
const DIRECTORIES_MAX: usize = 100_000;

/// The directory of one test run.
pub(super) struct Run {
    pub(super) directory: PathBuf,
    /// Its history; `None` for a report of etcd, which has a file for each client.
    pub(super) file: Option<(PathBuf, Format)>,
}

/// The histories that a path names, in the order of their names: the path itself, unless it is a directory that holds
/// several runs.
pub fn histories(path: &Path, format: Option<Format>) -> Vec<PathBuf> {
    // Reading the path reports any error.
    let runs = if path.is_dir() { runs(path, format).unwrap_or_default() } else { Vec::new() };
    if runs.len() < 2 {
        vec![path.to_owned()]
    } else {
        runs.into_iter().map(|run| run.directory).collect()
    }
}

/// At least one run.
pub(super) fn runs(directory: &Path, format: Option<Format>) -> Result<Vec<Run>, ReadError> {
    let name = directory.display().to_string();
    let mut search = Search { format, visited: BTreeSet::new(), runs: Vec::new() };
    search.visit(directory, DEPTH_MAX).map_err(|error| {
        bad(&name, None, format!("cannot be searched: {error}"), "name a directory of test runs")
    })?;
    if search.runs.is_empty() {
        let files = search.formats().flat_map(|format| format.0.files());
        let known: Vec<&str> = files.copied().chain(["client-* directories"]).collect();
        let cause = format!("holds no history (looked for {})", known.join(", "));
        return Err(bad(&name, None, cause, "name the history file"));
    }
    Ok(search.runs)
}

struct Search {
    format: Option<Format>,
    /// Canonical paths: Jepsen's `latest` and `current` are links to runs that are there under their own names too.
    visited: BTreeSet<PathBuf>,
    runs: Vec<Run>,
}

impl Search {
    fn formats(&self) -> impl Iterator<Item = Format> {
        Format::all().filter(|one| self.format.is_none_or(|format| format == *one))
    }

    fn visit(&mut self, directory: &Path, depth: u32) -> io::Result<()> {
        if !self.visited.insert(directory.canonicalize()?) {
            return Ok(());
        }
        if self.visited.len() > DIRECTORIES_MAX {
            return Err(io::Error::other(format!("more than {DIRECTORIES_MAX} directories")));
        }
        let files = self.formats().flat_map(|format| {
            format.0.files().iter().map(move |name| (directory.join(name), format))
        });
        // `history.edn` has every field of an operation, so it is preferred to Jepsen's text files.
        let file =
            files.filter(|(file, _)| file.is_file()).min_by_key(|(_, it)| it.name() == "jepsen");
        let mut below = subdirectories(directory)?;
        let is_report = self.formats().any(|format| format.name() == "etcd")
            && below.iter().any(|path| is_client(path));
        if file.is_some() || is_report {
            self.runs.push(Run { directory: directory.to_owned(), file });
        } else if depth > 0 {
            below.sort_by_key(|path| path.is_symlink());
            below.iter().try_for_each(|path| self.visit(path, depth - 1))?;
        }
        Ok(())
    }
}

/// Whether a directory is that of a client in a report of etcd's robustness tests.
pub(super) fn is_client(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("client-"))
}

/// In the order of their names.
pub(super) fn subdirectories(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| path.is_dir());
    paths.sort();
    Ok(paths)
}
