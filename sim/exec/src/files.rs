//! The real files that a run has used, and their hashes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_kernel::Contents;
use twox_hash::XxHash3_128;

/// A file of at most this many bytes is kept in memory, unless it is a program or a library.
const SMALL_BYTES: u64 = 1 << 20;
/// How much of a file is hashed at a time, in bytes.
const CHUNK_BYTES: u64 = 1 << 20;

/// A real file that a run depends on. A directory that it has listed has a slash at the end, and its names as contents.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RealFile {
    pub path: PathBuf,
    /// The XXH3-128 of its contents in hex, as `xxhsum -H2` prints it.
    pub hash: String,
}

/// Each file is read once, or stays open. So replacing one changes neither the run nor its hash.
#[derive(Clone, Default)]
pub(crate) struct UsedFiles(Arc<Mutex<BTreeMap<PathBuf, Contents>>>);

fn open(path: &Path) -> io::Result<Contents> {
    let (mut file, mut magic, mut bytes) = (File::open(path)?, [0; 4], Vec::new());
    let len = file.metadata()?.len();
    if len > SMALL_BYTES || file.read_exact_at(&mut magic, 0).is_ok() && magic == *b"\x7fELF" {
        return Ok(Contents::Real(file.into(), len));
    }
    file.read_to_end(&mut bytes)?;
    Ok(Contents::Bytes(bytes.into()))
}

fn names(directory: &Path) -> io::Result<Contents> {
    let name = |entry: io::Result<fs::DirEntry>| {
        Ok(entry?.file_name().to_string_lossy().into_owned() + "/")
    };
    let mut names = fs::read_dir(directory)?.map(name).collect::<io::Result<Vec<_>>>()?;
    names.sort_unstable();
    Ok(Contents::Bytes(names.concat().into()))
}

impl UsedFiles {
    fn all(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Contents>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, path: &Path, load: fn(&Path) -> io::Result<Contents>) -> io::Result<Contents> {
        let mut all = self.all();
        if !all.contains_key(path) {
            all.insert(path.to_owned(), load(path).map_err(|error| unreadable(path, &error))?);
        }
        Ok(all[path].clone())
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Contents> {
        self.get(path, open)
    }

    /// Returns the sorted names in a directory.
    pub(crate) fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let names = self.get(&directory.join(""), names)?.read(0, u64::MAX)?;
        Ok(String::from_utf8_lossy(&names).split_terminator('/').map(str::to_owned).collect())
    }

    pub(crate) fn hashes(&self) -> io::Result<Vec<RealFile>> {
        let describe = |(path, contents): (&PathBuf, &Contents)| {
            let mut hasher = XxHash3_128::new();
            for at in (0..contents.size()).step_by(CHUNK_BYTES as usize) {
                hasher.write(&contents.read(at, CHUNK_BYTES)?);
            }
            Ok(RealFile { path: path.clone(), hash: format!("{:032x}", hasher.finish_128()) })
        };
        self.all().iter().map(describe).collect()
    }
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("cannot read {}: {error}", path.to_string_lossy().escape_debug()),
    )
}
