//! Directory operations by file id, with Linux's errors. One that is invalid takes no time, and is no crash point.

use std::io::{Error, Result};

use siphasher::sip::SipHasher13;

use super::file::{FileClass, FileId};
use super::inode::Access;
use super::name::{Name, decode, printable};
use super::operation::{Caller, Completion, Operation};
use super::space::Allocation;
use super::tree::NameChange;
use super::volume::Volume;

/// Maximum number of names of a file, as on ext4.
const LINKS_MAX: usize = 65_000;
const SET_GROUP: u32 = 0o2000;

/// What [`Volume::create_at`] creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewFile<'a> {
    /// A regular file.
    Regular,
    /// A directory.
    Directory,
    /// A symbolic link to this target.
    Symlink(&'a [u8]),
    /// A regular file that does not get the name, as with `O_TMPFILE`. The caller must [`Volume::hold`] it at once.
    Unnamed {
        /// Whether it may get a name later.
        is_linkable: bool,
    },
}

/// One entry of a directory listing.
#[derive(Clone, Debug)]
pub struct Listed {
    /// Its place in the listing, which other entries do not affect.
    pub position: u64,
    /// Its name.
    pub name: Vec<u8>,
    /// The file that it refers to.
    pub file: FileId,
    /// Whether that is a symbolic link.
    pub is_symlink: bool,
}

fn refuse<T>(caller: Caller, errno: i32) -> Completion<T> {
    Completion { result: Err(Error::from_raw_os_error(errno)), due_ns: caller.now_ns }
}

impl Volume {
    /// Keeps `file` from being freed until [`Volume::close`].
    pub fn hold(&mut self, file: FileId) {
        *self.opened.entry(file).or_default() += 1;
    }

    /// Reads the inode of `file`, as opening it does.
    pub fn load(&mut self, caller: Caller, file: FileId) -> Completion<FileId> {
        self.note_file(caller.now_ns, "open", file, format_args!(""));
        let result = self.permit(caller, file, Operation::Open).map(|()| file);
        Completion { result, due_ns: self.spend(caller, Operation::Open, 0) }
    }

    /// Lists `directory` after a position. As on ext4, a hash of the names decides the order; the seed is its key.
    pub fn list_after(
        &mut self,
        caller: Caller,
        directory: FileId,
        after: u64,
    ) -> Completion<Vec<Listed>> {
        if !self.names.contains(directory) {
            return refuse(caller, libc::ENOENT);
        }
        let result = self.permit(caller, directory, Operation::Open).map(|()| {
            let key = self
                .streams
                .of_boot()
                .open("directory order", u64::from(self.member), 0)
                .below(u64::MAX);
            let hasher = SipHasher13::new_with_keys(key, 0);
            let dots =
                [(1, ".", directory), (2, "..", self.parent(directory).unwrap_or(directory))];
            let hashed = self
                .names
                .children(directory)
                .map(|(name, id)| (3 + hasher.hash(name.as_bytes()) / 4, name, id));
            let mut entries: Vec<_> =
                hashed.chain(dots).filter(|(position, ..)| *position > after).collect();
            entries.sort_unstable();
            let listed = |(position, name, file)| Listed {
                position,
                name: decode(name),
                file,
                is_symlink: self.link_target(file).is_some(),
            };
            entries.into_iter().map(listed).collect()
        });
        Completion { result, due_ns: self.spend(caller, Operation::Open, 0) }
    }

    /// Returns the reason why `name` cannot be added.
    fn obstacle(&self, name: &Name) -> Option<i32> {
        if !name.directory.is_directory() || !self.names.contains(name.directory) {
            return Some(libc::ENOENT);
        }
        self.names.get(name).map(|_| libc::EEXIST)
    }

    /// Creates a file with the permissions `mode`.
    pub fn create_at(
        &mut self,
        caller: Caller,
        name: Name,
        new: NewFile<'_>,
        mode: u32,
    ) -> Completion<FileId> {
        if let Some(errno) = self.obstacle(&name) {
            return refuse(caller, errno);
        }
        let verb = match new {
            NewFile::Regular | NewFile::Unnamed { .. } => "create",
            NewFile::Directory => "create_dir",
            NewFile::Symlink(_) => "symlink",
        };
        let [user, group] = self.creator;
        let (parent, mut access) = (self.access(name.directory), Access { mode, user, group });
        if parent.mode & SET_GROUP != 0 {
            access.group = parent.group;
            access.mode |= if new == NewFile::Directory { SET_GROUP } else { 0 };
        }
        let result = self.admit(caller, verb, &[&name], true).map(|()| {
            let file = self.next_id(new == NewFile::Directory);
            let contents = self.add_file(file, FileClass::State, access);
            if let NewFile::Symlink(target) = new {
                contents.inode.target = Some(target.to_vec());
            }
            if let NewFile::Unnamed { is_linkable } = new {
                (contents.inode.is_linkable, contents.label) =
                    (is_linkable, format!("(unnamed {})", file.0));
            } else {
                self.change_name(caller.now_ns, NameChange::Link { to: name, file });
            }
            file
        });
        Completion { result, due_ns: self.spend(caller, Operation::ChangeName, 0) }
    }

