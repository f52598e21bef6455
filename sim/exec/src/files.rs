//! What a process finds outside its mounts: its command's files, and shared libraries. Nothing else exists.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use mettle_kernel::{DATA_DIR, Outcome, Provided, errno, escape};
use mettle_world::host::Host;
use mettle_world::member::Member;
use twox_hash::XxHash3_128;

/// Where loaders search. In the simulation they all exist, and each has the libraries of all.
const LIBRARY_DIRECTORIES: [&str; 6] = [
    "/lib/x86_64-linux-gnu",
    "/usr/lib/x86_64-linux-gnu",
    "/lib64",
    "/usr/lib64",
    "/lib",
    "/usr/lib",
];
/// The directories that the kernel serves.
const MOUNTED: [&str; 4] = [DATA_DIR, "/tmp", "/var/tmp", "/dev"];
/// The number of members in `/etc/hosts`.
const NAMED_MEMBERS: u8 = 49;

/// A real program, loader or library that a run depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RealFile {
    pub path: PathBuf,
    /// The XXH3-128 of its contents in hex, as `xxhsum -H2` prints it.
    pub hash: String,
}

/// The real files that a run has used. They stay open, so replacing one does not change its hash.
#[derive(Clone, Default)]
pub(crate) struct UsedFiles(Arc<Mutex<BTreeMap<PathBuf, Used>>>);

enum Used {
    /// A file that the real kernel has loaded.
    Open(File),
    Read(Bytes),
}

impl Used {
    fn contents(&self) -> io::Result<Bytes> {
        match self {
            Used::Read(bytes) => Ok(bytes.clone()),
            Used::Open(file) => {
                let mut bytes = vec![0; file.metadata()?.len() as usize];
                file.read_exact_at(&mut bytes, 0).map(|()| bytes.into())
            }
        }
    }
}

impl UsedFiles {
    fn all(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Used>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, path: PathBuf) -> io::Result<()> {
        let file = File::open(&path).map_err(|error| unreadable(&path, &error))?;
        self.all().entry(path).or_insert(Used::Open(file));
        Ok(())
    }

    fn read(&self, path: &Path) -> io::Result<Bytes> {
        let mut all = self.all();
        if !all.contains_key(path) {
            let bytes = fs::read(path).map_err(|error| unreadable(path, &error))?;
            all.insert(path.to_owned(), Used::Read(bytes.into()));
        }
        all[path].contents()
    }

    pub(crate) fn hashes(&self) -> io::Result<Vec<RealFile>> {
        let describe = |(path, used): (&PathBuf, &Used)| {
            let hash = format!("{:032x}", XxHash3_128::oneshot(&used.contents()?));
            Ok(RealFile { path: path.clone(), hash })
        };
        self.all().iter().map(describe).collect()
    }
}

fn unreadable(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("cannot read {}: {error}", path.to_string_lossy().escape_debug()),
    )
}

/// The read-only files of one process.
pub(crate) struct View {
    files: BTreeMap<String, Bytes>,
    /// The real directories of libraries, in the order of the search.
    directories: Vec<PathBuf>,
    used: UsedFiles,
}

impl View {
    pub(crate) fn new(
        mut files: BTreeMap<String, Bytes>,
        mut directories: Vec<PathBuf>,
        used: UsedFiles,
    ) -> io::Result<View> {
        let is_reachable = |path: &str| {
            path.starts_with('/')
                && !path.split('/').skip(1).any(|name| matches!(name, "" | "." | ".."))
                && !MOUNTED
                    .iter()
                    .any(|it| Path::new(path).starts_with(it) || Path::new(it).starts_with(path))
        };
        if let Some(path) = files.keys().find(|path| !is_reachable(path)) {
            let reason = format!(
                "cannot provide {path:?}: use a plain absolute path outside {}",
                MOUNTED.join(", ")
            );
            return Err(io::Error::new(ErrorKind::InvalidInput, reason));
        }
        for directory in &directories {
            fs::read_dir(directory).map_err(|error| unreadable(directory, &error))?;
        }
        directories.extend(LIBRARY_DIRECTORIES.map(PathBuf::from));
        let members = (1..=NAMED_MEMBERS).map(|number| Host::Member(Member::new(number)));
        let hosts: Vec<_> = members.map(|host| format!("{} {host}\n", host.ip())).collect();
        files
            .entry("/etc/hosts".into())
            .or_insert(format!("127.0.0.1 localhost\n{}", hosts.concat()).into());
        files.entry("/etc/nsswitch.conf".into()).or_insert("hosts: files\n".into());
        // On a virtual machine with this device, AWS-LC seeds from the kernel. Its jitter source would trap for a second.
        files.insert("/dev/sysgenid".into(), Bytes::from_static(&[0; 4]));
        Ok(View { files, directories, used })
    }

    pub(crate) fn provide(&self, path: &str) -> Outcome<Provided> {
        if let Some(bytes) = self.files.get(path) {
            return Ok(Provided::File(bytes.clone()));
        }
        let mut known = self.files.keys().map(String::as_str).chain(LIBRARY_DIRECTORIES);
        if known.any(|it| Path::new(it).starts_with(path)) {
            return Ok(Provided::Directory);
        }
        if let Some((directory, name)) = path.rsplit_once('/')
            && LIBRARY_DIRECTORIES.contains(&directory)
            && name.split('.').skip(1).any(|part| part == "so")
            && let Some(real) =
                self.directories.iter().map(|it| it.join(name)).find(|it| it.is_file())
        {
            return self
                .used
                .read(&real)
                .map(Provided::File)
                .or_else(|error| escape(error.to_string()));
        }
        errno(libc::ENOENT)
    }
}
