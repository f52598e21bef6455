//! Directory operations: list, create, open, rename, remove, fsync and lock.

use std::io::{ErrorKind, Result};

#[cfg(feature = "platform")]
use super::Open;
use super::contents::{Change, FileContents};
use super::file::{FileClass, FileId};
use super::operation::{Caller, Completion, Operation};
use super::space::Allocation;
use super::tree::{NameChange, normal, parent};
use super::volume::{Barrier, Target, UnsyncedName, Volume};

/// How to open a file. With the feature `platform`, the platform's equal type takes its place.
#[cfg(not(feature = "platform"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// Fail if the file does not exist.
    Existing,
    /// Create an empty file if none exists.
    Create,
    /// Create the file, or truncate an existing one to length 0.
    Truncate,
}

/// What a path refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A file.
    File(FileId),
    /// A directory.
    Directory,
}

/// Returns the class of the files in `directory`.
fn class_of(directory: &str) -> FileClass {
    FileClass::of(&format!("{directory}/"))
}

impl Volume {
    /// Looks up `path` in the cached directory tree, which takes no time and cannot fail.
    pub fn entry(&self, path: &str) -> Option<Entry> {
        let path = normal(path);
        let file = self.names.files.get(path).map(|file| Entry::File(*file));
        file.or_else(|| self.names.has_directory(path).then_some(Entry::Directory))
    }

    /// Returns the bytes of `file` that are in the page cache, as a memory mapping sees them.
    pub fn cached(&self, file: FileId) -> &[u8] {
        self.files.get(&file).map_or(&[], |contents| &contents.cached)
    }

