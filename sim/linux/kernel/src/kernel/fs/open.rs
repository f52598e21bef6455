//! Opens and closes files and directories.

use libc::{
    O_ACCMODE, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_PATH, O_RDONLY, O_RDWR, O_TMPFILE,
    O_TRUNC, O_WRONLY,
};
use mettle_world::disk::{Completion, FileId, Name, NewFile};

use super::mount::Node;
use super::outside::Outside;
use super::path::{At, Place};
use crate::kernel::descriptor::{DescriptorKind, ObjectId};
use crate::kernel::guest::{Contents, Provided};
use crate::kernel::process::ProcessId;
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::outcome::Event;
use crate::raw::Arg;

/// The kernel's value, which `F_GETFL` reports. glibc defines it as 0.
const O_LARGEFILE: i32 = if cfg!(target_arch = "x86_64") { 0o100_000 } else { 0o400_000 };

/// The flags that an open file does not keep.
const AT_OPEN_ONLY: i32 = O_CREAT | O_EXCL | O_TRUNC | libc::O_NOCTTY;

/// An open file or directory.
pub(in crate::kernel) struct File {
    pub(super) place: Place,
    kind: u32,
    /// The contents, if it is outside the mounts.
    pub(super) copy: Contents,
    pub(super) offset: u64,
    /// The errno of a sync that failed through another open file. The next sync of this one reports it too.
    pub(super) sync_error: Option<i32>,
}

/// The state of an open object at the start of a call.
pub(super) struct Opened {
    pub(super) id: ObjectId,
    pub(super) place: Place,
    /// The `S_IFMT` bits of its mode.
    pub(super) kind: u32,
    pub(super) flags: i32,
    pub(super) offset: u64,
}

impl Opened {
    pub(super) fn has(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    pub(super) fn can_read(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_RDONLY | O_RDWR)
    }

    pub(super) fn can_write(&self) -> bool {
        matches!(self.flags & O_ACCMODE, O_WRONLY | O_RDWR)
    }
}

impl Kernel {
    pub(in crate::kernel) fn close_file(
        &mut self,
        process: ProcessId,
        id: ObjectId,
        file: &File,
        flags: i32,
    ) {
        self.release_file_locks(process, id);
        if let Place::Inside(node) = file.place {
            let event = match flags & (O_ACCMODE | O_PATH) {
                O_RDONLY => libc::IN_CLOSE_NOWRITE,
                O_PATH => 0,
                _ => libc::IN_CLOSE_WRITE,
            };
            self.announce_on(process, node, event);
            self.release_node(process, node);
        }
    }

    pub(in crate::kernel) fn release_node(&mut self, process: ProcessId, node: Node) {
        self.volume_of(process, node.mount, |volume, caller| volume.release(caller, node.file));
        self.end_watches_if_gone(process, node);
    }

    pub(super) fn file(&mut self, id: ObjectId) -> Outcome<&mut File> {
        match &mut self.get(id)?.kind {
            DescriptorKind::File(file) => Ok(file),
            _ => errno(libc::EINVAL),
        }
    }
}

