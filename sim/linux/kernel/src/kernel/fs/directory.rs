//! Creates, lists, renames and removes directory entries.

use libc::{RENAME_EXCHANGE, RENAME_NOREPLACE};
use mettle_world::disk::{Completion, FileId, Listed, Name, NewFile};

use super::metadata::{identity, inode_number, with_special_kind};
use super::mount::Node;
use super::path::{At, Place, Resolved};
use crate::kernel::descriptor::ObjectId;
use crate::kernel::{Outcome, Sys, errno, escape};
use crate::outcome::Event;
use crate::raw::Arg;

/// The size of a `linux_dirent64` without its name: inode, offset, length and type.
const ENTRY_BYTES: usize = 8 + 8 + 2 + 1;

/// A `linux_dirent64`.
struct Entry {
    inode: u64,
    position: u64,
    kind: u8,
    name: Vec<u8>,
}

impl Sys<'_> {
    fn await_name<T>(&mut self, mount: usize, changed: Completion<T>) -> Outcome {
        self.complete(mount, Some(Event::NameChanged), changed).and(Ok(0))
    }

    pub(super) fn create_entry(
        &mut self,
        mount: usize,
        name: Name,
        new: NewFile<'_>,
        mode: u32,
    ) -> Completion<FileId> {
        let created =
            self.issue(mount, |volume, caller| volume.create_at(caller, name.clone(), new, mode));
        if let (&Ok(file), false) = (&created.result, matches!(new, NewFile::Unnamed { .. })) {
            self.announce_entry(Node { mount, file }, &name, libc::IN_CREATE, 0);
        }
        created
    }

    /// Resolves a path whose entry is to be replaced or removed. A provided directory with entries gives `if_full`.
    fn old_name(&mut self, at: At, if_full: i32) -> Outcome<Resolved> {
        let mut resolved = self.resolve(at, &|_| false)?;
        self.copy_up_entry(&mut resolved, if_full)?;
        if let Some(Place::Outside(path)) = &resolved.found
            && resolved.last != b".."
        {
            return self.refuse_change(path);
        }
        if resolved.found.is_none() && resolved.parent.node().is_none() {
            return self.changeable(&resolved.parent).and(errno(libc::ENOENT));
        }
        Ok(resolved)
    }

    fn new_name(&mut self, at: At, is_directory: bool) -> Outcome<(usize, Name)> {
        let resolved = self.resolve(at, &|_| false)?;
        self.vacancy(resolved, is_directory)
    }

    fn vacancy(&mut self, mut resolved: Resolved, is_directory: bool) -> Outcome<(usize, Name)> {
        self.copy_up_parent(&mut resolved)?;
        match (&resolved.found, resolved.entry()) {
            (Some(place @ Place::Outside(path)), _) if self.stat(place).is_err() => {
                self.refuse_change(path)
            }
            (Some(_), _) => errno(libc::EEXIST),
            (None, Some(entry)) if is_directory || !resolved.has_slash => Ok(entry),
            (None, _) => self.changeable(&resolved.parent).and(errno(libc::ENOENT)),
        }
    }

    /// Creates the name of a Unix socket. On the disk it is an empty file, whose mode has the socket's type.
    pub(in crate::kernel) fn create_socket_file(&mut self, path: &[u8]) -> Outcome<Node> {
        let resolved = self.resolve_text(libc::AT_FDCWD, path, &|_| false)?;
        if resolved.found.is_some() {
            return errno(libc::EADDRINUSE);
        }
        let ((mount, name), mode) =
            (self.vacancy(resolved, false)?, libc::S_IFSOCK | self.masked(0o777));
        let created = self.create_entry(mount, name, NewFile::Regular, mode);
        Ok(Node { mount, file: self.complete(mount, Some(Event::NameChanged), created)? })
    }

    pub(in crate::kernel) fn find_socket_file(&mut self, path: &[u8]) -> Outcome<Node> {
        let place = self.resolve_text(libc::AT_FDCWD, path, &|_| true)?.existing()?;
        place.node().map_or_else(|| errno(libc::ECONNREFUSED), Ok)
    }

    pub(super) fn mkdir(&mut self, at: At, mode: Arg) -> Outcome {
        let ((mount, name), mode) = (self.new_name(at, true)?, self.masked(mode.int()) & 0o1777);
        self.count_growth(mount, 0, 1)?;
        let created = self.create_entry(mount, name, NewFile::Directory, mode);
        self.await_name(mount, created)
    }

    pub(super) fn mknod(&mut self, at: At, mode: i32) -> Outcome {
        let kind = match mode as u32 & libc::S_IFMT {
            0 | libc::S_IFREG => 0,
            kind @ (libc::S_IFIFO | libc::S_IFSOCK) => kind,
            libc::S_IFCHR | libc::S_IFBLK => return escape("the simulated disk has no devices"),
            libc::S_IFDIR => return errno(libc::EPERM),
            _ => return errno(libc::EINVAL),
        };
        let (mount, name) = self.new_name(at, false)?;
        let created = self.create_entry(mount, name, NewFile::Regular, kind | self.masked(mode));
        self.await_name(mount, created)
    }

    pub(super) fn symlink(&mut self, target: Arg, at: At) -> Outcome {
        let (target, (mount, name)) = (self.path_argument(target)?, self.new_name(at, false)?);
        let created = self.create_entry(mount, name, NewFile::Symlink(&target), 0o777);
        self.await_name(mount, created)
    }

    pub(super) fn link(&mut self, from: At, to: At, flags: i32) -> Outcome {
        let follow = match flags & !libc::AT_EMPTY_PATH {
            0 => libc::AT_SYMLINK_NOFOLLOW,
            libc::AT_SYMLINK_FOLLOW => 0,
            _ => return errno(libc::EINVAL),
        };
        let mut source = self.find(from, flags & libc::AT_EMPTY_PATH | follow)?;
        let (mount, name) = self.new_name(to, false)?;
        if Some(mount) == self.upper() && matches!(source, Place::Outside(_)) {
            source = Place::Inside(self.changeable(&source)?);
        }
        let Some(node) = source.node().filter(|node| node.mount == mount) else {
            return errno(libc::EXDEV);
        };
        let linked =
            self.issue(mount, |volume, caller| volume.link_at(caller, node.file, name.clone()));
        if linked.result.is_ok() {
            self.announce_link(node, &name);
        }
        self.await_name(mount, linked)
    }

    pub(super) fn unlink(&mut self, at: At, flags: i32) -> Outcome {
        if flags & !libc::AT_REMOVEDIR != 0 {
            return errno(libc::EINVAL);
        }
        let is_directory = flags != 0;
        let resolved =
            self.old_name(at, if is_directory { libc::ENOTEMPTY } else { libc::EISDIR })?;
        match (resolved.entry(), &*resolved.last) {
            (None, _) if !is_directory => errno(libc::EISDIR),
            (None, b".") => errno(libc::EINVAL),
            (None, b"..") => errno(libc::ENOTEMPTY),
            (None, _) => errno(libc::EBUSY),
            _ if resolved.has_slash && resolved.is_file() => errno(libc::ENOTDIR),
            (Some((mount, name)), _) => {
                let removed = self.issue(mount, |volume, caller| {
                    volume.remove_at(caller, name.clone(), is_directory)
                });
                if let (Ok(()), Some(Place::Inside(node))) = (&removed.result, resolved.found) {
                    self.announce_removal(node, &name);
                }
                self.await_name(mount, removed)
            }
        }
    }

    pub(super) fn rename(&mut self, from: At, to: At, flags: u32) -> Outcome {
        match flags {
            0 | RENAME_NOREPLACE | RENAME_EXCHANGE => {}
            _ if flags & !RENAME_NOREPLACE == libc::RENAME_WHITEOUT => {
                return escape("RENAME_WHITEOUT is not simulated");
            }
            _ => return errno(libc::EINVAL),
        }
        let (from, to, exchanges) = (
            self.old_name(from, libc::EXDEV)?,
            self.old_name(to, libc::ENOTEMPTY)?,
            flags == RENAME_EXCHANGE,
        );
        let Some((mount, old)) = from.entry() else { return errno(libc::EBUSY) };
        let Some((new_mount, new)) = to.entry() else {
            return errno(if flags == RENAME_NOREPLACE { libc::EEXIST } else { libc::EBUSY });
        };
        if mount != new_mount {
            return errno(libc::EXDEV);
        }
        if from.found.is_none() || exchanges && to.found.is_none() {
            return errno(libc::ENOENT);
        }
        if flags == RENAME_NOREPLACE && to.found.is_some() {
            return errno(libc::EEXIST);
        }
        if from.has_slash && from.is_file()
            || to.has_slash && (if exchanges { &to } else { &from }).is_file()
        {
            return errno(libc::ENOTDIR);
        }
        let renamed = self.issue(mount, |volume, caller| {
            volume.rename_at(caller, old.clone(), new.clone(), exchanges)
        });
        let [moved, replaced] = [from, to].map(|resolved| resolved.found?.node());
        if let Some(moved) = moved.filter(|_| renamed.result.is_ok() && moved != replaced) {
            self.announce_rename(moved, [&old, &new]);
            match replaced {
                Some(other) if exchanges => self.announce_rename(other, [&new, &old]),
                Some(other) => self.announce_lost_name(other),
                None => {}
            }
        }
        self.await_name(mount, renamed)
    }

    pub(super) fn getdents(&mut self, fd: i32, buffer: Arg, capacity: usize) -> Outcome {
        let opened = self.opened(fd)?;
        if opened.kind != libc::S_IFDIR {
            return errno(libc::ENOTDIR);
        }
        let (mount, file) = match &opened.place {
            &Place::Inside(Node { mount, file }) => (mount, file),
            Place::Outside(path) => {
                let names =
                    self.list_outside(path)?.into_iter().zip(1..).skip(opened.offset as usize);
                let entries = names.map(|(name, position)| {
                    let inode = identity(&Place::Outside(format!("{path}/{name}"))).1;
                    Entry { inode, position, kind: libc::DT_UNKNOWN, name: name.into() }
                });
                let bytes = self.pack(opened.id, entries, capacity)?;
                buffer.write_bytes(&bytes)?;
                return Ok(bytes.len());
            }
            Place::Anonymous(_) => return errno(libc::ENOTDIR),
        };
        let (listed, entries) = self.issue(mount, |volume, caller| {
            volume.record_read(file);
            let listed = volume.list_after(caller, file, opened.offset);
            let entries =
                listed.result.iter().flatten().map(|Listed { position, name, file, .. }| {
                    let kind =
                        volume.metadata(*file).map_or(0, |it| with_special_kind(it).kind >> 12)
                            as u8;
                    Entry {
                        inode: inode_number(*file),
                        position: *position,
                        kind,
                        name: name.clone(),
                    }
                });
            let entries: Vec<Entry> = entries.collect();
            (listed, entries)
        });
        let bytes = self.pack(opened.id, entries, capacity)?;
        self.complete(mount, None, listed)?;
        buffer.write_bytes(&bytes)?;
        Ok(bytes.len())
    }

    /// Encodes as many entries as fit, and moves the open directory past them.
    fn pack(
        &mut self,
        id: ObjectId,
        entries: impl IntoIterator<Item = Entry>,
        capacity: usize,
    ) -> Outcome<Vec<u8>> {
        let mut bytes = Vec::new();
        for Entry { inode, position, kind, name } in entries {
            let len = (ENTRY_BYTES + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + len;
            if end > capacity {
                return if bytes.is_empty() { errno(libc::EINVAL) } else { Ok(bytes) };
            }
            let fields: [&[u8]; 5] = [
                &inode.to_ne_bytes(),
                &position.to_ne_bytes(),
                &(len as u16).to_ne_bytes(),
                &[kind],
                &name,
            ];
            bytes.extend(fields.concat());
            bytes.resize(end, 0);
            self.file(id)?.offset = position;
        }
        Ok(bytes)
    }
}