    /// Returns the sorted entry names of `directory`.
    pub fn list(&mut self, caller: Caller, directory: &str) -> Completion<Vec<String>> {
        let directory = normal(directory);
        let result = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults(class_of(directory), Operation::Open))
            .and_then(|()| self.names.list(directory));
        Completion { result, due_ns: self.spend(caller, Operation::Open, 0) }
    }

    /// Creates a directory and its parents.
    pub fn create_dir(&mut self, caller: Caller, directory: &str) -> Completion<()> {
        let directory = normal(directory);
        let permitted = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults(class_of(directory), Operation::ChangeName));
        let result = permitted.map(|()| {
            let ends = directory.match_indices('/').map(|(at, _)| at).chain([directory.len()]);
            for path in ends.map(|end| &directory[..end]) {
                if !self.names.has_directory(path) {
                    self.change_name(NameChange::Directory { path: path.to_owned() });
                }
            }
        });
        self.note_name(caller.now_ns, "create_dir", directory);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Opens a file.
    pub fn open(&mut self, caller: Caller, path: &str, how: Open) -> Completion<FileId> {
        let path = normal(path);
        let permitted = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults(FileClass::of(path), Operation::Open));
        let result = permitted.and_then(|()| match self.names.files.get(path) {
            Some(&file) => Ok(file),
            None if how != Open::Existing => self.create(caller, path),
            None => Err(ErrorKind::NotFound.into()),
        });
        if let (Ok(file), Open::Truncate) = (&result, how) {
            self.change(*file, caller.now_ns, Change::SetLen(0));
        }
        if let Ok(file) = &result {
            *self.opened.entry(*file).or_default() += 1;
        }
        self.note_name(caller.now_ns, "open", path);
        Completion { result, due_ns: self.spend(caller, Operation::Read, 0) }
    }

    /// Closes one handle returned by [`Volume::open`].
    pub fn close(&mut self, incarnation: u64, file: FileId) {
        // A dead process's files are already closed.
        if self.check(incarnation).is_err() {
            return;
        }
        let times = self.opened.get_mut(&file).expect("closed a file that is not open");
        *times -= 1;
        if *times == 0 {
            self.opened.remove(&file);
            self.drop_unnamed();
        }
    }

    fn create(&mut self, caller: Caller, path: &str) -> Result<FileId> {
        self.names.require_directory(parent(path))?;
        self.check_faults(FileClass::of(path), Operation::ChangeName)?;
        self.allocate(caller.now_ns, Allocation::Name)?;
        self.count_operation(caller);
        let file = FileId(self.next_file);
        self.next_file += 1;
        self.files.insert(file, FileContents::new(FileClass::of(path)));
        self.change_name(NameChange::Create { path: path.to_owned(), file });
        Ok(file)
    }

    /// Renames `from` to `to`, replacing any existing file.
    pub fn rename(&mut self, caller: Caller, from: &str, to: &str) -> Completion<()> {
        let (from, to) = (normal(from), normal(to));
        let result = self
            .check(caller.incarnation)
            .and_then(|()| self.names.require_directory(parent(to)))
            .and_then(|()| self.names.require_file(from))
            .and_then(|file| {
                self.check_faults(FileClass::of(from), Operation::ChangeName)?;
                self.allocate(caller.now_ns, Allocation::Name).map(|()| file)
            })
            .map(|file| {
                if let Some(contents) = self.files.get_mut(&file) {
                    contents.class = FileClass::of(to);
                }
                let (from, to) = (from.to_owned(), to.to_owned());
                self.change_name(NameChange::Rename { from, to, file });
            });
        self.note_name(caller.now_ns, "rename", to);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Removes a file.
    pub fn remove(&mut self, caller: Caller, path: &str) -> Completion<()> {
        let path = normal(path);
        let result = self
            .check(caller.incarnation)
            .and_then(|()| self.names.require_file(path))
            .and_then(|_| self.check_faults(FileClass::of(path), Operation::ChangeName))
            .map(|()| self.change_name(NameChange::Remove { path: path.to_owned() }));
        self.note_name(caller.now_ns, "remove", path);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Removes an empty directory.
    pub fn remove_dir(&mut self, caller: Caller, path: &str) -> Completion<()> {
        let path = normal(path);
        let result = self.check(caller.incarnation).and_then(|()| {
            if path.is_empty() || !self.names.list(path)?.is_empty() {
                return Err(ErrorKind::DirectoryNotEmpty.into());
            }
            self.check_faults(class_of(path), Operation::ChangeName)?;
            self.change_name(NameChange::Remove { path: path.to_owned() });
            Ok(())
        });
        self.note_name(caller.now_ns, "remove_dir", path);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    fn change_name(&mut self, change: NameChange) {
        self.names.apply(&change);
        let ordinal = self.ordinal();
        self.unsynced_names.push(UnsyncedName { ordinal, change });
    }

    /// Fsyncs `directory`, making its entries durable.
    pub fn sync_dir(&mut self, caller: Caller, directory: &str) -> Completion<()> {
        let directory = normal(directory);
        self.settle(caller.now_ns);
        let due_ns = self.spend(caller, Operation::Sync, 0);
        let class = class_of(directory);
        let result = self
            .check(caller.incarnation)
            .and_then(|()| self.names.require_directory(directory))
            .and_then(|()| self.check_faults(class, Operation::Sync))
            .and_then(|()| self.allocate(caller.now_ns, Allocation::Sync));
        if result.is_ok() && !self.sync_lies(class) {
            let target = Target::Directory(directory.to_owned());
            let up_to = self.ordinal();
            self.barriers.push(Barrier { target, up_to, issued_ns: caller.now_ns, at_ns: due_ns });
        }
        self.note_name(caller.now_ns, "sync_dir", directory);
        Completion { result, due_ns }
    }

    /// Locks the data directory for the calling process.
    pub fn lock(&mut self, caller: Caller) -> Completion<()> {
        let result = self.check(caller.incarnation).and_then(|()| {
            if std::mem::replace(&mut self.locked, true) {
                return Err(ErrorKind::WouldBlock.into());
            }
            Ok(())
        });
        Completion { result, due_ns: self.spend(caller, Operation::Read, 0) }
    }
}
