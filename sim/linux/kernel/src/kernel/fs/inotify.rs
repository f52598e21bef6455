//! inotify: notices of changes to files and directories.
//!
//! The event of a file with several names goes to the directory of one of them.

use std::collections::{BTreeMap, VecDeque};

use libc::{IN_ATTRIB, IN_IGNORED, IN_ISDIR, IN_MASK_ADD, IN_MASK_CREATE};
use mettle_world::disk::{FileId, Name};

use super::metadata::identity;
use super::mount::Node;
use super::path::Place;
use crate::kernel::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use crate::kernel::io::Buffers;
use crate::kernel::poll::READABLE;
use crate::kernel::process::ProcessId;
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

/// Linux's default limits on the unread events and the watches of an instance.
const EVENTS_MAX: usize = 16_384;
pub(super) const WATCHES_MAX: usize = 65_536;
/// The size of an `inotify_event` without its name.
const HEADER_BYTES: usize = 16;

/// The device and the inode of a watched file.
type Target = (u32, u64);

#[derive(Clone, Copy)]
struct Watch {
    id: i32,
    mask: u32,
}

#[derive(Default)]
pub(in crate::kernel) struct Inotify {
    watches: BTreeMap<Target, Watch>,
    last_watch: i32,
    unread: VecDeque<Vec<u8>>,
}

impl Inotify {
    pub(in crate::kernel) fn events(&self) -> u32 {
        READABLE * u32::from(!self.unread.is_empty())
    }

    pub(in crate::kernel) fn unread_bytes(&self) -> usize {
        self.unread.iter().map(Vec::len).sum()
    }

    fn push(&mut self, watch: i32, mask: u32, cookie: u32, name: &[u8]) {
        let len = if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(HEADER_BYTES) };
        let (fields, name) = if self.unread.len() < EVENTS_MAX {
            ([watch as u32, mask, cookie, len as u32], name)
        } else {
            ([u32::MAX, libc::IN_Q_OVERFLOW, 0, 0], &[][..])
        };
        let mut event = [fields.map(u32::to_ne_bytes).as_flattened(), name].concat();
        event.resize(HEADER_BYTES + fields[3] as usize, 0);
        if self.unread.back() != Some(&event) {
            self.unread.push_back(event);
        }
    }

    fn remove(&mut self, target: Target) {
        if let Some(watch) = self.watches.remove(&target) {
            self.push(watch.id, IN_IGNORED, 0, b"");
        }
    }
}

fn with_kind(node: Node, mask: u32) -> u32 {
    mask | if node.file.is_directory() { IN_ISDIR } else { 0 }
}

impl Kernel {
    fn inotify(&mut self, id: ObjectId) -> Outcome<&mut Inotify> {
        match &mut self.get(id)?.kind {
            DescriptorKind::Inotify(inotify) => Ok(inotify),
            _ => errno(libc::EINVAL),
        }
    }

    pub(in crate::kernel) fn close_inotify(&mut self, process: ProcessId, id: ObjectId) {
        self.machine_of(process).files.inotifies.remove(&id);
    }

    fn is_watching(&mut self, process: ProcessId) -> bool {
        !self.machine_of(process).files.inotifies.is_empty()
    }

    /// Queues an event for the watches of `node`, on the host of `process`.
    fn deliver(&mut self, process: ProcessId, node: Node, mask: u32, cookie: u32, name: &[u8]) {
        let target = identity(&Place::Inside(node));
        for id in self.machine_of(process).files.inotifies.clone() {
            let Ok(inotify) = self.inotify(id) else { continue };
            let Some(&watch) = inotify.watches.get(&target) else { continue };
            let is_wanted = watch.mask & mask & libc::IN_ALL_EVENTS != 0
                && watch.mask & mask & libc::IN_EXCL_UNLINK == 0;
            if is_wanted {
                inotify.push(watch.id, mask & !libc::IN_EXCL_UNLINK, cookie, name);
            }
            if mask == libc::IN_DELETE_SELF || is_wanted && watch.mask & libc::IN_ONESHOT != 0 {
                inotify.remove(target);
            } else if !is_wanted {
                continue;
            }
            self.refresh_with_edge(id, READABLE);
        }
    }

    /// Reports an event of a file to its own watches, and to those of its directory.
    pub(super) fn announce_on(&mut self, process: ProcessId, node: Node, mask: u32) {
        if !self.is_watching(process) {
            return;
        }
        let entry = self.volume_of(process, node.mount, |volume, _| {
            let path = volume.path(node.file).filter(|path| !path.is_empty())?;
            let mut names: Vec<&[u8]> = path.split(|byte| *byte == b'/').collect();
            let name = names.pop()?.to_vec();
            let step = |directory, name: &&[u8]| volume.lookup(&Name::new(directory, name));
            Some((names.iter().try_fold(FileId::ROOT, step)?, name))
        });
        if let Some((file, name)) = entry {
            self.deliver(process, Node { file, ..node }, with_kind(node, mask), 0, &name);
        } else if let Some(name) = self.machine_of(process).files.unlinked.get(&node) {
            let ((file, name), mask) = (name.parts(), with_kind(node, mask) | libc::IN_EXCL_UNLINK);
            self.deliver(process, Node { file, ..node }, mask, 0, &name);
        }
        self.deliver(process, node, with_kind(node, mask), 0, b"");
    }

