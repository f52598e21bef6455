//! The directory tree of a simulated disk. Each disk has a current tree and a durable one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Result};
use std::ops::Bound;

use super::file::FileId;

/// One version of the directory tree. The root always exists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tree {
    pub(super) files: BTreeMap<String, FileId>,
    pub(super) directories: BTreeSet<String>,
}

/// A change to a directory's entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NameChange {
    Create { path: String, file: FileId },
    Directory { path: String },
    Rename { from: String, to: String, file: FileId },
    Remove { path: String },
}

impl NameChange {
    /// Returns the file that this change gives a name, with that name.
    pub(super) fn named_file(&self) -> Option<(&str, FileId)> {
        match self {
            NameChange::Create { path, file } | NameChange::Rename { to: path, file, .. } => {
                Some((path, *file))
            }
            NameChange::Directory { .. } | NameChange::Remove { .. } => None,
        }
    }

    /// Returns the directory that must be synced to make this change durable.
    pub(super) fn directory(&self) -> &str {
        match self {
            NameChange::Create { path, .. }
            | NameChange::Directory { path }
            | NameChange::Remove { path }
            | NameChange::Rename { to: path, .. } => parent(path),
        }
    }
}

/// Returns the parent directory of `path`. The root is the empty string.
pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Normalizes `path` by stripping leading and trailing slashes and a leading `.` component.
pub(super) fn normal(path: &str) -> &str {
    let path = path.trim_matches('/');
    if path == "." { "" } else { path.strip_prefix("./").unwrap_or(path) }
}

impl Tree {
    pub(super) fn apply(&mut self, change: &NameChange) {
        match change {
            NameChange::Create { path, file } => {
                self.files.insert(path.clone(), *file);
            }
            NameChange::Directory { path } => {
                self.directories.insert(path.clone());
            }
            NameChange::Rename { from, to, file } => {
                // The old path may already refer to another file, if its directory was synced first.
                if self.files.get(from) == Some(file) {
                    self.files.remove(from);
                }
                self.files.insert(to.clone(), *file);
            }
            NameChange::Remove { path } => {
                self.files.remove(path);
                self.directories.remove(path);
            }
        }
    }

    pub(super) fn has_directory(&self, directory: &str) -> bool {
        directory.is_empty() || self.directories.contains(directory)
    }

    pub(super) fn require_directory(&self, directory: &str) -> Result<()> {
        if self.has_directory(directory) { Ok(()) } else { Err(ErrorKind::NotFound.into()) }
    }

    pub(super) fn require_file(&self, path: &str) -> Result<FileId> {
        self.files.get(path).copied().ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// Returns the files directly in `directory`, sorted by name. `directory` must not be the root.
    pub(super) fn files_in(&self, directory: &str) -> impl Iterator<Item = (&str, FileId)> {
        let start = format!("{directory}/");
        let from = (Bound::Included(&*start), Bound::Unbounded);
        let files = self.files.range::<str, _>(from);
        let inside = files.map_while(move |(path, id)| Some((path.strip_prefix(&start)?, *id)));
        inside.filter(|(name, _)| !name.contains('/'))
    }

    /// Returns the sorted entry names of `directory`.
    pub(super) fn list(&self, directory: &str) -> Result<Vec<String>> {
        self.require_directory(directory)?;
        let inside = |path: &&String| !path.is_empty() && parent(path) == directory;
        let name = |path: &String| path.rsplit('/').next().unwrap_or(path).to_owned();
        let mut names: Vec<String> = self
            .files
            .keys()
            .filter(inside)
            .chain(self.directories.iter().filter(inside))
            .map(name)
            .collect();
        names.sort();
        Ok(names)
    }

    /// Removes entries that have a missing ancestor directory.
    pub(super) fn prune(&mut self) {
        let reachable = |directories: &BTreeSet<String>, path: &str| {
            let mut directory = parent(path);
            while !directory.is_empty() {
                if !directories.contains(directory) {
                    return false;
                }
                directory = parent(directory);
            }
            true
        };
        let directories = self.directories.clone();
        self.directories.retain(|path| reachable(&directories, path));
        self.files.retain(|path, _| reachable(&directories, path));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_in_a_directory_are_those_with_one_name_below_it() {
        let paths = ["wal", "wal-old/1", "wal/1", "wal/a/2", "wal/b", "wal0"];
        let files = paths.iter().zip(1..).map(|(path, id)| ((*path).to_owned(), FileId(id)));
        let tree = Tree { files: files.collect(), directories: BTreeSet::new() };
        assert_eq!(tree.files_in("wal").collect::<Vec<_>>(), [("1", FileId(3)), ("b", FileId(5))]);
        assert_eq!(tree.files_in("none").count(), 0);
    }
}
