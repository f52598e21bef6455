//! Finds the test runs in a directory: reports of the simulator or of etcd's robustness tests, and Jepsen's `store/`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use mettle_checker::history::ReadError;

use super::bad;
use super::format::Format;

/// Maximum search depth below the given directory.
const DEPTH_MAX: u32 = 5;
/// Maximum number of directories to search.
const DIRECTORIES_MAX: usize = 100_000;

/// The directory of one test run.
pub(super) struct RunDirectory {
    pub(super) directory: PathBuf,
    /// The history file and its format; `None` for an etcd robustness report, which has files for each client.
    pub(super) file: Option<(PathBuf, Format)>,
}

/// Returns the histories at `path`, sorted by name. That is `path` itself, unless it is a directory that contains
/// several test runs.
pub fn histories(path: &Path, format: Option<Format>) -> Vec<PathBuf> {
    // Errors are ignored here, and reported when the path is read.
    let runs = if path.is_dir() { runs(path, format).unwrap_or_default() } else { Vec::new() };
    if runs.len() < 2 {
        vec![path.to_owned()]
    } else {
        runs.into_iter().map(|run| run.directory).collect()
    }
}

/// Finds the test runs in `directory`. Returns an error if there are none.
pub(super) fn runs(
    directory: &Path,
    format: Option<Format>,
) -> Result<Vec<RunDirectory>, ReadError> {
    let name = directory.display().to_string();
    let mut search = Search { format, visited: BTreeSet::new(), runs: Vec::new() };
    search.visit(directory, DEPTH_MAX).map_err(|error| {
        bad(&name, None, format!("cannot be searched: {error}"), "pass a directory of test runs")
    })?;
    if search.runs.is_empty() {
        let files = search.formats().flat_map(|format| format.0.files());
        let known: Vec<&str> = files.copied().chain(["client-* directories"]).collect();
        let cause = format!("contains no history (looked for {})", known.join(", "));
        return Err(bad(&name, None, cause, "pass the path of the history file"));
    }
    Ok(search.runs)
}

struct Search {
    format: Option<Format>,
    /// Canonical paths already searched. Avoids duplicates from Jepsen's `latest` and `current` symlinks.
    visited: BTreeSet<PathBuf>,
    runs: Vec<RunDirectory>,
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
            self.runs.push(RunDirectory { directory: directory.to_owned(), file });
        } else if depth > 0 {
            below.sort_by_key(|path| path.is_symlink());
            below.iter().try_for_each(|path| self.visit(path, depth - 1))?;
        }
        Ok(())
    }
}

/// Returns whether `path` is a client directory of an etcd robustness report.
pub(super) fn is_client(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("client-"))
}

/// Returns the subdirectories of `directory`, sorted by name.
pub(super) fn subdirectories(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| path.is_dir());
    paths.sort();
    Ok(paths)
}
