//! The directory tree of a simulated disk. Each disk has a current tree and a durable one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Result};

use super::file::FileId;
use super::name::Name;

/// One version of the directory tree. A durable tree may have entries in a directory that has no name yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tree {
    /// The entries of each directory that has any.
    entries: BTreeMap<FileId, BTreeMap<String, FileId>>,
    /// The names of each file that has any.
    links: BTreeMap<FileId, BTreeSet<Name>>,
}

/// An atomic change to directory entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NameChange {
    Link { to: Name, file: FileId },
    Rename { from: Name, to: Name, file: FileId, replaced: Option<FileId> },
    Exchange { from: Name, to: Name, file: FileId, other: FileId },
    Remove { from: Name, file: FileId },
}

impl NameChange {
    /// Returns the file that this change gives a name, with that name.
    pub(super) fn named_file(&self) -> Option<(&Name, FileId)> {
        match self {
            NameChange::Link { to, file }
            | NameChange::Rename { to, file, .. }
            | NameChange::Exchange { to, file, .. } => Some((to, *file)),
            NameChange::Remove { .. } => None,
        }
    }

    /// Returns the name that the file loses.
    pub(super) fn source(&self) -> Option<&Name> {
        match self {
            NameChange::Remove { from, .. }
            | NameChange::Rename { from, .. }
            | NameChange::Exchange { from, .. } => Some(from),
            NameChange::Link { .. } => None,
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.source().into_iter().chain(self.named_file().map(|(name, _)| name))
    }

    pub(super) fn files(&self) -> impl Iterator<Item = FileId> {
        let (file, second) = match *self {
            NameChange::Link { file, .. } | NameChange::Remove { file, .. } => (file, None),
            NameChange::Rename { file, replaced, .. } => (file, replaced),
            NameChange::Exchange { file, other, .. } => (file, Some(other)),
        };
        second.into_iter().chain([file])
    }

    /// Returns whether this change needs an earlier one, because they share a name or a file.
    pub(super) fn depends_on(&self, earlier: &NameChange) -> bool {
        self.names().any(|name| earlier.names().any(|it| it == name))
            || self.files().any(|file| earlier.files().any(|it| it == file))
    }

    /// Returns the file that loses a name without getting another.
    pub(super) fn removed(&self) -> Option<FileId> {
        match *self {
            NameChange::Remove { file, .. } => Some(file),
            NameChange::Rename { replaced, .. } => replaced,
            NameChange::Link { .. } | NameChange::Exchange { .. } => None,
        }
    }

    /// Returns the directory that must be synced to make this change durable.
    pub(super) fn directory(&self) -> FileId {
        match self {
            NameChange::Link { to, .. }
            | NameChange::Rename { to, .. }
            | NameChange::Exchange { to, .. } => to.directory,
            NameChange::Remove { from, .. } => from.directory,
        }
    }
}

/// Normalizes `path` by stripping leading and trailing slashes and a leading `.` component.
pub(super) fn normal(path: &str) -> &str {
    let path = path.trim_matches('/');
    if path == "." { "" } else { path.strip_prefix("./").unwrap_or(path) }
}

/// Returns the parent directory of `path` and its last component. The root is the empty string.
pub(super) fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { [directory, name].join("/") }
}

impl Tree {
    pub(super) fn apply(&mut self, change: &NameChange) {
        match change {
            NameChange::Link { to, file } => self.insert(to, *file),
            NameChange::Rename { from, to, file, .. } => {
                // The old name may already refer to another file, if its directory was synced first.
                if self.get(from) == Some(*file) {
                    self.remove(from);
                }
                self.insert(to, *file);
            }
            NameChange::Exchange { from, to, file, other } => {
                self.insert(from, *other);
                self.insert(to, *file);
            }
            NameChange::Remove { from, .. } => self.remove(from),
        }
    }

    pub(super) fn insert(&mut self, name: &Name, file: FileId) {
        self.remove(name);
        self.entries.entry(name.directory).or_default().insert(name.text.clone(), file);
        self.links.entry(file).or_default().insert(name.clone());
    }

    fn remove(&mut self, name: &Name) {
        let Some(entries) = self.entries.get_mut(&name.directory) else { return };
        let Some(file) = entries.remove(&name.text) else { return };
        if entries.is_empty() {
            self.entries.remove(&name.directory);
        }
        if self.links.get_mut(&file).is_some_and(|names| names.remove(name) && names.is_empty()) {
            self.links.remove(&file);
        }
    }

