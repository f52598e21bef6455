//! Directories on the simulated disk: creating, listing, renaming and removing their entries.

use mettle_world::disk::Entry;

use super::descriptor::Kind;
use super::path::Place;
use super::{Outcome, Sys, errno, escape};
use crate::outcome::Event;
use crate::raw::Arg;

/// The size of a `linux_dirent64` without its name: inode, offset, length and type.
const ENTRY_BYTES: usize = 8 + 8 + 2 + 1;

/// An open directory.
pub(super) struct Directory {
    /// Its path, relative to the root of the disk.
    pub(super) path: String,
    /// The name that was listed last. Entries are listed in name order.
    pub(super) last: String,
}

impl Sys {
    /// Fails unless the parent of `path` is a directory.
    pub(super) fn require_parent(&mut self, path: &str) -> Outcome<()> {
        match self.entry(path.rsplit_once('/').map_or("", |(parent, _)| parent)) {
            Some(Entry::Directory) => Ok(()),
            Some(Entry::File(_)) => errno(libc::ENOTDIR),
            None => errno(libc::ENOENT),
        }
    }

    pub(super) fn mkdir(&mut self, directory: i32, path: Arg) -> Outcome {
        if matches!(self.place("mkdir", directory, path)?, Place::Root) {
            return errno(libc::EEXIST);
        }
        let path = self.disk_path("mkdir", directory, path)?;
        if self.entry(&path).is_some() {
            return errno(libc::EEXIST);
        }
        self.require_parent(&path)?;
        self.on_disk(Some(Event::NameChanged), |volume, caller| volume.create_dir(caller, &path))?;
        Ok(0)
    }

    pub(super) fn unlink(&mut self, directory: i32, path: Arg, is_directory: bool) -> Outcome {
        let path = self.disk_path("unlink", directory, path)?;
        let changed = Some(Event::NameChanged);
        match (self.entry(&path), is_directory) {
            (None, _) => return errno(libc::ENOENT),
            (Some(Entry::File(_)), true) => return errno(libc::ENOTDIR),
            (Some(Entry::Directory), false) => return errno(libc::EISDIR),
            (_, true) => {
                self.on_disk(changed, |volume, caller| volume.remove_dir(caller, &path))?;
            }
            (_, false) => self.on_disk(changed, |volume, caller| volume.remove(caller, &path))?,
        }
        Ok(0)
    }

    /// Each path comes with the descriptor that it is relative to.
    pub(super) fn rename(&mut self, from: (i32, Arg), to: (i32, Arg), flags: i32) -> Outcome {
        let (from, to) =
            (self.disk_path("rename", from.0, from.1)?, self.disk_path("rename", to.0, to.1)?);
        match (self.entry(&from), self.entry(&to), flags as u32) {
            (_, _, libc::RENAME_EXCHANGE..) => return errno(libc::EINVAL),
            (Some(Entry::Directory), ..) => {
                return escape(format!("rename: {from} is a directory, which is not simulated"));
            }
            (_, Some(_), libc::RENAME_NOREPLACE) => return errno(libc::EEXIST),
            (_, Some(Entry::Directory), _) => return errno(libc::EISDIR),
            _ => {}
        }
        self.on_disk(Some(Event::NameChanged), |volume, caller| volume.rename(caller, &from, &to))?;
        Ok(0)
    }

    pub(super) fn getdents(&mut self, fd: i32, buffer: Arg, capacity: usize) -> Outcome {
        let Kind::Directory(Directory { path, last }) = self.kind(fd)? else {
            return errno(libc::ENOTDIR);
        };
        let (path, mut listed) = (path.clone(), last.clone());
        let mut names = self.on_disk(None, |volume, caller| volume.list(caller, &path))?;
        names.retain(|name| *name > listed);
        let mut bytes = Vec::new();
        for name in names {
            let len = (ENTRY_BYTES + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + len;
            let (inode, kind) = match self.entry(&format!("{path}/{name}")) {
                _ if end > capacity && bytes.is_empty() => return errno(libc::EINVAL),
                _ if end > capacity => break,
                Some(Entry::File(file)) => (u64::from(file.0) + 1, libc::DT_REG),
                Some(Entry::Directory) => (1, libc::DT_DIR),
                None => continue,
            };
            let fields: [&[u8]; 5] = [
                &inode.to_ne_bytes(),
                &[0; 8],
                &(len as u16).to_ne_bytes(),
                &[kind],
                name.as_bytes(),
            ];
            bytes.extend(fields.concat());
            bytes.resize(end, 0);
            listed = name;
        }
        if let Kind::Directory(directory) = self.kind(fd)? {
            directory.last = listed;
        }
        buffer.write_bytes(&bytes)?;
        Ok(bytes.len())
    }
}
