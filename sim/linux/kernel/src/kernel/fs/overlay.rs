//! Makes a host's root writable. A change goes to an *upper* file system: the disk of a container, and otherwise one in
//! memory, which each start empties.
//!
//! A provided directory stays [`Place::Outside`]. Once it changes, it gets a *twin* at the same path in the upper file
//! system, which holds its new entries and its metadata. A provided file is copied there before it changes, and then
//! hidden.

use std::collections::{BTreeMap, BTreeSet};

use mettle_world::disk::{FileId, Name, NewFile};

use super::container::RECORDS;
use super::mount::{DISK, Layout, Node, UPPER, within};
use super::outside::Outside;
use super::path::{Place, Resolved};
use super::root::Root;
use crate::kernel::guest::Provided;
use crate::kernel::{Outcome, Sys, errno};

/// The directories that the kernel fills.
const SPECIAL: [&str; 3] = ["/dev", "/proc", "/sys"];

pub(super) struct Overlay {
    /// The mount of the upper file system.
    pub(super) upper: usize,
    /// The mounts of a container.
    pub(super) layout: Option<Layout>,
    pub(super) has_own_loader: bool,
    host_name: Option<String>,
    volumes: Vec<String>,
    pub(super) twins: BTreeMap<String, FileId>,
    /// The provided paths that were removed or copied.
    pub(super) hidden: BTreeSet<String>,
}

fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