    pub(super) fn get(&self, name: &Name) -> Option<FileId> {
        self.entries.get(&name.directory)?.get(&name.text).copied()
    }

    pub(super) fn find(&self, path: &str) -> Option<FileId> {
        path.split_terminator('/')
            .try_fold(FileId::ROOT, |at, name| self.entries.get(&at)?.get(name).copied())
    }

    pub(super) fn contains(&self, file: FileId) -> bool {
        file == FileId::ROOT || self.links.contains_key(&file)
    }

    pub(super) fn require_directory(&self, path: &str) -> Result<FileId> {
        self.find(path).filter(|id| id.is_directory()).ok_or_else(|| ErrorKind::NotFound.into())
    }

    pub(super) fn require_file(&self, path: &str) -> Result<FileId> {
        self.find(path).filter(|id| !id.is_directory()).ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// Converts a path whose parent exists.
    pub(super) fn name_at(&self, path: &str) -> Result<Name> {
        let (parent, text) = split(path);
        Ok(Name { directory: self.require_directory(parent)?, text: text.to_owned() })
    }

    /// Returns the entries of `directory`, sorted by name.
    pub(super) fn children(&self, directory: FileId) -> impl Iterator<Item = (&str, FileId)> {
        self.entries.get(&directory).into_iter().flatten().map(|(name, id)| (name.as_str(), *id))
    }

    /// Returns all entries, including those that the root does not lead to.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Name, FileId)> {
        self.links.iter().flat_map(|(id, names)| names.iter().map(|name| (name, *id)))
    }

    pub(super) fn names_of(&self, file: FileId) -> impl Iterator<Item = &Name> {
        self.links.get(&file).into_iter().flatten()
    }

    pub(super) fn link_count(&self, file: FileId) -> usize {
        self.links.get(&file).map_or(0, BTreeSet::len)
    }

    /// Returns `directory`, its parent, and so on.
    pub(super) fn ancestors(&self, directory: FileId) -> impl Iterator<Item = FileId> {
        std::iter::successors(Some(directory), |at| Some(self.names_of(*at).next()?.directory))
    }

    /// Returns one of the paths of `file`.
    pub(super) fn path(&self, mut file: FileId) -> Option<String> {
        let mut parts = Vec::new();
        while file != FileId::ROOT {
            let name = self.names_of(file).next()?;
            parts.push(name.text.as_str());
            file = name.directory;
        }
        parts.reverse();
        Some(parts.join("/"))
    }

    pub(super) fn path_of(&self, name: &Name) -> Option<String> {
        Some(join(&self.path(name.directory)?, &name.text))
    }

    /// Returns everything below `directory`, whose own path is `path`.
    pub(super) fn below(&self, directory: FileId, path: String) -> Vec<(String, FileId)> {
        let (mut found, mut pending) = (Vec::new(), vec![(path, directory)]);
        while let Some((path, directory)) = pending.pop() {
            for (name, id) in self.children(directory) {
                found.push((join(&path, name), id));
                pending.extend(id.is_directory().then(|| (join(&path, name), id)));
            }
        }
        found
    }

    /// Returns every path from the root.
    pub(super) fn paths(&self) -> Vec<(String, FileId)> {
        self.below(FileId::ROOT, String::new())
    }

    /// Removes entries that have a missing ancestor directory.
    pub(super) fn prune(&mut self) {
        let is_detached =
            |name: &&Name| self.ancestors(name.directory).last() != Some(FileId::ROOT);
        let detached: Vec<Name> =
            self.links.values().flatten().filter(is_detached).cloned().collect();
        for name in &detached {
            self.remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_follow_their_directory_and_are_pruned_without_it() {
        let (mut tree, directory) = (Tree::default(), FileId(FileId::ROOT.0 + 1));
        let [from, to] = [b"a", b"b"].map(|name| Name::new(FileId::ROOT, name));
        tree.insert(&from, directory);
        tree.insert(&Name::new(directory, b"1"), FileId(1));
        tree.apply(&NameChange::Rename { from, to: to.clone(), file: directory, replaced: None });
        assert_eq!(tree.paths(), [("b".to_owned(), directory), ("b/1".to_owned(), FileId(1))]);
        tree.remove(&to);
        tree.prune();
        assert_eq!(tree, Tree::default());
    }
}
