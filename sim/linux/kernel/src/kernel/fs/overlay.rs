//! Makes a host's root writable, as in a container: a change goes to a file system in memory, which each start empties.
//!
//! A provided directory stays [`Place::Outside`]. Once it changes, it gets a *twin* at the same path in the upper file
//! system, which holds its new entries and its metadata. A provided file is copied there before it changes, and then
//! hidden.

use std::collections::{BTreeMap, BTreeSet};

use mettle_world::disk::{FileId, Name, NewFile};

use super::mount::{DISK, Node, UPPER, within};
use super::outside::Outside;
use super::path::{Place, Resolved};
use crate::kernel::guest::Provided;
use crate::kernel::{Outcome, Sys, errno};

/// The directories that the kernel fills.
const SPECIAL: [&str; 3] = ["/dev", "/proc", "/sys"];

/// How the root of a host differs from the usual one, which is read-only.
#[derive(Clone, Debug, Default)]
pub struct Root {
    /// The directories, besides `/data`, that are on the disk. Each is stored there under its own path.
    pub on_disk: Vec<String>,
    /// Whether a program gets the dynamic loader of this root, and not that of the real machine.
    pub has_own_loader: bool,
}

pub(super) struct Overlay {
    pub(super) root: Root,
    twins: BTreeMap<String, FileId>,
    /// The provided paths that were removed or copied.
    hidden: BTreeSet<String>,
}

fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

fn upper(file: FileId) -> Node {
    Node { mount: UPPER, file }
}

impl Sys<'_> {
    /// Gives the caller's host a writable root without any changes.
    pub fn mount_root(&mut self, mut root: Root) {
        let host = self.host();
        self.clear_memory_volume(host, UPPER);
        if host.member().is_none() {
            root.on_disk.clear();
        }
        let twins = [(String::new(), FileId::ROOT)].into();
        self.machine().files.overlay =
            Some(Box::new(Overlay { root, twins, hidden: BTreeSet::new() }));
    }

    pub(super) fn overlay(&self) -> Option<&Overlay> {
        self.machines.get(&self.host())?.files.overlay.as_deref()
    }

    fn overlay_mut(&mut self) -> &mut Overlay {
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
        self.overlay()?.twins.get(path).copied().map(upper)
    }

    /// Returns the file that takes the place of a provided path: a new one, or a directory of the disk.
    pub(super) fn covering(&mut self, path: &str) -> Option<Node> {
        if self.overlay()?.root.on_disk.iter().any(|directory| directory == path) {
            let file = self.volume(DISK, |volume, _| {
                let mut names = path.split('/').skip(1);
                names.try_fold(FileId::ROOT, |parent, name| {
                    volume.lookup(&Name::new(parent, name.as_bytes()))
                })
            });
            return Some(Node { mount: DISK, file: file? });
        }
        let (parent, name) = split(path);
        let parent = self.twin(parent).filter(|_| self.twin(path).is_none())?;
        self.volume(UPPER, |volume, _| volume.lookup(&Name::new(parent.file, name.as_bytes())))
            .map(upper)
    }

    /// Returns the path under which the root shows a file of the upper file system, or of one of its directories on the
    /// disk.
    pub(super) fn path_in_root(&mut self, Node { mount, file }: Node) -> Option<String> {
        let has_binds = !self.overlay()?.root.on_disk.is_empty();
        if mount != UPPER && (mount != DISK || !has_binds) {
            return None;
        }
        let path = format!(
            "/{}",
            String::from_utf8_lossy(&self.volume(mount, |volume, _| volume.path(file))?)
        );
        let is_bound = |directory: &String| within(&path, directory).is_some();
        (mount == UPPER || self.overlay()?.root.on_disk.iter().any(is_bound)).then_some(path)
    }

    /// Returns the provided directory that holds a directory, if it is one.
    pub(super) fn provided_parent(&mut self, node: Node) -> Option<String> {
        let path = self.path_in_root(node)?;
        let (parent, _) = split(&path);
        let is_top = if node.mount == UPPER {
            self.twin(parent).is_some()
        } else {
            self.overlay()?.root.on_disk.contains(&path)
        };
        is_top.then(|| parent.to_owned())
    }

    /// Applies the changes of a provided directory to its names.
    pub(super) fn list_changes(&mut self, path: &str, names: &mut BTreeSet<String>) {
        names.retain(|name| !self.is_hidden(&format!("{path}/{name}")));
        if let Some(twin) = self.twin(path) {
            let listed =
                self.volume(UPPER, |volume, caller| volume.list_after(caller, twin.file, 0).result);
            names.extend(
                listed
                    .iter()
                    .flatten()
                    .map(|entry| String::from_utf8_lossy(&entry.name).into_owned()),
            );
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
        let name = Name::new(self.copy_up(parent)?.file, name.as_bytes());
        self.count_growth(UPPER, metadata.len, 1)?;
        let file = self.volume(UPPER, |volume, caller| {
            volume.set_creator([0, 0]);
            let file = volume.create_at(caller, name, new, metadata.access.mode | 0o200).result?;
            if let Some(bytes) = contents.filter(|bytes| !bytes.is_empty()) {
                volume.write(caller, file, 0, bytes).result?;
            }
            volume.set_times(file, None, Some(metadata.times.modified));
            Ok::<_, std::io::Error>(file)
        })?;
        if file.is_directory() {
            self.overlay_mut().twins.insert(path.to_owned(), file);
        } else {
            self.overlay_mut().hidden.insert(path.to_owned());
        }
        Ok(upper(file))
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
            Some(Place::Inside(node))
                if node.mount == UPPER && resolved.parent.node().is_none() =>
            {
                node
            }
            _ => return Ok(()),
        };
        let path = self.path_in_root(node).unwrap_or_default();
        // A hard link may have another path than the one that was resolved.
        let parent = match &resolved.parent {
            Place::Outside(parent) => parent.clone(),
            _ => split(&path).0.to_owned(),
        };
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
        let overlay = self.overlay_mut();
        overlay.twins.remove(path);
        overlay.hidden.insert(path.to_owned());
        Ok(node)
    }
}
