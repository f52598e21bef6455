//! Applies one layer to a tree. That needs no privilege: devices are left out, and owners and modes are listed apart.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, BufRead as _, BufReader, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use sha2::{Digest as _, Sha256};
use tar::{Entry, EntryType};

use crate::manifest::hex;
use crate::tree::{Tree, normalize};
use crate::zstd::Frames;

/// The limits of all layers of an image together, uncompressed.
const BYTES_MAX: u64 = 16 << 30;
const ENTRIES_MAX: u64 = 1_000_000;
/// The most names in a path.
const DEPTH_MAX: usize = 128;
/// The most bytes between the contents of two files. Long names and attributes are read into memory.
const HEADER_BYTES_MAX: u64 = 16 << 20;

/// An entry with this prefix removes the one with the rest of its name, and `OPAQUE` all that lower layers have put
/// beside it.
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..opq";

/// The mode, the user and the group of each file that is not root's or has another real mode, by its path in the image.
pub(crate) type Access = BTreeMap<String, [u32; 3]>;

/// What the layers so far have used.
#[derive(Default)]
pub(crate) struct Budget {
    bytes: u64,
    entries: u64,
}

impl Budget {
    fn spend(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.entries += 1;
        if self.bytes > BYTES_MAX || self.entries > ENTRIES_MAX {
            let limits = format!("{} GiB and {ENTRIES_MAX} files", BYTES_MAX >> 30);
            return Err(io::Error::other(format!("the image exceeds its limits of {limits}")));
        }
        Ok(())
    }
}

/// Hashes what it reads, and fails beyond an allowance.
struct Measured<'a> {
    input: Box<dyn Read + 'a>,
    hash: Sha256,
    allowance: &'a std::cell::Cell<u64>,
}

impl Read for Measured<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.input.read(buffer)?;
        self.hash.update(&buffer[..len]);
        let left = self.allowance.get().checked_sub(len as u64);
        self.allowance.set(
            left.ok_or_else(|| {
                io::Error::other("a header, or the padding at its end, is too long")
            })?,
        );
        Ok(len)
    }
}

fn decompress<'a>(input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut input = BufReader::new(input);
    Ok(match input.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(Frames::new(input)),
        _ => Box::new(input),
    })
}

/// Applies a layer, which must have this digest once it is decompressed.
pub(crate) fn apply(
    layer: impl Read,
    digest: &str,
    tree: &Tree,
    budget: &mut Budget,
    access: &mut Access,
) -> io::Result<()> {
    let allowance = &std::cell::Cell::new(HEADER_BYTES_MAX);
    let measured = Measured { input: decompress(layer)?, hash: Sha256::new(), allowance };
    // `umoci insert` omits the padding of the last file, and Go's `archive/tar` accepts that.
    let mut archive = tar::Archive::new(measured.chain(&[0; 1024][..]));
    let mut own = BTreeSet::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        budget.spend(entry.size())?;
        allowance.set(entry.size() + HEADER_BYTES_MAX);
        let path = normalize(&entry.path()?);
        if path.iter().nth(DEPTH_MAX).is_some() {
            return Err(io::Error::other(format!("a path exceeds the limit of {DEPTH_MAX} names")));
        }
        add(&mut entry, &path, tree, &mut own, access)
            .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    }
    let (mut rest, _) = archive.into_inner().into_inner();
    io::copy(&mut rest, &mut io::sink())?;
    if digest.strip_prefix("sha256:") == Some(&hex(&rest.hash.finalize())) {
        Ok(())
    } else {
        Err(io::Error::other(
            "it does not have the digest that the image records: save the image again",
        ))
    }
}

fn remove(real: &Path) -> io::Result<()> {
    match fs::symlink_metadata(real) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(real),
        Ok(_) => fs::remove_file(real),
        Err(_) => Ok(()),
    }
}

/// Removes all in a directory that the current layer has not put there.
fn remove_lower(directory: &Path, own: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !own.contains(&entry.path()) {
            remove(&entry.path())?;
        } else if entry.file_type()?.is_dir() {
            remove_lower(&entry.path(), own)?;
        }
    }
    Ok(())
}

/// `own` has the real paths of the current layer's entries, and of their parents.
fn add(
    entry: &mut Entry<'_, impl Read>,
    path: &Path,
    tree: &Tree,
    own: &mut BTreeSet<PathBuf>,
    access: &mut Access,
) -> io::Result<()> {
    let Some((parent, name)) = path.parent().zip(path.file_name()) else { return Ok(()) };
    let directory = tree.real(parent)?;
    fs::create_dir_all(&directory)?;
    match name.as_bytes().strip_prefix(WHITEOUT) {
        Some(OPAQUE) => return remove_lower(&directory, own),
        Some(b"" | b"." | b"..") => return Err(io::Error::other("it is no valid whiteout")),
        Some(hidden) => {
            let real = directory.join(std::ffi::OsStr::from_bytes(hidden));
            return if own.contains(&real) { Ok(()) } else { remove(&real) };
        }
        None => {}
    }
    let real = directory.join(name);
    own.extend(real.ancestors().map(Path::to_owned));
    let kind = entry.header().entry_type();
    let header = entry.header();
    let mode = header.mode().unwrap_or(0o644) & 0o7777;
    let real_mode = mode & 0o777 | if kind.is_dir() { 0o700 } else { 0o600 };
    let [user, group] = [header.uid(), header.gid()].map(|id| id.unwrap_or(0) as u32);
    if [mode, user, group] == [real_mode, 0, 0] {
        access.remove(&tree.simulated_of(&real));
    } else {
        access.insert(tree.simulated_of(&real), [mode, user, group]);
    }
    if !kind.is_dir() || !fs::symlink_metadata(&real).is_ok_and(|metadata| metadata.is_dir()) {
        remove(&real)?;
    }
    match (kind, entry.link_name()?) {
        (EntryType::Directory, _) => {
            fs::create_dir_all(&real)?;
            fs::set_permissions(&real, Permissions::from_mode(real_mode))
        }
        (EntryType::Symlink, Some(target)) => symlink(target, &real),
        (EntryType::Link, Some(target)) => fs::hard_link(tree.real_entry(&target)?, &real),
        (EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse, _) => {
            let mut file = File::create_new(&real)?;
            io::copy(entry, &mut file)?;
            // The caches of Python and Java are valid only for this time.
            let seconds = entry.header().mtime().unwrap_or(0).min(u32::MAX.into());
            file.set_modified(UNIX_EPOCH + Duration::from_secs(seconds))?;
            file.set_permissions(Permissions::from_mode(real_mode))
        }
        _ => Ok(()),
    }
}
