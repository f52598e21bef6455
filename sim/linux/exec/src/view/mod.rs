//! The read-only files of a host: its command's files and mounts, and the shared libraries of the real machine.

mod etc;
mod image;
mod initial;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mettle_kernel::{Contents, DATA_DIR, ETC_DIR, Outcome, Provided, Root, Sink, errno, escape};
use mettle_ptrace::voidstar;
use mettle_world::disk::Access;
use mettle_world::host::Host;

use crate::bytecode::FILE_TIME_S;
use crate::files::{UsedFiles, unreadable};

/// Where loaders search. In the simulation they all exist, and each has the libraries of all.
const LIBRARY_DIRECTORIES: [&str; 7] = [
    "/lib/x86_64-linux-gnu",
    "/usr/lib/x86_64-linux-gnu",
    "/lib64",
    "/usr/lib64",
    "/lib",
    "/usr/lib",
    "/usr/local/lib",
];
/// The directories that the kernel serves. A file may lie in one, but cannot replace it.
const MOUNTED: [&str; 5] = [DATA_DIR, ETC_DIR, "/tmp", "/var/tmp", "/run"];
/// The directories that a package expects to find, on a writable root.
const VARIABLE: [&str; 5] = ["/opt", "/srv", "/var/cache", "/var/lib", "/var/log"];
/// The directories that a container has, even if its image lacks them.
const OF_CONTAINER: [&str; 4] = [DATA_DIR, "/run", "/tmp", "/var/tmp"];
/// Real directories whose contents differ between runs.
const VOLATILE: [&str; 3] = ["/dev", "/proc", "/sys"];
/// Maximum number of paths whose lookup is remembered.
const FOUND_MAX: usize = 1 << 16;

/// What a command brings to its machine, by simulated path.
#[derive(Default)]
pub(crate) struct Supplies {
    pub(crate) files: BTreeMap<String, Bytes>,
    pub(crate) mounts: BTreeMap<String, PathBuf>,
    pub(crate) readable: Vec<PathBuf>,
    pub(crate) libraries: Vec<PathBuf>,
    pub(crate) assertions: Vec<String>,
    pub(crate) root: Option<Root>,
}

/// An entry, and its real path if it has one.
type Found = (Provided, Option<PathBuf>);

pub(crate) struct View {
    files: BTreeMap<String, Bytes>,
    /// The kernel gets copies of these, which the process may change.
    etc: BTreeMap<String, Bytes>,
    /// The real paths have no links.
    mounts: BTreeMap<String, PathBuf>,
    libraries: Vec<PathBuf>,
    assertions: Vec<String>,
    pub(crate) root: Option<Root>,
    /// The real owners of the image's directory, which stand for root.
    image_owners: [u32; 2],
    pub(crate) used: UsedFiles,
    /// Whether the host is a node, and no client.
    pub(crate) is_of_node: bool,
    found: RefCell<BTreeMap<String, Option<Found>>>,
}

/// Returns the rest of `path` if it is `directory` or lies in it. The root is the empty string.
fn within<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    let rest = path.strip_prefix(directory)?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

fn is_program(bytes: &[u8]) -> bool {
    bytes.starts_with(b"#!") || bytes.starts_with(b"\x7fELF")
}

fn is_volatile(real: &Path) -> bool {
    VOLATILE.iter().any(|it| real.starts_with(it))
}

/// Fails unless a file or a directory can be at `path`.
fn check_place(path: &str, is_directory: bool) -> io::Result<()> {
    let problem = if !path.starts_with('/')
        || path.split('/').skip(1).any(|name| matches!(name, "" | "." | ".."))
    {
        "use an absolute path other than /, without `.`, `..` or a slash at its end"
    } else if within(path, "/dev").is_some() {
        "use a path outside /dev"
    } else if !is_directory && MOUNTED.iter().any(|it| within(it, path).is_some()) {
        "the machine has a directory there"
    } else {
        return Ok(());
    };
    Err(io::Error::new(ErrorKind::InvalidInput, format!("cannot provide {path:?}: {problem}")))
}

/// Returns whether a real file can appear at this path as it is.
pub(crate) fn can_show(path: &str) -> bool {
    check_place(path, true).is_ok()
        && within(path, DATA_DIR).is_none()
        && !is_volatile(path.as_ref())
}