    /// Ends the watches of a file that has no name and is not open.
    pub(super) fn end_watches_if_gone(&mut self, process: ProcessId, node: Node) {
        if self.is_watching(process)
            && !self.volume_of(process, node.mount, |volume, _| volume.is_in_use(node.file))
        {
            self.machine_of(process).files.unlinked.remove(&node);
            self.deliver(process, node, libc::IN_DELETE_SELF, 0, b"");
        }
    }
}

impl Sys<'_> {
    pub(super) fn announce(&mut self, node: Node, mask: u32) {
        let process = self.process_id();
        self.announce_on(process, node, mask);
    }

    /// Reports an event of `node` to the directory that has the entry `name`.
    pub(super) fn announce_entry(&mut self, node: Node, name: &Name, mask: u32, cookie: u32) {
        let process = self.process_id();
        if self.is_watching(process) {
            let (file, name) = name.parts();
            self.deliver(process, Node { file, ..node }, with_kind(node, mask), cookie, &name);
        }
    }

    fn announce_to_itself(&mut self, node: Node, mask: u32) {
        let process = self.process_id();
        self.deliver(process, node, mask, 0, b"");
    }

    pub(super) fn announce_link(&mut self, node: Node, name: &Name) {
        self.announce_to_itself(node, IN_ATTRIB);
        self.announce_entry(node, name, libc::IN_CREATE, 0);
    }

    pub(super) fn announce_lost_name(&mut self, node: Node) {
        if !node.file.is_directory() {
            self.announce_to_itself(node, IN_ATTRIB);
        }
        let process = self.process_id();
        self.end_watches_if_gone(process, node);
    }

    pub(super) fn announce_removal(&mut self, node: Node, name: &Name) {
        let process = self.process_id();
        if self.is_watching(process) {
            self.machine().files.unlinked.insert(node, name.clone());
        }
        self.announce_lost_name(node);
        self.announce_entry(node, name, libc::IN_DELETE, 0);
    }

    pub(super) fn announce_rename(&mut self, node: Node, [old, new]: [&Name; 2]) {
        let files = &mut self.machine().files;
        files.renames = files.renames.wrapping_add(1);
        let cookie = files.renames;
        self.announce_entry(node, old, libc::IN_MOVED_FROM, cookie);
        self.announce_entry(node, new, libc::IN_MOVED_TO, cookie);
        self.announce_to_itself(node, libc::IN_MOVE_SELF);
    }

    pub(super) fn inotify_init(&mut self, flags: i32) -> Outcome {
        if flags & !CREATION_FLAGS != 0 {
            return errno(libc::EINVAL);
        }
        let fd = self.add(DescriptorKind::Inotify(Box::default()), libc::O_RDONLY | flags)?;
        let id = self.last_object;
        self.machine().files.inotifies.insert(id);
        Ok(fd)
    }

    pub(super) fn add_watch(&mut self, fd: i32, path: Arg, mask: u32) -> Outcome {
        let has = |flags| mask & flags == flags;
        let id = self.object(fd)?;
        if mask == 0 || has(IN_MASK_ADD | IN_MASK_CREATE) {
            return errno(libc::EINVAL);
        }
        self.inotify(id)?;
        let flags = if has(libc::IN_DONT_FOLLOW) { libc::AT_SYMLINK_NOFOLLOW } else { 0 };
        let mut place = self.find((libc::AT_FDCWD, path), flags)?;
        let is_directory = self.stat(&place)?.kind == libc::S_IFDIR;
        if !is_directory && has(libc::IN_ONLYDIR) {
            return errno(libc::ENOTDIR);
        }
        // The events of a provided directory are those of its twin.
        if is_directory && matches!(&place, Place::Outside(path) if self.is_overlaid(path)) {
            place = Place::Inside(self.changeable(&place)?);
        }
        let inotify = self.inotify(id)?;
        let target = identity(&place);
        let watch = match inotify.watches.get(&target) {
            Some(_) if has(IN_MASK_CREATE) => return errno(libc::EEXIST),
            Some(&old) if has(IN_MASK_ADD) => Watch { mask: old.mask | mask, ..old },
            Some(&old) => Watch { mask, ..old },
            None if inotify.watches.len() >= WATCHES_MAX => return errno(libc::ENOSPC),
            None => {
                inotify.last_watch += 1;
                Watch { id: inotify.last_watch, mask }
            }
        };
        inotify.watches.insert(target, watch);
        Ok(watch.id as usize)
    }

    pub(super) fn remove_watch(&mut self, fd: i32, watch: i32) -> Outcome {
        let id = self.object(fd)?;
        let inotify = self.inotify(id)?;
        let Some((&target, _)) = inotify.watches.iter().find(|(_, known)| known.id == watch) else {
            return errno(libc::EINVAL);
        };
        inotify.remove(target);
        self.refresh_with_edge(id, READABLE);
        Ok(0)
    }

    pub(in crate::kernel) fn read_inotify(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let unread = &mut self.inotify(id)?.unread;
        let mut bytes = Vec::new();
        while let Some(event) =
            unread.pop_front_if(|event| bytes.len() + event.len() <= buffers.len())
        {
            bytes.extend(event);
        }
        match (bytes.is_empty(), unread.is_empty()) {
            (true, true) => errno(libc::EAGAIN),
            (true, false) => errno(libc::EINVAL),
            (false, _) => buffers.scatter(&bytes),
        }
    }
}
