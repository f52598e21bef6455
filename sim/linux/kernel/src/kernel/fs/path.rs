//! Resolves paths one component at a time, as Linux does.

use mettle_world::disk::{FileId, Name};

use super::ProcessFiles;
use super::mount::{DATA_DIR, DISK, ETC_DIR, Node, UPPER};
use super::outside::Outside;
use crate::kernel::capabilities::CHANGE_ROOT;
use crate::kernel::descriptor::{DescriptorKind, ObjectId};
use crate::kernel::guest::Provided;
use crate::kernel::process::ProcessId;
use crate::kernel::{Failure, Outcome, Sys, errno, escape};
use crate::raw::Arg;

pub(super) const NAME_MAX: usize = 255;
/// Maximum number of symbolic links in one resolution.
const SYMLINKS_MAX: u32 = 40;

/// A path, after the descriptor of the directory that it is relative to.
pub(super) type At = (i32, Arg);

/// What a path or a descriptor refers to.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Place {
    Inside(Node),
    /// An absolute path outside the mounts. The root is the empty string.
    Outside(String),
    /// An object without a path, with the `S_IFMT` bits of its mode.
    Anonymous(u32),
}

impl Place {
    pub(super) fn node(&self) -> Option<Node> {
        if let Place::Inside(node) = self { Some(*node) } else { None }
    }
}

/// A path whose parent exists.
pub(super) struct Resolved {
    pub(super) parent: Place,
    pub(super) last: Vec<u8>,
    pub(super) found: Option<Place>,
    /// Whether a slash follows the last component.
    pub(super) has_slash: bool,
}

impl Resolved {
    /// Returns the mount and the directory entry, unless the path ends in `.`, `..` or a mount point.
    pub(super) fn entry(&self) -> Option<(usize, Name)> {
        let parent = self.parent.node().filter(|_| !matches!(&*self.last, b"." | b".."))?;
        let is_ordinary = self
            .found
            .as_ref()
            .is_none_or(|it| it.node().is_some_and(|it| it.mount == parent.mount));
        is_ordinary.then(|| (parent.mount, Name::new(parent.file, &self.last)))
    }

    /// Returns whether it names a simulated file that is no directory.
    pub(super) fn is_file(&self) -> bool {
        matches!(self.found, Some(Place::Inside(node)) if !node.file.is_directory())
    }

    pub(super) fn existing(self) -> Outcome<Place> {
        if self.has_slash && self.is_file() {
            return errno(libc::ENOTDIR);
        }
        self.found.map_or_else(|| errno(libc::ENOENT), Ok)
    }
}

/// Returns the components of `path`, last first.
fn components(path: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    path.rsplit(|byte| *byte == b'/').filter(|part| !part.is_empty()).map(<[u8]>::to_vec)
}

fn parent_of(path: &str) -> String {
    path.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned()
}

