//! Applies directory changes, and decides which of them a sync makes durable.

use std::collections::BTreeSet;

use super::contents::Moment;
use super::file::FileId;
use super::name::{Name, printable};
use super::tree::NameChange;
use super::volume::{Flavor, UnsyncedName, Volume};

/// What the changes that a sync covers require of earlier ones, so that no file is lost between two names and no
/// directory ends up within itself.
#[derive(Default)]
struct Prerequisites<'a> {
    names: BTreeSet<&'a Name>,
    removed: BTreeSet<FileId>,
    has_moved_directory: bool,
}

fn moves_directory(change: &NameChange) -> bool {
    change.source().is_some_and(|from| from.directory != change.directory())
        && change.files().any(FileId::is_directory)
}

impl<'a> Prerequisites<'a> {
    fn add(&mut self, change: &'a NameChange) {
        self.names.extend(change.names());
        self.removed.extend(change.removed());
        self.has_moved_directory |= moves_directory(change);
    }

    fn include(&self, earlier: &NameChange) -> bool {
        earlier
            .names()
            .any(|name| self.names.contains(name) || self.removed.contains(&name.directory))
            || self.has_moved_directory && moves_directory(earlier)
    }
}

impl Volume {
    pub(super) fn change_name(&mut self, issued_ns: u64, change: NameChange) {
        self.names.apply(&change);
        let ordinal = self.ordinal();
        if self.flavor != Flavor::Server {
            self.update_inodes(&change, Moment { ordinal, at_ns: issued_ns });
        }
        if self.flavor != Flavor::Memory {
            self.unsynced_names.push(UnsyncedName { ordinal, issued_ns, change });
        } else if let Some(file) = change.removed().filter(|file| !self.is_in_use(*file)) {
            self.files.remove(&file);
        }
    }

    fn update_inodes(&mut self, change: &NameChange, now: Moment) {
        for name in change.names() {
            if let Some(directory) = self.files.get_mut(&name.directory) {
                directory.inode.times.record_change(self.wall_ns, true);
            }
        }
        for file in change.files() {
            if let Some(contents) = self.files.get_mut(&file) {
                contents.inode.times.record_change(self.wall_ns, false);
                contents.inode.is_linkable = false;
            }
            self.relabel(file);
        }
        // ext4's `auto_da_alloc`: a file that replaces another is written before the rename commits.
        if let NameChange::Rename { file, replaced: Some(_), .. } = change
            && let Some(contents) = self.files.get_mut(file)
        {
            contents.start_writeback(0..u64::MAX, now);
        }
    }

    /// Updates what depends on the path, for `file` and everything below it.
    pub(super) fn relabel(&mut self, file: FileId) {
        let Some(path) = self.names.path(file) else { return };
        let below =
            if file.is_directory() { self.names.below(file, path.clone()) } else { Vec::new() };
        for (path, id) in below.into_iter().chain([(path, file)]) {
            let class =
                if id.is_directory() { self.class_within(&path) } else { (self.classify)(&path) };
            if let Some(contents) = self.files.get_mut(&id) {
                contents.class = class;
                contents.label = printable(&path);
            }
        }
    }

    /// Makes the changes to `directory` durable, along with earlier changes to the source directory of any rename
    /// among them and to any directory that they remove, because the file system journal preserves their order.
    pub(super) fn sync_names(&mut self, directory: FileId, up_to: u64) {
        let mut directories = BTreeSet::from([directory]);
        let (mut covered, mut prerequisites) = (BTreeSet::new(), Prerequisites::default());
        for UnsyncedName { ordinal, change, .. } in
            self.unsynced_names.iter().rev().filter(|op| op.ordinal < up_to)
        {
            let is_exchanged =
                matches!(change, NameChange::Exchange { from, .. } if from.directory == directory);
            if directories.contains(&change.directory())
                || is_exchanged
                || prerequisites.include(change)
            {
                covered.insert(*ordinal);
                directories.extend(change.source().map(|from| from.directory));
                directories.extend(change.removed());
                if self.flavor != Flavor::Server {
                    prerequisites.add(change);
                }
            }
        }
        self.commit_names(|ordinal| covered.contains(&ordinal));
    }

    pub(super) fn commit_names(&mut self, is_covered: impl Fn(u64) -> bool) {
        for op in self.unsynced_names.extract_if(.., |op| is_covered(op.ordinal)) {
            self.durable_names.apply(&op.change);
        }
        self.drop_unnamed();
    }

    /// Frees files that are not open and not referenced by the current tree, the durable tree or an unsynced change.
    pub(super) fn drop_unnamed(&mut self) {
        let Volume { files, opened, names, durable_names, unsynced_names, .. } = self;
        let pending: BTreeSet<FileId> =
            unsynced_names.iter().filter_map(|op| Some(op.change.named_file()?.1)).collect();
        files.retain(|id, _| {
            names.contains(*id)
                || durable_names.contains(*id)
                || opened.contains_key(id)
                || pending.contains(id)
        });
    }
}
