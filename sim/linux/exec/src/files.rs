//! The real files that a run has used, and their hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_kernel::{Contents, FilePolicy};
use twox_hash::XxHash3_128;

use crate::bytecode;

/// A file of at most this many bytes is kept in memory, unless it is a program or a library.
const SMALL_BYTES: u64 = 1 << 20;
/// How much of a file is hashed at a time, in bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// A real file that a run depends on. A directory that it has listed has a slash at the end, and its names as contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RealFile {
    pub path: PathBuf,
    /// The XXH3-128 of its contents in hex, as `xxhsum -H2` prints it.
    pub hash: String,
    /// The names in a directory.
    pub names: Option<Vec<String>>,
    /// Whether it is Python's bytecode, and was valid for its source.
    pub is_valid_bytecode: bool,
}

/// Each file is read once, or stays open. So replacing one changes neither the run nor its hash.
#[derive(Clone, Default)]
pub(crate) struct UsedFiles {
    contents: Arc<Mutex<BTreeMap<PathBuf, Contents>>>,
    valid_bytecode: Arc<Mutex<BTreeSet<PathBuf>>>,
    pub(crate) policy: Option<&'static dyn FilePolicy>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn open(path: &Path) -> io::Result<Contents> {
    let (mut file, mut magic, mut bytes) = (File::open(path)?, [0; 4], Vec::new());
    let len = file.metadata()?.len();
    if len > SMALL_BYTES || file.read_exact_at(&mut magic, 0).is_ok() && magic == *b"\x7fELF" {
        return Ok(Contents::Real(file.into(), len));
    }
    file.read_to_end(&mut bytes)?;
    Ok(Contents::Bytes(bytes.into()))
}

fn split_names(listing: &Contents) -> io::Result<Vec<String>> {
    let names = listing.read(0, u64::MAX)?;
    Ok(String::from_utf8_lossy(&names).split_terminator('/').map(str::to_owned).collect())
}

impl UsedFiles {
    pub(crate) fn new(policy: Option<&'static dyn FilePolicy>) -> UsedFiles {
        UsedFiles { policy, ..UsedFiles::default() }
    }

    fn get(
        &self,
        path: &Path,
        load: impl FnOnce(&Path) -> io::Result<Contents>,
    ) -> io::Result<Contents> {
        let mut all = lock(&self.contents);
        if !all.contains_key(path) {
            all.insert(path.to_owned(), load(path).map_err(|error| unreadable(path, &error))?);
        }
        Ok(all[path].clone())
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Contents> {
        self.get(path, open)
    }

    /// Reads a file whose real time the program does not see. Bytecode stays as valid for its source as it was.
    pub(crate) fn read_timeless(&self, path: &Path) -> io::Result<Contents> {
        let contents = self.read(path)?;
        let Some(source) = bytecode::source_of(path) else { return Ok(contents) };
        let mut bytes = contents.read(0, u64::MAX)?.to_vec();
        let is_valid = lock(&self.valid_bytecode).contains(path)
            || bytecode::has_time_of(&bytes, &source)
            || self.policy.is_some_and(|policy| policy.is_valid_bytecode(path));
        // The run depends on the source, although Python may not open it.
        if self.read(&source).is_ok() && is_valid {
            lock(&self.valid_bytecode).insert(path.to_owned());
        }
        bytecode::set_time(&mut bytes, is_valid);
        Ok(Contents::Bytes(bytes.into()))
    }

    pub(crate) fn hides(&self, path: &Path) -> bool {
        self.policy.is_some_and(|policy| policy.hides(path))
    }

    /// Returns the sorted names in a directory. That of a mount lacks those that the policy hides.
    pub(crate) fn list(&self, directory: &Path, is_mounted: bool) -> io::Result<Vec<String>> {
        let listing = self.get(&directory.join(""), |_| {
            let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
            entries.retain(|entry| !(is_mounted && self.hides(&entry.path())));
            let name =
                |entry: &fs::DirEntry| entry.file_name().to_string_lossy().into_owned() + "/";
            let mut names: Vec<String> = entries.iter().map(name).collect();
            names.sort_unstable();
            Ok(Contents::Bytes(names.concat().into()))
        });
        split_names(&listing?)
    }

    pub(crate) fn hashes(&self) -> io::Result<Vec<RealFile>> {
        let describe = |(path, contents): (&PathBuf, &Contents)| {
            let mut hasher = XxHash3_128::new();
            for at in (0..contents.size()).step_by(CHUNK_BYTES as usize) {
                hasher.write(&contents.read(at, CHUNK_BYTES)?);
            }
            let is_directory = path.as_os_str().as_encoded_bytes().ends_with(b"/");
            Ok(RealFile {
                path: path.clone(),
                hash: format!("{:032x}", hasher.finish_128()),
                names: is_directory.then(|| split_names(contents)).transpose()?,
                is_valid_bytecode: lock(&self.valid_bytecode).contains(path),
            })
        };
        lock(&self.contents).iter().map(describe).collect()
    }
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("cannot read {}: {error}", path.to_string_lossy().escape_debug()),
    )
}