impl Sys<'_> {
    pub(super) fn path_argument(&mut self, path: Arg) -> Outcome<Vec<u8>> {
        match path.string()? {
            path if path.is_empty() => {
                // A backtrace tries this path if /proc does not name the program.
                self.is_free = true;
                errno(libc::ENOENT)
            }
            path if path.len() >= libc::PATH_MAX as usize => errno(libc::ENAMETOOLONG),
            path => Ok(path),
        }
    }

    pub(super) fn place_of(&mut self, fd: i32) -> Outcome<Place> {
        self.object(fd).and_then(|id| self.place_of_object(id))
    }

    fn place_of_object(&mut self, id: ObjectId) -> Outcome<Place> {
        Ok(match &mut self.get(id)?.kind {
            DescriptorKind::File(file) => file.place.clone(),
            &mut DescriptorKind::Pipe(end) => {
                self.named_pipe(end).map_or(Place::Anonymous(libc::S_IFIFO), Place::Inside)
            }
            DescriptorKind::Socket(_) => Place::Anonymous(libc::S_IFSOCK),
            DescriptorKind::Output(_)
            | DescriptorKind::Null
            | DescriptorKind::Zero
            | DescriptorKind::Random => Place::Anonymous(libc::S_IFCHR),
            DescriptorKind::Epoll(_)
            | DescriptorKind::Counter(_)
            | DescriptorKind::Timer(_)
            | DescriptorKind::Signals(_)
            | DescriptorKind::Inotify(_)
            | DescriptorKind::Process(_) => Place::Anonymous(0),
        })
    }

    fn start(&mut self, directory: i32) -> Outcome<Place> {
        match self.process().files.directory.clone() {
            _ if directory != libc::AT_FDCWD => self.place_of(directory),
            Some(place) => Ok(place),
            None => self.enter_mount(DATA_DIR.to_owned()),
        }
    }

    /// Returns the root of the mount at `path`, or else the path itself.
    fn enter_mount(&self, path: String) -> Outcome<Place> {
        match self.layout().points.iter().position(|point| *point == path) {
            Some(DISK) if path.is_empty() => Ok(Place::Outside(path)),
            Some(DISK) if self.host().member().is_none() && self.overlay().is_some() => {
                Ok(Place::Outside(path))
            }
            Some(DISK) if self.host().member().is_none() => {
                escape(format!("a client has no disk at {DATA_DIR}: use a path in /tmp"))
            }
            Some(mount) if path != ETC_DIR || self.overlay().is_none() => {
                Ok(Place::Inside(Node { mount, file: FileId::ROOT }))
            }
            _ => Ok(Place::Outside(path)),
        }
    }

    fn step(&mut self, from: &Place, name: &[u8]) -> Outcome<Option<Place>> {
        let text = || String::from_utf8_lossy(name);
        let path = match (from, name) {
            (Place::Anonymous(_), _) => return errno(libc::ENOTDIR),
            (Place::Inside(node), _) if !node.file.is_directory() => return errno(libc::ENOTDIR),
            _ if name.len() > NAME_MAX => return errno(libc::ENAMETOOLONG),
            (_, b".") => return Ok(Some(from.clone())),
            (_, b"..") if self.process().files.root.as_ref() == Some(from) => {
                return Ok(Some(from.clone()));
            }
            (Place::Outside(path), b"..") => parent_of(path),
            (Place::Outside(path), _) if self.descriptors_at(path).is_some() => {
                let place = self.object_at(path, name).and_then(|id| self.place_of_object(id).ok());
                return Ok(place.filter(|place| place.node().is_some() || self.is_isolated()));
            }
            (Place::Outside(path), _) => [path, &*text()].join("/"),
            (&Place::Inside(Node { mount, file: FileId::ROOT }), b"..") => {
                parent_of(&self.layout().points[mount])
            }
            (&Place::Inside(Node { mount, file: FileId::ROOT }), _)
                if self.leads_out(mount, &text()) =>
            {
                format!("{}/{}", self.layout().points[mount], text())
            }
            (&Place::Inside(node @ Node { mount, file }), _) => {
                if name == b".."
                    && let Some(parent) = self.provided_parent(node)
                {
                    return self.enter_mount(parent).map(Some);
                }
                let found = self.volume(mount, |volume, _| {
                    if name == b".." {
                        volume.parent(file)
                    } else {
                        volume.lookup(&Name::new(file, name))
                    }
                });
                return Ok(found.map(|file| Place::Inside(Node { mount, file })));
            }
        };
        if let Some(node) = self.covering(&path) {
            return Ok(Some(Place::Inside(node)));
        }
        if self.is_hidden(&path) { Ok(None) } else { self.enter_mount(path).map(Some) }
    }

    /// Returns whether something outside the mounts covers this name in the root of one.
    fn leads_out(&self, mount: usize, name: &str) -> bool {
        let is_provided =
            || self.guest.provide(&format!("{}/{name}", self.layout().points[mount])).is_ok();
        self.layout().exits[mount].iter().any(|it| it == name)
            || mount != DISK && self.is_isolated() && is_provided()
    }

    pub(super) fn link_target(&mut self, place: &Place) -> Option<Vec<u8>> {
        if let Place::Outside(path) = place
            && self.is_isolated()
            && let Ok(Outside::Provided(Provided::Link(target))) = self.outside(path)
        {
            return Some(target.into());
        }
        let Node { mount, file } = place.node().filter(|node| !node.file.is_directory())?;
        self.volume(mount, |volume, _| volume.link_target(file).map(<[u8]>::to_vec))
    }

    /// Resolves a path. `follows` says whether to follow a link at its end, given whether a slash comes after that.
    pub(super) fn resolve(
        &mut self,
        (directory, path): At,
        follows: &dyn Fn(bool) -> bool,
    ) -> Outcome<Resolved> {
        let path = self.path_argument(path)?;
        self.resolve_text(directory, &path, follows)
    }

    /// Like [`Sys::resolve`], for a path that is not in the caller's memory.
    pub(super) fn resolve_text(
        &mut self,
        directory: i32,
        path: &[u8],
        follows: &dyn Fn(bool) -> bool,
    ) -> Outcome<Resolved> {
        let root = self.process().files.root.clone().unwrap_or(Place::Outside(String::new()));
        let mut parent = if path.starts_with(b"/") { root.clone() } else { self.start(directory)? };
        let mut pending: Vec<_> = components(path).collect();
        let (mut has_slash, mut links) = (path.ends_with(b"/"), 0);
        while let Some(last) = pending.pop() {
            let mut found = self.step(&parent, &last)?;
            let followed = found.as_ref().filter(|_| !pending.is_empty() || follows(has_slash));
            if let Some(target) = followed.and_then(|place| self.link_target(place)) {
                links += 1;
                if links > SYMLINKS_MAX {
                    return errno(libc::ELOOP);
                }
                has_slash |= pending.is_empty() && target.ends_with(b"/");
                if target.starts_with(b"/") {
                    parent = root.clone();
                }
                pending.extend(components(&target));
            } else if pending.is_empty() {
                if let Some(Place::Outside(path)) = &found {
                    match self.outside(path) {
                        Err(Failure::Errno(libc::ENOENT)) if self.is_isolated() => {
                            if self.stat(&parent).is_ok_and(|it| it.kind != libc::S_IFDIR) {
                                return errno(libc::ENOTDIR);
                            }
                            found = None;
                        }
                        outcome => _ = outcome?,
                    }
                }
                return Ok(Resolved { parent, last, found, has_slash });
            } else {
                parent = found.map_or_else(|| errno(libc::ENOENT), Ok)?;
            }
        }
        Ok(Resolved { parent, last: Vec::new(), found: Some(root), has_slash })
    }

    /// Resolves a path that must exist. The flags are `AT_EMPTY_PATH` and `AT_SYMLINK_NOFOLLOW`.
    pub(super) fn find(&mut self, (directory, path): At, flags: i32) -> Outcome<Place> {
        if flags & !(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW) != 0 {
            return errno(libc::EINVAL);
        }
        if flags & libc::AT_EMPTY_PATH != 0 && (path == Arg::NULL || path.read::<u8>()? == 0) {
            return self.start(directory);
        }
        self.resolve((directory, path), &|has_slash| {
            has_slash || flags & libc::AT_SYMLINK_NOFOLLOW == 0
        })?
        .existing()
    }

    /// Returns the simulated file that a call is about to change.
    pub(super) fn changeable(&mut self, place: &Place) -> Outcome<Node> {
        match place {
            Place::Inside(node) => Ok(*node),
            Place::Outside(path) if self.is_overlaid(path) => self.copy_up(path),
            Place::Outside(path) => self.refuse_change(path),
            Place::Anonymous(_) => escape("this is simulated only for files and directories"),
        }
    }

    pub(super) fn absolute(&mut self, place: &Place) -> Outcome<Vec<u8>> {
        if let Some(path) = place.node().and_then(|node| self.path_in_root(node)) {
            return Ok(path.into());
        }
        match place {
            Place::Inside(Node { mount: UPPER, .. }) | Place::Anonymous(_) => errno(libc::ENOENT),
            Place::Outside(path) => Ok(if path.is_empty() { "/" } else { path }.into()),
            &Place::Inside(Node { mount, file: FileId::ROOT }) => {
                Ok(self.layout().points[mount].clone().into())
            }
            &Place::Inside(Node { mount, file }) => {
                match self.volume(mount, |volume, _| volume.path(file)) {
                    Some(path) => Ok([self.layout().points[mount].as_bytes(), &path].join(&b'/')),
                    None => errno(libc::ENOENT),
                }
            }
        }
    }

    pub(super) fn readlink(
        &mut self,
        (directory, path): At,
        buffer: Arg,
        capacity: i32,
    ) -> Outcome {
        if capacity <= 0 {
            return errno(libc::EINVAL);
        }
        let (target, error) = if directory != libc::AT_FDCWD && path.read::<u8>()? == 0 {
            let place = self.place_of(directory)?;
            (self.link_target(&place), libc::ENOENT)
        } else {
            let resolved = self.resolve((directory, path), &|has_slash| has_slash)?;
            let is_descriptor = matches!(&resolved.parent, Place::Outside(path) if self.descriptors_at(path).is_some());
            let place = resolved.existing()?;
            self.stat(&place)?;
            (
                match place {
                    _ if !is_descriptor => self.link_target(&place),
                    Place::Anonymous(libc::S_IFIFO) => Some("pipe:[1]".into()),
                    Place::Anonymous(libc::S_IFSOCK) => Some("socket:[1]".into()),
                    Place::Anonymous(libc::S_IFCHR) => Some("/dev/null".into()),
                    Place::Anonymous(_) => Some("anon_inode:[1]".into()),
                    _ => Some(self.absolute(&place)?),
                },
                libc::EINVAL,
            )
        };
        let Some(mut target) = target else { return errno(error) };
        target.truncate(capacity as usize);
        buffer.write_bytes(&target)?;
        Ok(target.len())
    }

    pub(super) fn working_directory(&mut self, process: ProcessId) -> Outcome<Vec<u8>> {
        let directory = self.processes[process].files.directory.clone();
        directory.map_or_else(|| Ok(DATA_DIR.into()), |place| self.absolute(&place))
    }

    pub(super) fn getcwd(&mut self, buffer: Arg, capacity: usize) -> Outcome {
        let mut path = self.working_directory(self.process_id())?;
        if let Some(root) = self.process().files.root.clone()
            && let Some(rest @ ([] | [b'/', ..])) = path.strip_prefix(&self.absolute(&root)?[..])
        {
            path = if rest.is_empty() { b"/".to_vec() } else { rest.to_vec() };
        }
        path.push(0);
        if path.len() > capacity {
            return errno(libc::ERANGE);
        }
        buffer.write_bytes(&path)?;
        Ok(path.len())
    }

    /// Sets the working directory of a process that has yet to run.
    pub fn start_in(&mut self, directory: &str) -> Outcome {
        let place =
            self.resolve_text(libc::AT_FDCWD, directory.as_bytes(), &|_| true)?.existing()?;
        self.chdir(place)
    }

    pub(super) fn chdir(&mut self, place: Place) -> Outcome {
        self.replace_directory(place, |files| &mut files.directory)
    }

    pub(super) fn chroot(&mut self, place: Place) -> Outcome {
        if !self.credentials().capabilities.has(CHANGE_ROOT) {
            return errno(libc::EPERM);
        }
        self.replace_directory(place, |files| &mut files.root)
    }

    fn replace_directory(
        &mut self,
        place: Place,
        which: fn(&mut ProcessFiles) -> &mut Option<Place>,
    ) -> Outcome {
        if self.stat(&place)?.kind != libc::S_IFDIR {
            return errno(libc::ENOTDIR);
        }
        if let Place::Inside(Node { mount, file }) = place {
            self.volume(mount, |volume, _| volume.hold(file));
        }
        if let Some(Place::Inside(Node { mount, file })) =
            which(&mut self.process_mut().files).replace(place)
        {
            self.volume(mount, |volume, caller| volume.release(caller, file));
        }
        Ok(0)
    }
}