impl View {
    pub(crate) fn new(
        supplies: Supplies,
        host: Host,
        user: u32,
        used: UsedFiles,
    ) -> io::Result<View> {
        let Supplies { mut files, mut mounts, readable, libraries, assertions, root } = supplies;
        let image = root.as_ref().and_then(|root| root.image.as_deref());
        files.keys().try_for_each(|path| check_place(path, false))?;
        for (path, real) in &mut mounts {
            *real = fs::canonicalize(&real).map_err(|error| unreadable(real, &error))?;
            check_place(path, real.is_dir())?;
            if is_volatile(real) || !real.is_dir() && !real.is_file() {
                return Err(unreadable(
                    real,
                    &io::Error::other("it is not an ordinary file or directory"),
                ));
            }
        }
        for path in readable {
            let point = path
                .components()
                .collect::<PathBuf>()
                .to_string_lossy()
                .trim_end_matches('/')
                .to_owned();
            if let (Ok(real), true) = (fs::canonicalize(path), point.is_empty() || can_show(&point))
            {
                mounts.entry(point).or_insert(real);
            }
        }
        for directory in &libraries {
            fs::read_dir(directory).map_err(|error| unreadable(directory, &error))?;
        }
        for (path, text) in etc::files(host, user, root.as_ref())
            .into_iter()
            .filter(|it| !mounts.contains_key(it.0))
        {
            if etc::OF_HOST.contains(&path) || !image.is_some_and(|image| image::has(image, path)) {
                files.entry(path.into()).or_insert(text.into());
            }
        }
        let real_root = image.and_then(|image| image.metadata().ok());
        let image_owners = real_root.map_or([0, 0], |it| [it.uid(), it.gid()]);
        // On a virtual machine with this device, AWS-LC seeds from the kernel. Its jitter source would trap for a second.
        files.insert("/dev/sysgenid".into(), Bytes::from_static(&[0; 4]));
        if !assertions.is_empty() {
            files.insert(voidstar::PATH.into(), Bytes::from_static(voidstar::image()));
        }
        let (etc, files) = files
            .into_iter()
            .partition(|(path, _)| root.is_none() && initial::is_in_etc(path, &mounts));
        Ok(View {
            files,
            etc,
            mounts,
            libraries,
            assertions,
            root,
            image_owners,
            used,
            is_of_node: host.member().is_some(),
            found: RefCell::default(),
        })
    }

    pub(crate) fn provide(&self, path: &str) -> Outcome<Provided> {
        self.find(path).map_or_else(|| errno(libc::ENOENT), |(provided, _)| Ok(provided))
    }

    /// Returns the mode and the owners of a file of the image, or of one that a container mounts and only its owner
    /// may read, such as a key. The other modes of a mount depend on the umask of a checkout.
    pub(crate) fn access(&self, path: &str) -> Option<Access> {
        let (provided, Some(real)) = self.find(path)? else { return None };
        let metadata = real.metadata().ok()?;
        if !self.is_in_image(&real) {
            let is_private = self.image().is_some()
                && matches!(provided, Provided::File { .. })
                && metadata.mode() & (libc::S_IRWXG | libc::S_IRWXO) == 0;
            return is_private.then(|| Access { mode: metadata.mode() & 0o700, user: 0, group: 0 });
        }
        let id = |real: u32, index: usize| if real == self.image_owners[index] { 0 } else { real };
        let own = [metadata.mode() & 0o7777, id(metadata.uid(), 0), id(metadata.gid(), 1)];
        let [mode, user, group] = self.root.as_ref()?.access.get(path).copied().unwrap_or(own);
        Some(Access { mode, user, group })
    }

    pub(crate) fn read(&self, path: &str) -> Outcome<Contents> {
        match (self.files.get(path), self.find(path)) {
            (Some(bytes), _) => Ok(Contents::Bytes(bytes.clone())),
            (None, Some((_, Some(real)))) => {
                self.read_real(&real).or_else(|error| escape(error.to_string()))
            }
            _ => errno(libc::ENOENT),
        }
    }

    pub(crate) fn list(&self, path: &str) -> Outcome<Vec<String>> {
        let own = self.paths().filter_map(|it| within(it, path)?.split_terminator('/').next());
        let mut names: Vec<String> = own.map(str::to_owned).collect();
        if let Some((Provided::Directory, Some(real))) = self.find(path) {
            names.extend(self.list_real(&real).or_else(|error| escape(error.to_string()))?);
        }
        Ok(names)
    }

    /// An image's times and modes are part of its contents.
    fn is_in_image(&self, real: &Path) -> bool {
        self.image().is_some_and(|image| real.starts_with(image))
    }

    fn read_real(&self, real: &Path) -> io::Result<Contents> {
        if self.is_in_image(real) { self.used.read(real) } else { self.used.read_timeless(real) }
    }

    fn list_real(&self, real: &Path) -> io::Result<Vec<String>> {
        self.used.list(real, !self.is_in_image(real))
    }