    /// Gives `file` another name.
    pub fn link_at(&mut self, caller: Caller, file: FileId, to: Name) -> Completion<()> {
        let is_linkable = self.files.get(&file).is_some_and(|contents| contents.inode.is_linkable);
        match (self.obstacle(&to), self.names.link_count(file)) {
            (Some(errno), _) => refuse(caller, errno),
            _ if file.is_directory() => refuse(caller, libc::EPERM),
            (_, 0) if !is_linkable => refuse(caller, libc::ENOENT),
            (_, LINKS_MAX..) => refuse(caller, libc::EMLINK),
            _ => self.submit(caller, "link", NameChange::Link { to, file }),
        }
    }

    /// Returns the reason why `file` cannot be removed, or replaced, by a call for directories or for other files.
    fn removal_error(&self, file: FileId, is_directory: bool) -> Option<i32> {
        match (file.is_directory(), is_directory) {
            (false, true) => Some(libc::ENOTDIR),
            (true, false) => Some(libc::EISDIR),
            _ => self.names.children(file).next().map(|_| libc::ENOTEMPTY),
        }
    }

    /// Removes an empty directory, or a name of another file.
    pub fn remove_at(&mut self, caller: Caller, from: Name, is_directory: bool) -> Completion<()> {
        let Some(file) = self.names.get(&from) else { return refuse(caller, libc::ENOENT) };
        match self.removal_error(file, is_directory) {
            Some(errno) => refuse(caller, errno),
            None => self.submit(caller, "remove", NameChange::Remove { from, file }),
        }
    }

    /// Renames any kind of file. It replaces the file at `to`, or `exchanges` names with it.
    pub fn rename_at(
        &mut self,
        caller: Caller,
        from: Name,
        to: Name,
        exchanges: bool,
    ) -> Completion<()> {
        let Some(file) = self.names.get(&from) else { return refuse(caller, libc::ENOENT) };
        let is_below = |name: &Name, top| self.names.ancestors(name.directory).any(|it| it == top);
        let replaced = self.names.get(&to);
        let error = match replaced {
            None if exchanges => Some(libc::ENOENT),
            _ if is_below(&to, file) => Some(libc::EINVAL),
            None => self.obstacle(&to),
            Some(other) if is_below(&from, other) => {
                Some(if exchanges { libc::EINVAL } else { libc::ENOTEMPTY })
            }
            Some(other) if other == file => {
                return Completion { result: Ok(()), due_ns: caller.now_ns };
            }
            Some(other) if exchanges => {
                return self.submit(
                    caller,
                    "exchange",
                    NameChange::Exchange { from, to, file, other },
                );
            }
            Some(other) => self.removal_error(other, file.is_directory()),
        };
        match error {
            Some(errno) => refuse(caller, errno),
            None => self.submit(caller, "rename", NameChange::Rename { from, to, file, replaced }),
        }
    }

    fn submit(&mut self, caller: Caller, verb: &str, change: NameChange) -> Completion<()> {
        let admitted = self.admit(
            caller,
            verb,
            &change.names().collect::<Vec<_>>(),
            change.named_file().is_some(),
        );
        let result = admitted.map(|()| self.change_name(caller.now_ns, change));
        Completion { result, due_ns: self.spend(caller, Operation::ChangeName, 0) }
    }

    /// Records a change to `names` in the trace, and applies the faults to it.
    fn admit(
        &mut self,
        caller: Caller,
        verb: &str,
        names: &[&Name],
        needs_space: bool,
    ) -> Result<()> {
        let paths: Vec<_> =
            names.iter().map(|name| self.names.path_of(name).unwrap_or_default()).collect();
        let printed: Vec<_> = paths.iter().map(|path| printable(path)).collect();
        self.note_name(caller.now_ns, verb, &printed.join(" to "));
        self.check(caller.incarnation)?;
        self.check_faults((self.classify)(&paths[0]), Operation::ChangeName)?;
        if needs_space { self.allocate(caller.now_ns, Allocation::Name) } else { Ok(()) }
    }
}