impl Sys<'_> {
    /// Gives the caller's host a writable root.
    pub fn mount_root(&mut self, root: &Root) {
        let host = self.host();
        let is_node = host.member().is_some();
        let image = root.image.as_ref().filter(|_| is_node);
        let volumes: Vec<&str> = root.volumes().into_iter().filter(|_| is_node).collect();
        self.machine().files.overlay = Some(Box::new(Overlay {
            upper: if image.is_some() { DISK } else { UPPER },
            layout: image.map(|_| Layout::of_container(&root.in_memory)),
            has_own_loader: root.image.is_some(),
            host_name: root.host_name.clone().filter(|_| is_node),
            volumes: volumes.iter().map(|path| (*path).to_owned()).collect(),
            twins: [(String::new(), FileId::ROOT)].into(),
            hidden: BTreeSet::new(),
        }));
        if let Some(image) = image {
            self.clear_temporary_files(host);
            self.load_changes(image.file_name().unwrap_or_default().as_encoded_bytes(), &volumes);
        } else {
            self.clear_memory_volume(host, UPPER);
        }
    }

    pub(in crate::kernel) fn host_name(&self) -> String {
        let own = self.overlay().and_then(|overlay| overlay.host_name.clone());
        own.unwrap_or_else(|| self.host().to_string())
    }

    /// Returns the mount of the upper file system, if the root is writable.
    pub(super) fn upper(&self) -> Option<usize> {
        self.overlay().map(|overlay| overlay.upper)
    }

    fn is_volume(&self, path: &str) -> bool {
        self.overlay().is_some_and(|overlay| overlay.volumes.iter().any(|it| it == path))
    }

    fn hide(&mut self, path: &str) {
        self.overlay_mut().hidden.insert(path.to_owned());
        if self.upper() == Some(DISK) {
            self.record_hidden(path);
        }
    }

    pub(super) fn overlay(&self) -> Option<&Overlay> {
        self.machines.get(&self.host())?.files.overlay.as_deref()
    }

    pub(super) fn overlay_mut(&mut self) -> &mut Overlay {
        self.machine().files.overlay.as_mut().expect("the root is writable")
    }

    pub(super) fn is_overlaid(&self, path: &str) -> bool {
        let is_special = SPECIAL.iter().any(|special| within(path, special).is_some());
        !is_special && self.overlay().is_some()
    }

    pub(super) fn is_hidden(&self, path: &str) -> bool {
        self.overlay().is_some_and(|overlay| overlay.hidden.contains(path))
    }

    /// Returns the twin of a provided directory, if that has changed.
    pub(super) fn twin(&self, path: &str) -> Option<Node> {
        let overlay = self.overlay()?;
        Some(Node { mount: overlay.upper, file: *overlay.twins.get(path)? })
    }

    /// Returns the file that takes the place of a provided path: a new one, or a directory of the disk.
    pub(super) fn covering(&mut self, path: &str) -> Option<Node> {
        if self.is_volume(path) {
            let file = self.volume(DISK, |volume, _| {
                let mut names = path.split('/').skip(1);
                names.try_fold(FileId::ROOT, |parent, name| {
                    volume.lookup(&Name::new(parent, name.as_bytes()))
                })
            });
            return Some(Node { mount: DISK, file: file? });
        }
        let (parent, name) = split(path);
        let is_covered = self.twin(path).is_none() && (parent, name) != ("", RECORDS);
        let Node { mount, file } = self.twin(parent).filter(|_| is_covered)?;
        let file =
            self.volume(mount, |volume, _| volume.lookup(&Name::new(file, name.as_bytes())))?;
        Some(Node { mount, file })
    }

    /// Returns the path under which the root shows a file of the upper file system, or of one of its directories on the
    /// disk.
    pub(super) fn path_in_root(&mut self, Node { mount, file }: Node) -> Option<String> {
        let overlay = self.overlay()?;
        let is_upper = mount == overlay.upper;
        if !is_upper && (mount != DISK || overlay.volumes.is_empty()) {
            return None;
        }
        let path = format!(
            "/{}",
            String::from_utf8_lossy(&self.volume(mount, |volume, _| volume.path(file))?)
        );
        let is_bound = |directory: &String| within(&path, directory).is_some();
        (is_upper || self.overlay()?.volumes.iter().any(is_bound)).then_some(path)
    }

    /// Returns the provided directory that holds a directory, if it is one.
    pub(super) fn provided_parent(&mut self, node: Node) -> Option<String> {
        let path = self.path_in_root(node)?;
        let (parent, _) = split(&path);
        let is_top = if Some(node.mount) == self.upper() {
            self.twin(parent).is_some()
        } else {
            self.is_volume(&path)
        };
        is_top.then(|| parent.to_owned())
    }

    /// Applies the changes of a provided directory to its names.
    pub(super) fn list_changes(&mut self, path: &str, names: &mut BTreeSet<String>) {
        names.retain(|name| !self.is_hidden(&format!("{path}/{name}")));
        if let Some(twin) = self.twin(path) {
            let entries = self.volume(twin.mount, |volume, _| volume.entries(twin.file));
            let added = entries.iter().map(|(name, _)| String::from_utf8_lossy(name).into_owned());
            names.extend(added.filter(|name| (path, name.as_str()) != ("", RECORDS)));
        }
    }

    /// Returns the file of the upper file system that stands for a provided one, and creates it if necessary.
    pub(super) fn copy_up(&mut self, path: &str) -> Outcome<Node> {
        if let Some(node) = self.twin(path).or_else(|| self.covering(path)) {
            return Ok(node);
        }
        let Outside::Provided(provided) = self.outside(path)? else { return errno(libc::EROFS) };
        let metadata = self.stat(&Place::Outside(path.to_owned()))?;
        let (new, contents) = match &provided {
            Provided::Directory => (NewFile::Directory, None),
            Provided::Link(target) => (NewFile::Symlink(target.as_bytes()), None),
            Provided::File { .. } => {
                (NewFile::Regular, Some(self.guest.read(path)?.read(0, u64::MAX)?))
            }
            Provided::Device(_) => return errno(libc::EROFS),
        };
        let (parent, name) = split(path);
        let Node { mount, file: parent } = self.copy_up(parent)?;
        self.count_growth(mount, metadata.len, 1)?;
        let mut access = metadata.access;
        access.mode |= if self.guest.access(path).is_none() { 0o200 } else { 0 };
        let file = self.issue(mount, |volume, _| {
            let name = Name::new(parent, name.as_bytes());
            let file = volume.add_durable(&name, new, access, &contents.unwrap_or_default());
            volume.set_times(file, None, Some(metadata.times.modified));
            file
        });
        if file.is_directory() {
            self.overlay_mut().twins.insert(path.to_owned(), file);
        } else {
            self.hide(path);
        }
        Ok(Node { mount, file })
    }

    /// Lets a call add the last component of a path to its parent.
    pub(super) fn copy_up_parent(&mut self, resolved: &mut Resolved) -> Outcome<()> {
        if let (Place::Outside(parent), None) = (&resolved.parent, &resolved.found)
            && self.is_overlaid(parent)
        {
            resolved.parent = Place::Inside(self.copy_up(&parent.clone())?);
        }
        Ok(())
    }

    /// Lets a call remove, move or replace what a path names. For a provided directory that is not empty, that fails with
    /// `if_full`.
    pub(super) fn copy_up_entry(&mut self, resolved: &mut Resolved, if_full: i32) -> Outcome<()> {
        let node = match resolved.found.clone() {
            _ if matches!(&*resolved.last, b"" | b"." | b"..") => return Ok(()),
            None => return self.copy_up_parent(resolved),
            Some(Place::Outside(path)) if self.is_overlaid(&path) => self.detach(&path, if_full)?,
            Some(Place::Inside(node)) if Some(node.mount) == self.upper() => node,
            _ => return Ok(()),
        };
        let Place::Outside(parent) = resolved.parent.clone() else { return Ok(()) };
        if self.is_volume(&format!("{parent}/{}", String::from_utf8_lossy(&resolved.last))) {
            return Ok(());
        }
        resolved.parent = Place::Inside(self.copy_up(&parent)?);
        resolved.found = Some(Place::Inside(node));
        Ok(())
    }

    /// Replaces a provided file, or an empty directory, with an ordinary one of the upper file system.
    fn detach(&mut self, path: &str, if_full: i32) -> Outcome<Node> {
        let is_directory = self.stat(&Place::Outside(path.to_owned()))?.kind == libc::S_IFDIR;
        if is_directory && self.list_outside(path)?.len() > [".", ".."].len() {
            return errno(if_full);
        }
        let node = self.copy_up(path)?;
        self.overlay_mut().twins.remove(path);
        self.hide(path);
        Ok(node)
    }
}