    /// Returns the paths whose parents exist for their sake.
    fn paths(&self) -> impl Iterator<Item = &str> {
        let given = self.files.keys().chain(self.mounts.keys()).chain(&self.assertions);
        let of_root = self.root.iter().flat_map(|root| root.on_disk.iter().chain(&root.directory));
        let usual = LIBRARY_DIRECTORIES.into_iter().filter(|_| self.image().is_none());
        let variable =
            VARIABLE.into_iter().filter(|_| self.root.is_some() && self.image().is_none());
        let of_container = OF_CONTAINER.into_iter().filter(|_| self.image().is_some());
        given.chain(of_root).map(String::as_str).chain(usual).chain(variable).chain(of_container)
    }

    pub(crate) fn image(&self) -> Option<&Path> {
        self.root.as_ref()?.image.as_deref()
    }

    fn find(&self, path: &str) -> Option<Found> {
        if let Some(found) = self.found.borrow().get(path) {
            return found.clone();
        }
        let mut known = self.found.borrow_mut();
        if known.len() == FOUND_MAX {
            known.clear();
        }
        known.entry(path.to_owned()).or_insert(self.search(path)).clone()
    }

    fn search(&self, path: &str) -> Option<Found> {
        if self.assertions.iter().any(|it| it == path) {
            return Some((Provided::Device(Sink::Assertions), None));
        }
        if let Some(bytes) = self.files.get(path) {
            let (len, is_executable) = (bytes.len() as u64, is_program(bytes));
            return Some((Provided::File { len, is_executable, modified_s: None }, None));
        }
        let is_parent = || self.paths().any(|it| within(it, path).is_some());
        if let Some(image) = self.image() {
            let mut masks =
                self.root.iter().flat_map(|root| root.empty.iter().chain(&root.in_memory));
            let is_masked = masks.any(|directory| within(path, directory).is_some())
                || self.mounts.keys().any(|point| within(path, point).is_some());
            let found = if is_masked { self.mounted(path) } else { image::find(image, path) };
            return found.or_else(|| is_parent().then_some((Provided::Directory, None)));
        }
        if path == "/var/run" && self.root.is_some() && !is_parent() {
            return Some((Provided::Link("/run".to_owned()), None));
        }
        library(path, &self.libraries)
            .or_else(|| self.mounted(path))
            .or_else(|| library(path, &LIBRARY_DIRECTORIES))
            .or_else(|| is_parent().then_some((Provided::Directory, None)))
    }

    /// A link leads to where the machine has its final target. If it has that nowhere, the link is the target itself.
    fn mounted(&self, path: &str) -> Option<Found> {
        let (root, rest) = self
            .mounts
            .iter()
            .rev()
            .find_map(|(point, real)| Some((real, within(path, point)?)))?;
        let real = if rest.is_empty() { root.clone() } else { root.join(rest) };
        let is_link = fs::symlink_metadata(&real).ok()?.is_symlink();
        if !rest.is_empty() && self.used.hides(&real) {
            return None;
        }
        if !is_link {
            return describe(real, fixed_time);
        }
        let target = fs::canonicalize(real).ok()?;
        let shown = self
            .mounts
            .iter()
            .filter(|(point, _)| self.image().is_some() || within(point, DATA_DIR).is_none());
        let places = shown.filter_map(|(point, real)| {
            let rest = target.strip_prefix(real).ok()?.to_str()?;
            Some((
                Path::new(point) != real,
                if rest.is_empty() { point.clone() } else { format!("{point}/{rest}") },
            ))
        });
        match places.min() {
            Some((_, place)) => Some((Provided::Link(place), None)),
            None => describe(target, fixed_time),
        }
    }
}

/// Finds a library that a loader asks for, in these real directories.
fn library(path: &str, directories: &[impl AsRef<Path>]) -> Option<Found> {
    let (directory, name) = path.rsplit_once('/')?;
    let is_wanted = LIBRARY_DIRECTORIES.contains(&directory)
        && name.split('.').skip(1).any(|part| part == "so");
    let mut candidates = directories.iter().filter(|_| is_wanted).map(|it| it.as_ref().join(name));
    describe(candidates.find(|it| it.is_file())?, fixed_time)
}

fn fixed_time(_: &fs::Metadata) -> i64 {
    FILE_TIME_S.into()
}

fn describe(real: PathBuf, time: fn(&fs::Metadata) -> i64) -> Option<Found> {
    let metadata = fs::metadata(&real).ok().filter(|_| !is_volatile(&real))?;
    let (len, is_executable) = (metadata.len(), metadata.mode() & 0o111 != 0);
    let file = Provided::File { len, is_executable, modified_s: Some(time(&metadata)) };
    let provided =
        if metadata.is_dir() { Provided::Directory } else { metadata.is_file().then_some(file)? };
    Some((provided, Some(real)))
}
