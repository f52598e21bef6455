//! Directory operations by path: list, create, open, rename, remove, fsync and lock.

use std::io::{ErrorKind, Result};

#[cfg(feature = "platform")]
use super::Open;
use super::data::Change;
use super::file::{FileClass, FileId};
use super::inode::Access;
use super::name::Name;
use super::operation::{Caller, Completion, Operation};
use super::space::Allocation;
use super::tree::{NameChange, normal};
use super::volume::{Barrier, Flavor, SyncTarget, Volume};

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

impl Volume {
    /// Looks up `path` in the cached directory tree, which takes no time and cannot fail.
    pub fn entry(&self, path: &str) -> Option<Entry> {
        let file = self.names.find(normal(path))?;
        Some(if file.is_directory() { Entry::Directory } else { Entry::File(file) })
    }

    /// Returns the bytes of `file` that are in the page cache, as a memory mapping sees them.
    pub fn cached(&self, file: FileId) -> &[u8] {
        self.files.get(&file).map_or(&[], |contents| contents.cached.as_slice())
    }

    /// Returns the sorted entry names of `directory`.
    pub fn list(&mut self, caller: Caller, directory: &str) -> Completion<Vec<String>> {
        let directory = normal(directory);
        let result = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults(self.class_within(directory), Operation::Open))
            .and_then(|()| self.names.require_directory(directory))
            .map(|id| self.names.children(id).map(|(name, _)| name.to_owned()).collect());
        Completion { result, due_ns: self.spend(caller, Operation::Open, 0) }
    }

    /// Creates a directory and its parents.
    pub fn create_dir(&mut self, caller: Caller, directory: &str) -> Completion<()> {
        let directory = normal(directory);
        let permitted = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults(self.class_within(directory), Operation::ChangeName));
        let result =
            permitted.and_then(|()| self.make_directories(caller.now_ns, directory)).map(drop);
        self.note_name(caller.now_ns, "create_dir", directory);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    pub(super) fn make_directories(&mut self, now_ns: u64, path: &str) -> Result<FileId> {
        path.split_terminator('/').try_fold(FileId::ROOT, |directory, text| {
            let to = Name { directory, text: text.to_owned() };
            match self.names.get(&to) {
                Some(file) if file.is_directory() => Ok(file),
                Some(_) => Err(ErrorKind::NotADirectory.into()),
                None => {
                    let file = self.next_id(true);
                    self.add_file(file, FileClass::State, Access::usual(file));
                    self.change_name(now_ns, NameChange::Link { to, file });
                    Ok(file)
                }
            }
        })
    }

    /// Opens a file.
    pub fn open(&mut self, caller: Caller, path: &str, how: Open) -> Completion<FileId> {
        let path = normal(path);
        let permitted = self
            .check(caller.incarnation)
            .and_then(|()| self.check_faults((self.classify)(path), Operation::Open));
        let result = permitted.and_then(|()| match self.names.find(path) {
            Some(file) if !file.is_directory() => Ok(file),
            Some(_) if how != Open::Existing => Err(ErrorKind::IsADirectory.into()),
            None if how != Open::Existing => self.create(caller, path),
            _ => Err(ErrorKind::NotFound.into()),
        });
        if let (Ok(file), Open::Truncate) = (&result, how) {
            self.change(*file, caller.now_ns, Change::SetLen(0));
        }
        if let Ok(file) = &result {
            self.hold(*file);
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
            if self.flavor == Flavor::Server || !self.names.contains(file) {
                self.drop_unnamed();
            }
        }
    }

    /// Like [`Volume::close`], but starts the writeback of a file that was emptied, as ext4's `auto_da_alloc` does.
    pub fn release(&mut self, caller: Caller, file: FileId) {
        if self
            .files
            .get_mut(&file)
            .is_some_and(|contents| std::mem::take(&mut contents.was_emptied))
        {
            self.start_writeback(caller.now_ns, file, 0..u64::MAX);
        }
        self.close(caller.incarnation, file);
    }

    fn create(&mut self, caller: Caller, path: &str) -> Result<FileId> {
        let to = self.names.name_at(path)?;
        self.check_faults((self.classify)(path), Operation::ChangeName)?;
        self.allocate(caller.now_ns, Allocation::Name)?;
        self.count_operation(caller);
        let file = self.next_id(false);
        self.add_file(file, (self.classify)(path), Access::usual(file));
        self.change_name(caller.now_ns, NameChange::Link { to, file });
        Ok(file)
    }

    /// Renames `from` to `to`, replacing any existing file.
    pub fn rename(&mut self, caller: Caller, from: &str, to: &str) -> Completion<()> {
        let (from, to) = (normal(from), normal(to));
        let result = self.check(caller.incarnation).and_then(|()| {
            let (file, replaced) = (self.names.require_file(from)?, self.names.find(to));
            if replaced.is_some_and(FileId::is_directory) {
                return Err(ErrorKind::IsADirectory.into());
            }
            let change = NameChange::Rename {
                from: self.names.name_at(from)?,
                to: self.names.name_at(to)?,
                file,
                replaced,
            };
            self.check_faults((self.classify)(from), Operation::ChangeName)?;
            self.allocate(caller.now_ns, Allocation::Name)?;
            if let Some(contents) = self.files.get_mut(&file) {
                contents.class = (self.classify)(to);
            }
            self.change_name(caller.now_ns, change);
            Ok(())
        });
        self.note_name(caller.now_ns, "rename", to);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Removes a file.
    pub fn remove(&mut self, caller: Caller, path: &str) -> Completion<()> {
        let path = normal(path);
        let result = self.check(caller.incarnation).and_then(|()| {
            let (file, from) = (self.names.require_file(path)?, self.names.name_at(path)?);
            self.check_faults((self.classify)(path), Operation::ChangeName)?;
            self.change_name(caller.now_ns, NameChange::Remove { from, file });
            Ok(())
        });
        self.note_name(caller.now_ns, "remove", path);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Removes an empty directory.
    pub fn remove_dir(&mut self, caller: Caller, path: &str) -> Completion<()> {
        let path = normal(path);
        let result = self.check(caller.incarnation).and_then(|()| {
            let (file, from) = (self.names.require_directory(path)?, self.names.name_at(path)?);
            if path.is_empty() || self.names.children(file).next().is_some() {
                return Err(ErrorKind::DirectoryNotEmpty.into());
            }
            self.check_faults(self.class_within(path), Operation::ChangeName)?;
            self.change_name(caller.now_ns, NameChange::Remove { from, file });
            Ok(())
        });
        self.note_name(caller.now_ns, "remove_dir", path);
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Fsyncs `directory`, making its entries durable.
    pub fn sync_dir(&mut self, caller: Caller, directory: &str) -> Completion<()> {
        let directory = normal(directory);
        self.note_name(caller.now_ns, "sync_dir", directory);
        self.sync_entries(
            caller,
            self.names.require_directory(directory),
            self.class_within(directory),
        )
    }

    /// Returns whether `directory` contains the WAL's directory, under a name that is not yet durable.
    fn has_new_wal(&self, directory: FileId) -> bool {
        self.names.children(directory).any(|entry @ (name, id)| {
            id.is_directory()
                && (self.classify)(&format!("{name}/")) == FileClass::Wal
                && self.durable_names.children(directory).all(|it| it != entry)
        })
    }

    pub(super) fn sync_entries(
        &mut self,
        caller: Caller,
        directory: Result<FileId>,
        class: FileClass,
    ) -> Completion<()> {
        self.settle(caller.now_ns);
        let due_ns = self.spend(caller, Operation::Sync, 0);
        let result = self.check(caller.incarnation).and(directory).and_then(|directory| {
            self.check_faults(class, Operation::Sync)?;
            self.allocate(caller.now_ns, Allocation::Sync)?;
            // A fault of the other files must not cost the whole WAL.
            let class = if self.has_new_wal(directory) { FileClass::Any } else { class };
            if !self.sync_lies(class) {
                let (target, up_to) = (SyncTarget::Directory(directory), self.ordinal());
                self.barriers.push(Barrier {
                    target,
                    up_to,
                    issued_ns: caller.now_ns,
                    at_ns: due_ns,
                });
            }
            Ok(())
        });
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
