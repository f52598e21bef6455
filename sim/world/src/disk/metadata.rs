//! Reads and changes the metadata of files by their ids. Reading takes no time, and meets no fault.

use std::io::Result;

use super::PAGE;
use super::data::Change;
use super::file::FileId;
use super::inode::{Access, Metadata};
use super::name::{Name, decode};
use super::operation::{Caller, Completion, Operation};
use super::volume::{Volume, eio};

// The values of Linux, whatever this crate is built for.
const S_IFDIR: u32 = 0o040_000;
const S_IFREG: u32 = 0o100_000;
const S_IFLNK: u32 = 0o120_000;

impl Volume {
    /// From now on, tells the built-in server when a file was created, as only some file systems do.
    pub fn tell_births(&mut self) {
        self.tells_births = true;
    }

    /// Returns when a file was created, in nanoseconds since the Unix epoch, if the server is told that.
    #[cfg(madsim)]
    pub(super) fn birth_ns(&self, path: &str) -> Option<u64> {
        let file = self.names.find(path).filter(|_| self.tells_births)?;
        self.files.get(&file)?.inode.times.created.try_into().ok()
    }

    /// Sets the time for later timestamps, in nanoseconds since the Unix epoch.
    pub fn set_wall_clock(&mut self, wall_ns: u64) {
        self.wall_ns = wall_ns.into();
    }

    /// Sets the user and the group that own later files.
    pub fn set_creator(&mut self, creator: [u32; 2]) {
        self.creator = creator;
    }

    /// Returns whether the root directory has no entry.
    pub fn is_empty(&self) -> bool {
        self.names.children(FileId::ROOT).next().is_none()
    }

    /// Returns the file that has this name.
    pub fn lookup(&self, name: &Name) -> Option<FileId> {
        self.names.get(name)
    }

    /// Returns the parent of a directory, unless it is the root or was removed.
    pub fn parent(&self, directory: FileId) -> Option<FileId> {
        self.names.ancestors(directory).nth(1)
    }

    /// Returns a path from the root to `file`, if there is one.
    pub fn path(&self, file: FileId) -> Option<Vec<u8>> {
        self.names.path(file).as_deref().map(decode)
    }

    /// Returns the target of `file`, if it is a symbolic link.
    pub fn link_target(&self, file: FileId) -> Option<&[u8]> {
        self.files.get(&file)?.inode.target.as_deref()
    }

    /// Returns whether `file` has a name or is open.
    pub fn is_in_use(&self, file: FileId) -> bool {
        self.names.contains(file) || self.opened.contains_key(&file)
    }

    pub(super) fn access(&self, file: FileId) -> Access {
        let sparse = self.files.get(&file).and_then(|contents| contents.cached.sparse());
        sparse.map_or(Access::usual(file), |sparse| sparse.access)
    }

    /// Returns the metadata of `file`.
    pub fn metadata(&self, file: FileId) -> Result<Metadata> {
        let contents = self.files.get(&file).ok_or_else(eio)?;
        let links = self.names.link_count(file);
        let (kind, links, len, allocated_bytes) = match &contents.inode.target {
            Some(target) => (S_IFLNK, links, target.len() as u64, 0),
            None if !file.is_directory() => (
                S_IFREG,
                links,
                contents.len(),
                contents.cached.used_bytes().next_multiple_of(PAGE),
            ),
            None if self.names.contains(file) => {
                let subdirectories = self.names.children(file).filter(|(_, id)| id.is_directory());
                (S_IFDIR, 2 + subdirectories.count(), PAGE, PAGE)
            }
            None => (S_IFDIR, 0, 0, PAGE),
        };
        let (access, times) = (self.access(file), contents.inode.times);
        Ok(Metadata { kind, access, links: links as u32, len, allocated_bytes, times })
    }

    /// Changes the permissions and the owner. A sync of `file` makes that durable.
    pub fn set_access(&mut self, caller: Caller, file: FileId, access: Access) -> Completion<()> {
        let Access { mode, user, group } = access;
        self.note_file(
            caller.now_ns,
            "set_access",
            file,
            format_args!(": {mode:o} {user}:{group}"),
        );
        let result = self.permit(caller, file, Operation::ChangeName);
        let result = result.map(|()| self.change(file, caller.now_ns, Change::SetAccess(access)));
        Completion { result, due_ns: self.spend(caller, Operation::ChangeName, 0) }
    }

    /// Sets those timestamps that are given.
    pub fn set_times(&mut self, file: FileId, accessed: Option<i128>, modified: Option<i128>) {
        if let Some(times) = self.files.get_mut(&file).map(|contents| &mut contents.inode.times) {
            times.accessed = accessed.unwrap_or(times.accessed);
            times.modified = modified.unwrap_or(times.modified);
            times.changed = self.wall_ns;
        }
    }

    /// Updates the access time after a read.
    pub fn record_read(&mut self, file: FileId) {
        if let Some(contents) = self.files.get_mut(&file) {
            contents.inode.times.record_read(self.wall_ns);
        }
    }
}
