//! The files of an image as it was saved: in a directory, or in a tar archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::tree::{Tree, normalize};

/// The files of which a saved image has at least one.
const MARKERS: [&str; 2] = ["manifest.json", "index.json"];
/// The most files in an archive.
const ENTRIES_MAX: usize = 10_000;
/// The largest manifest or configuration, in bytes.
const JSON_BYTES_MAX: u64 = 16 << 20;

pub(crate) enum Source {
    Directory(Tree),
    /// With the bytes of each file.
    Archive(PathBuf, BTreeMap<PathBuf, Range<u64>>),
}

/// `docker save` stores a repeated layer as a link to its first copy.
fn index(file: File) -> io::Result<BTreeMap<PathBuf, Range<u64>>> {
    let mut archive = tar::Archive::new(file);
    let mut files = BTreeMap::new();
    let mut links = Vec::new();
    for (count, entry) in archive.entries_with_seek()?.enumerate() {
        if count == ENTRIES_MAX {
            return Err(io::Error::other(format!("it has more than {ENTRIES_MAX} files")));
        }
        let entry = entry?;
        let path = entry.path()?;
        let start = entry.raw_file_position();
        match entry.link_name()? {
            Some(target) if entry.header().entry_type().is_symlink() => {
                links.push((normalize(&path), normalize(&path.with_file_name("").join(target))));
            }
            Some(target) => links.push((normalize(&path), normalize(&target))),
            None => drop(files.insert(normalize(&path), start..start.saturating_add(entry.size()))),
        }
    }
    for (path, target) in links {
        if let Some(range) = files.get(&target).cloned() {
            files.insert(path, range);
        }
    }
    Ok(files)
}

impl Source {
    /// Returns `None` for a directory that is a root file system itself.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Source>> {
        if path.is_dir() {
            let is_saved = MARKERS.iter().any(|name| path.join(name).is_file());
            return Ok(is_saved.then(|| Source::Directory(Tree::new(path.to_owned()))));
        }
        // Opening a named pipe would block.
        if !path.is_file() {
            return Err(io::Error::other("it is neither a file nor a directory"));
        }
        let files = index(File::open(path)?).map_err(|error| match error.kind() {
            io::ErrorKind::Other => {
                io::Error::other("it is not an intact, uncompressed tar archive of an image")
            }
            _ => error,
        })?;
        let source = Source::Archive(path.to_owned(), files);
        if MARKERS.iter().any(|name| source.has(name)) {
            Ok(Some(source))
        } else {
            Err(io::Error::other(
                "it has no manifest; unpack an archive of a root file system, and name its directory",
            ))
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.read(name).is_ok()
    }

    pub(crate) fn read(&self, name: &str) -> io::Result<io::Take<File>> {
        let missing = || io::Error::other(format!("it lacks the file {name:?}"));
        match self {
            Source::Directory(tree) => {
                Ok(tree.open(name.as_ref()).map_err(|_| missing())?.take(u64::MAX))
            }
            Source::Archive(path, files) => {
                let range = files.get(&normalize(name.as_ref())).ok_or_else(missing)?;
                let mut file = File::open(path)?;
                file.seek(SeekFrom::Start(range.start))?;
                Ok(file.take(range.end - range.start))
            }
        }
    }

    pub(crate) fn read_small(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        Read::take(self.read(name)?, JSON_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > JSON_BYTES_MAX {
            return Err(io::Error::other(format!("{name:?} exceeds {} MiB", JSON_BYTES_MAX >> 20)));
        }
        Ok(bytes)
    }
}