impl Sys<'_> {
    /// Looks up a descriptor that was not opened with `O_PATH`.
    pub(super) fn opened(&mut self, fd: i32) -> Outcome<Opened> {
        let id = self.object(fd)?;
        let object = self.get(id)?;
        let flags = object.flags;
        match &object.kind {
            _ if flags & O_PATH != 0 => errno(libc::EBADF),
            &DescriptorKind::File(File { ref place, kind, offset, .. }) => {
                Ok(Opened { id, place: place.clone(), kind, flags, offset })
            }
            DescriptorKind::Pipe(_) => {
                let kind = libc::S_IFIFO;
                Ok(Opened { id, place: Place::Anonymous(kind), kind, flags, offset: 0 })
            }
            _ => {
                let place = self.place_of(fd)?;
                Ok(Opened { id, kind: self.stat(&place)?.kind, place, flags, offset: 0 })
            }
        }
    }

    pub(super) fn masked(&self, mode: i32) -> u32 {
        mode as u32 & 0o7777 & !self.process().attributes.umask
    }

    pub(super) fn open(&mut self, at: At, flags: i32, mode: Arg) -> Outcome {
        let flags = if flags & O_PATH == 0 {
            flags | O_LARGEFILE
        } else {
            flags & (O_PATH | O_DIRECTORY | O_NOFOLLOW | libc::O_CLOEXEC)
        };
        let has = |flag| flags & flag == flag;
        if has(O_CREAT | O_DIRECTORY)
            || has(O_TMPFILE & !O_DIRECTORY) && (!has(O_DIRECTORY) || flags & O_ACCMODE == O_RDONLY)
        {
            return errno(libc::EINVAL);
        }
        self.check_descriptor_limit()?;
        let follows = !has(O_NOFOLLOW) && !has(O_CREAT | O_EXCL);
        let mut resolved =
            self.resolve(at, &|has_slash| if has_slash { !has(O_CREAT) } else { follows })?;
        if has(O_CREAT) {
            self.copy_up_parent(&mut resolved)?;
            match (resolved.entry(), &resolved.found) {
                (Some(_), _) if resolved.has_slash => return errno(libc::EISDIR),
                (Some((mount, name)), None) => {
                    return self.create(mount, name, NewFile::Regular, flags, mode);
                }
                (_, Some(Place::Inside(_))) if has(O_EXCL) => return errno(libc::EEXIST),
                (_, Some(_)) if has(O_EXCL) && self.overlay().is_some() => {
                    return errno(libc::EEXIST);
                }
                (None, None) => return self.changeable(&resolved.parent).and(errno(libc::ENOENT)),
                _ => {}
            }
        }
        if let Some(Place::Anonymous(kind)) = resolved.found {
            let object = match (&resolved.parent, kind) {
                (Place::Outside(descriptors), libc::S_IFIFO | libc::S_IFCHR) => {
                    self.object_at(descriptors, &resolved.last)
                }
                _ => None,
            };
            return match object {
                Some(object) => self.add_descriptor(object, flags),
                None => errno(libc::ENXIO),
            };
        }
        let (place, writes) = (resolved.existing()?, flags & (O_ACCMODE | O_CREAT | O_TRUNC) != 0);
        if let Place::Outside(path) = &place
            && !(writes && self.is_overlaid(path))
        {
            return self.open_outside(path, flags, writes);
        }
        let node = self.changeable(&place)?;
        self.open_inside(node, flags, writes, mode)
    }

    fn open_inside(&mut self, node: Node, flags: i32, writes: bool, mode: Arg) -> Outcome {
        let Node { mount, file } = node;
        let place = Place::Inside(node);
        let has = |flag| flags & flag == flag;
        let kind = if file.is_directory() { libc::S_IFDIR } else { self.stat(&place)?.kind };
        match kind {
            libc::S_IFDIR if has(O_TMPFILE) => {
                let new = NewFile::Unnamed { is_linkable: !has(O_EXCL) };
                self.create(mount, Name::new(file, b""), new, flags, mode)
            }
            libc::S_IFDIR if writes => errno(libc::EISDIR),
            libc::S_IFDIR if has(libc::O_DIRECT) => errno(libc::EINVAL),
            libc::S_IFREG | libc::S_IFLNK | libc::S_IFSOCK | libc::S_IFIFO if has(O_DIRECTORY) => {
                errno(libc::ENOTDIR)
            }
            libc::S_IFSOCK if !has(O_PATH) => errno(libc::ENXIO),
            libc::S_IFIFO if !has(O_PATH) => self.open_pipe(node, flags & !AT_OPEN_ONLY),
            libc::S_IFLNK if !has(O_PATH) => errno(libc::ELOOP),
            libc::S_IFREG if !has(O_PATH) => {
                let loaded = self.volume(mount, |volume, caller| volume.load(caller, file));
                let fd = self.finish_open(mount, None, loaded, flags)?;
                if has(O_TRUNC)
                    && let Err(error) = self.resize(node, 0)
                {
                    return self.close(fd as i32).and(Err(error));
                }
                Ok(fd)
            }
            _ => self.add_file(place, kind, Contents::default(), flags),
        }
    }

    fn open_outside(&mut self, path: &str, flags: i32, writes: bool) -> Outcome {
        let place = Place::Outside(path.to_owned());
        let outside = self.outside(path)?;
        // A real file may not exist yet.
        if writes && matches!(outside, Outside::Readable) {
            return self.refuse_change(path);
        }
        let kind = self.stat(&place)?.kind;
        let contents = match outside {
            _ if writes && kind != libc::S_IFCHR => return self.refuse_change(path),
            _ if flags & O_DIRECTORY != 0 && kind != libc::S_IFDIR => return errno(libc::ENOTDIR),
            Outside::Null => return self.add(DescriptorKind::Null, flags),
            Outside::Zero => return self.add(DescriptorKind::Zero, flags),
            Outside::Random => return self.add(DescriptorKind::Random, flags),
            Outside::Provided(Provided::Device(sink)) => {
                return self.add(DescriptorKind::Output(sink), flags);
            }
            // Programs open the parent of their data directory to sync it.
            _ if kind == libc::S_IFDIR || flags & O_PATH != 0 => Contents::default(),
            Outside::Provided(Provided::Link(_)) => return errno(libc::ELOOP),
            Outside::Provided(_) => self.guest.read(path)?,
            Outside::Generated(text) => Contents::Bytes(text.into()),
            Outside::Readable => Contents::Bytes(std::fs::read(path)?.into()),
        };
        self.add_file(place, kind, contents, flags)
    }

    /// Creates an unnamed file in `/dev/shm`. It cannot be sealed.
    pub(super) fn memfd_create(&mut self, flags: u32) -> Outcome {
        let mount = self.layout().points.iter().position(|it| it == "/dev/shm");
        let Some(mount) =
            mount.filter(|_| flags & !(libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING) == 0)
        else {
            return errno(libc::EINVAL);
        };
        self.check_descriptor_limit()?;
        let (name, new) = (Name::new(FileId::ROOT, b""), NewFile::Unnamed { is_linkable: false });
        let created =
            self.issue(mount, |volume, caller| volume.create_at(caller, name, new, 0o777));
        let closes = if flags & libc::MFD_CLOEXEC == 0 { 0 } else { libc::O_CLOEXEC };
        self.finish_open(mount, None, created, O_RDWR | O_LARGEFILE | closes)
    }

    fn create(
        &mut self,
        mount: usize,
        name: Name,
        new: NewFile<'_>,
        flags: i32,
        mode: Arg,
    ) -> Outcome {
        self.count_growth(mount, 0, 1)?;
        let mode = self.masked(mode.int());
        let created = self.create_entry(mount, name, new, mode);
        self.finish_open(
            mount,
            (new == NewFile::Regular).then_some(Event::NameChanged),
            created,
            flags,
        )
    }

    /// Adds the descriptor before the wait, during which another thread may remove the file.
    fn finish_open(
        &mut self,
        mount: usize,
        event: Option<Event>,
        done: Completion<FileId>,
        flags: i32,
    ) -> Outcome {
        let result = done.result.map(|file| {
            self.add_file(
                Place::Inside(Node { mount, file }),
                libc::S_IFREG,
                Contents::default(),
                flags,
            )
        });
        self.complete(mount, event, Completion { result, due_ns: done.due_ns })?
    }

    /// Keeps a file until it is [released](Kernel::release_node), even if it loses its names.
    pub(in crate::kernel) fn hold_node(&mut self, node: Node) {
        self.volume(node.mount, |volume, _| volume.hold(node.file));
    }

    fn add_file(&mut self, place: Place, kind: u32, copy: Contents, flags: i32) -> Outcome {
        if let Place::Inside(node) = place {
            self.hold_node(node);
            if flags & O_PATH == 0 {
                self.announce(node, libc::IN_OPEN);
            }
        }
        let file = File { place, kind, copy, offset: 0, sync_error: None };
        self.add(DescriptorKind::File(file), flags & !AT_OPEN_ONLY)
    }
}
